// Applies the theme that the user chose, or the system's. The choice is shared by all tabs.
import { useSyncExternalStore } from 'react';

export type Theme = 'system' | 'light' | 'dark';

const KEY = 'tutti.theme';
const system = matchMedia('(prefers-color-scheme: dark)');

function chosen(): Theme {
  const stored = localStorage.getItem(KEY);
  return stored === 'light' || stored === 'dark' ? stored : 'system';
}

function subscribe(listener: () => void) {
  addEventListener('storage', listener);
  return () => removeEventListener('storage', listener);
}

export function followTheme() {
  const apply = () => {
    const isDark = chosen() === 'system' ? system.matches : chosen() === 'dark';
    document.documentElement.dataset.theme = isDark ? 'dark' : 'light';
  };
  subscribe(apply);
  system.addEventListener('change', apply);
  apply();
}

export function setTheme(theme: Theme) {
  localStorage.setItem(KEY, theme);
  dispatchEvent(new Event('storage')); // the browser notifies only the other tabs
}

export function useTheme(): Theme {
  return useSyncExternalStore(subscribe, chosen);
}

// Keeps an edit in progress in localStorage, so that it survives a reload or a new sign-in.
import {useCallback, useMemo, useState} from 'react';
import {currentSite} from './paths';

const PREFIX = 'tutti.draft ';
const KEEP_MS = 7 * 24 * 3600 * 1000;
/** Matches a Secret's manifest in YAML or JSON, also inside a string or another object. */
const SECRET = /kind[\\"']*\s*:[\s\\"']*Secret\b/;

function read(name: string): any {
  try {
    const {value, savedAt} = JSON.parse(localStorage.getItem(name) ?? '{}');
    if (Date.now() - savedAt < KEEP_MS) return value;
  } catch {
    // A damaged draft is removed like an expired one.
  }
  localStorage.removeItem(name);
  return undefined;
}

function write(name: string, value: unknown) {
  localStorage.removeItem(name);
  const text = JSON.stringify({value, savedAt: Date.now()});
  if (value === undefined || SECRET.test(text)) return;
  try {
    localStorage.setItem(name, text);
  } catch {
    // The storage is full. The draft remains in memory.
  }
}

/** Removes all drafts, for signing out. */
export function clearDrafts() {
  for (const name of Object.keys(localStorage)) {
    if (name.startsWith(PREFIX)) localStorage.removeItem(name);
  }
}

/**
 * Returns a draft, or undefined, and its setter; setting undefined discards the draft. The draft
 * stays in memory only if `key` is null, if it has the path of a Secret, or if it holds a Secret.
 */
export function useDraft<T = string>(
  key: string | null,
): [T | undefined, (value: T | undefined) => void] {
  const name = `${PREFIX}${currentSite()} ${key}`;
  const isStored = key !== null && !/\bsecrets\//.test(key);
  const slot = useMemo(() => ({value: isStored ? read(name) : undefined}), [name]);
  const [, render] = useState({});
  const set = useCallback(
    (value: T | undefined) => {
      slot.value = value;
      if (isStored) write(name, value);
      render({});
    },
    [slot],
  );
  return [slot.value, set];
}

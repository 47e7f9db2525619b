// The foot of the navigation: the user's name, the list of keys, the theme and signing out.
import { signOut } from '../session/session';
import { useUser } from '../session/SessionGate';
import { Button, Icon } from '../ui';
import { setTheme, useTheme } from './theme';

const THEMES = {
  system: { icon: 'monitor', next: 'light' },
  light: { icon: 'sun', next: 'dark' },
  dark: { icon: 'moon', next: 'system' },
} as const;

export function Account({ showKeys }: { showKeys: () => void }) {
  const name = useUser();
  const theme = useTheme();
  const { icon, next } = THEMES[theme];
  return (
    <div className="account">
      <Icon name="user" /><span className="grow truncate" title={name}>{name}</span>
      <Button variant="ghost" size="small" icon="keyboard" aria-label="Keyboard shortcuts"
        onClick={showKeys} />
      <Button variant="ghost" size="small" icon={icon} onClick={() => setTheme(next)}
        aria-label={`Theme: ${theme}. Switch to ${next}`} />
      <Button variant="ghost" size="small" icon="signOut" aria-label="Sign out"
        onClick={signOut} />
    </div>
  );
}

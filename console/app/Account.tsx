// The foot of the navigation: the user's name, the theme and the list of keys.
import { useEffect, useState } from 'react';
import { request, useConnection } from '../api';
import { Button, Icon } from '../ui';
import { setTheme, useTheme } from './theme';

const THEMES = {
  system: { icon: 'monitor', next: 'light' },
  light: { icon: 'sun', next: 'dark' },
  dark: { icon: 'moon', next: 'system' },
} as const;

function useUserName(): string {
  const [name, setName] = useState('');
  const isLive = useConnection().data?.state === 'live';
  useEffect(() => {
    if (!isLive) return;
    const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'SelfSubjectReview' };
    request('POST', `/apis/${body.apiVersion}/selfsubjectreviews`, { body, site: '' })
      .then((review: any) => setName(review.status.userInfo.username), () => setName(''));
  }, [isLive]);
  return name;
}

export function Account({ showKeys }: { showKeys: () => void }) {
  const name = useUserName();
  const theme = useTheme();
  const { icon, next } = THEMES[theme];
  return (
    <div className="account">
      <Icon name="user" /><span className="grow truncate" title={name}>{name}</span>
      <Button variant="ghost" size="small" icon="keyboard" aria-label="Keyboard shortcuts"
        onClick={showKeys} />
      <Button variant="ghost" size="small" icon={icon} onClick={() => setTheme(next)}
        aria-label={`Theme: ${theme}. Switch to ${next}`} />
    </div>
  );
}

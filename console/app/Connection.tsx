// Tells the user whether the data on the page is current.
import { useConnection } from '../api';
import { Button, Notice, State } from '../ui';

const INDICATORS: Record<string, [State, string]> = {
  connecting: ['waiting', 'Connecting'],
  live: ['ready', 'Live'],
  disconnected: ['warning', 'Disconnected'],
  signedOut: ['failed', 'Signed out'],
};

/** Returns why no change can be made now, or ''. */
export function useOutage(): string {
  const state = useConnection().data.state;
  if (state === 'signedOut') return 'Sign in again to make changes';
  return state === 'disconnected' ? 'Not available while the console is disconnected' : '';
}

export function ConnectionIndicator() {
  const [state, word] = INDICATORS[useConnection().data.state];
  return <span className={`connection is-${state}`} role="status">{word}</span>;
}

export function ConnectionBanner() {
  const { data: connection, reload } = useConnection();
  if (connection.state !== 'disconnected') return null;
  const since = new Date(connection.since).toLocaleTimeString('en-GB');
  return (
    <section className="banner" aria-label="Connection">
      <Notice state="warning" title={`Disconnected since ${since}`}
        action={<Button size="small" onClick={reload}>Reconnect now</Button>}>
        The data may be out of date. Your edits are kept, and the console keeps trying to reconnect.
        {connection.message && <span className="muted"> Cause: {connection.message}</span>}
      </Notice>
    </section>
  );
}

// The sign-in page: a button for each identity provider, and the command that prints a link.
import { useState } from 'react';
import { Button, CopyButton, Logo, Notice } from '../ui';
import { Session, signInWith } from './session';

const LINK_COMMAND = 'tuttictl console --link';

interface SignInProps {
  session: Session;
  retry: () => void;
  /** The user was signed in until now. */
  hasEnded?: boolean;
}

function Methods({ session, onError }: { session: Session; onError: (text: string) => void }) {
  const issuers = session.issuers ?? [];
  if (session.local) {
    return (
      <p>
        Press <kbd>Enter</kbd> in the terminal that runs <code>tuttictl console</code>, and open
        the link that it prints. A link works once, within a minute.
      </p>
    );
  }
  return (
    <>
      {issuers.map((name) => (
        <Button key={name} variant="primary"
          onClick={() => signInWith(name).catch((error) => onError(error.message))}>
          {`Sign in with ${name}`}
        </Button>
      ))}
      <p className={issuers.length > 0 ? 'sign-in-other muted' : undefined}>
        {issuers.length > 0 ? 'If you have a kubeconfig, you can also run' : 'Run'} this command
        and open the link that it prints:
      </p>
      <div className="command"><code>{LINK_COMMAND}</code>
        <CopyButton text={LINK_COMMAND} label="Copy the command" />
      </div>
    </>
  );
}

export function SignIn({ session, retry, hasEnded }: SignInProps) {
  const [failure, setFailure] = useState('');
  const error = failure || session.error;
  const title = session.isUnreachable ? 'Cannot reach the server' : 'The sign-in failed';
  return (
    <div className="card stack">
      <div className="sign-in-title">
        <Logo size={40} />
        <h1>{hasEnded ? 'Your session has ended' : 'Sign in to tutti'}</h1>
        <p className="muted">
          {hasEnded ? 'Sign in again to continue where you left off.' : location.host}
        </p>
      </div>
      {error && <Notice state="failed" title={title}>{error}</Notice>}
      {session.isUnreachable
        ? <Button icon="refresh" onClick={retry}>Try again</Button>
        : <Methods session={session} onError={setFailure} />}
    </div>
  );
}

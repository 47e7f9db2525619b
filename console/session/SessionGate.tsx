// Shows the sign-in page until there is a session. If the session ends later, the sign-in page
// covers the console, which stays mounted so that no edit is lost.
import { createContext, ReactNode, useContext, useEffect, useRef, useState } from 'react';
import { useConnection } from '../api';
import { SESSION_KEY } from '../api/session';
import { Modal, toast } from '../ui';
import { loadSession, Session } from './session';
import { SignIn } from './SignIn';

const User = createContext('');

/** Returns the name of the signed-in user. */
export const useUser = () => useContext(User);

function useSession(): [Session | undefined, () => void] {
  const [session, setSession] = useState<Session>();
  const queue = useRef(Promise.resolve()); // keeps the results in order
  const load = () => {
    queue.current = queue.current.then(loadSession).then((next) => {
      if (next.user && next.error) toast(next.error, 'failed');
      setSession(next);
    });
  };
  useEffect(() => {
    load();
    addEventListener('hashchange', () => location.hash.startsWith('#ticket=') && load());
    addEventListener('storage', (event) => event.isTrusted && event.key === SESSION_KEY && load());
  }, []);
  return [session, load];
}

function Cover({ session, load }: { session: Session; load: () => void }) {
  const isSignedOut = useConnection().data.state === 'signedOut';
  const [escapes, setEscapes] = useState(0); // a new key opens the dialog again
  useEffect(() => {
    if (isSignedOut) load();
  }, [isSignedOut]);
  if (session.user || (session.isUnreachable && !isSignedOut)) return null;
  return (
    <Modal key={escapes} className="sign-in" label="Sign in"
      onClose={() => setEscapes(escapes + 1)}>
      <SignIn session={session} retry={load} hasEnded />
    </Modal>
  );
}

export function SessionGate({ children }: { children: ReactNode }) {
  const [session, load] = useSession();
  const user = useRef('');
  user.current ||= session?.user ?? '';
  const isReplaced = !!session?.user && session.user !== user.current;
  useEffect(() => {
    if (isReplaced) location.reload(); // discards the previous user's data
  }, [isReplaced]);
  if (!session || isReplaced) return null;
  if (!user.current) {
    return <main className="sign-in"><SignIn session={session} retry={load} /></main>;
  }
  return (
    <User.Provider value={user.current}>
      {children}
      <Cover session={session} load={load} />
    </User.Provider>
  );
}

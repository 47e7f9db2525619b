// Signs in and out. The listener sets the session's cookie and returns its key.
import { clearDrafts } from '../api';
import { SESSION_KEY, sessionHeaders } from '../api/session';

const SESSION = '/auth/session';
const LAST_USER = 'tutti.user';
const PENDING = 'tutti.signIn';

export interface Session {
  /** Absent while signed out. */
  user?: string;
  /** Set if `tuttictl console` serves the page. */
  local?: boolean;
  /** The names of the OIDCIssuers. */
  issuers?: string[];
  /** Why the last attempt to sign in failed. */
  error?: string;
  isUnreachable?: boolean;
}

async function call(method: string, path: string, body?: object) {
  const headers = { ...sessionHeaders(), 'Content-Type': 'application/json' };
  const response = await fetch(path, { method, headers, body: JSON.stringify(body) });
  const result = await response.json().catch(() => ({}));
  if (response.ok || (method === 'DELETE' && response.status === 401)) return result;
  throw new Error(result.message ?? `The server responded with ${response.status}.`);
}

/** Removes a ticket or a provider's response from the URL, and returns it as a request body. */
function takeGrant(): Record<string, string | null> | undefined {
  const ticket = /^#ticket=(\w+)$/.exec(location.hash)?.[1];
  if (ticket) {
    history.replaceState(null, '', location.href.split('#')[0]);
    return { ticket };
  }
  if (location.pathname !== '/auth/callback') return undefined;
  const query = new URLSearchParams(location.search);
  const { issuer, verifier, url = '/' } = JSON.parse(sessionStorage.getItem(PENDING) ?? '{}');
  sessionStorage.removeItem(PENDING);
  history.replaceState(null, '', url);
  if (!verifier) throw new Error('This browser tab did not start the sign-in.');
  if (!query.has('code')) {
    const reason = query.get('error_description') ?? query.get('error');
    throw new Error(`The identity provider refused the sign-in: ${reason}`);
  }
  return { issuer, verifier, code: query.get('code'), state: query.get('state') };
}

async function redeem() {
  const grant = takeGrant();
  if (!grant) return;
  if (grant.ticket) {
    // Another user's link must not silently replace a session.
    const { user, local } = await call('GET', SESSION);
    if (user && !local) throw new Error(`You are signed in as ${user}. Sign out to use the link.`);
  }
  localStorage.setItem(SESSION_KEY, (await call('POST', SESSION, grant)).key);
  dispatchEvent(new StorageEvent('storage', { key: SESSION_KEY })); // only other tabs get it
}

/** Completes the sign-in that the URL carries, if any, and returns the session. */
export async function loadSession(): Promise<Session> {
  const error = await redeem().then(() => undefined, (failure: Error) => failure.message);
  try {
    const session: Session = await call('GET', SESSION);
    if (session.user && session.user !== localStorage.getItem(LAST_USER)) {
      clearDrafts();
      localStorage.setItem(LAST_USER, session.user);
    }
    return { ...session, error };
  } catch (failure) {
    return { error: (failure as Error).message, isUnreachable: true };
  }
}

/** Leaves for the identity provider, which later returns the user to the current URL. */
export async function signInWith(issuer: string) {
  const { url, verifier } = await call('POST', '/auth/authorize', { issuer });
  sessionStorage.setItem(PENDING, JSON.stringify({ issuer, verifier, url: location.href }));
  location.assign(url);
}

export async function signOut() {
  await call('DELETE', SESSION);
  clearDrafts();
  localStorage.removeItem(SESSION_KEY);
  location.assign('/');
}

// Adds the session key to requests. The other half of the session is a cookie.
import {apiPath} from './paths';
import type {Scope} from './types';

export const SESSION_KEY = 'tutti.key';

export function sessionHeaders(): Record<string, string> {
  return {'Tutti-Session-Key': localStorage.getItem(SESSION_KEY) ?? ''};
}

/** Opens a WebSocket to the API that offers `protocols` and receives ArrayBuffers. */
export function openSocket(path: string, protocols: string[], scope?: Scope): WebSocket {
  const url = location.origin.replace(/^http/, 'ws') + apiPath(path, scope);
  const key = `tutti.key.${localStorage.getItem(SESSION_KEY) ?? ''}`;
  const socket = new WebSocket(url, [...protocols, key]);
  socket.binaryType = 'arraybuffer';
  return socket;
}

// Tracks whether the data on the page is current: the stream works, and every watch has resumed.
import {useSyncExternalStore} from 'react';
import type {Connection, Result} from './types';

let link: Connection = {state: 'connecting', since: Date.now()};
let shown = link;
/** The watches whose data is on the page but out of date, with the reason if they have failed. */
const stale = new Map<object, string | undefined>();
const listeners = new Set<() => void>();

function update() {
  let {state, message} = link;
  if (state === 'live' && stale.size > 0) {
    message = [...stale.values()].find(Boolean);
    state = message || shown.state === 'disconnected' ? 'disconnected' : 'connecting';
  }
  if (state !== shown.state || message !== shown.message) {
    shown = {state, message, since: state === shown.state ? shown.since : Date.now()};
  }
  for (const listener of [...listeners]) listener();
}

export function linkState(): Connection['state'] {
  return link.state;
}

export function setLink(state: Connection['state'], message?: string) {
  if (state === link.state && message === link.message) return;
  link = {state, message, since: Date.now()};
  update();
}

export function setStale(owner: object, message?: string) {
  stale.set(owner, message);
  update();
}

export function setCurrent(owner: object) {
  if (stale.delete(owner)) update();
}

/** Calls `listener` after each change, until the returned function is called. */
export function onConnection(listener: () => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export function useConnectionState(reload: () => void): Result<Connection> & {data: Connection} {
  const data = useSyncExternalStore(onConnection, () => shown);
  return {data, error: undefined, isLoading: data.state === 'connecting', reload};
}

// Keeps data current across lost connections, hidden tabs and failing servers.
//
// A source is a loop of attempts. Between two attempts its data counts as stale, which the shell
// shows. A temporary error is retried with backoff, and any other error ends the source.
import {linkState, onConnection, setCurrent, setStale} from './connection';
import {apiPath, SITES} from './paths';
import {ApiError} from './request';
import type {Sink} from './shared';
import {ChannelEvents, openChannel, startStream} from './stream';

export const TABLE = 'application/json;as=Table;v=v1;g=meta.k8s.io';
/** How often data is requested again if it cannot be watched. */
export const POLL_MS = 10000;

/** Resolves after `delayMs`, or as soon as the link changes its state or `signal` is aborted. */
export function pause(signal: AbortSignal, delayMs?: number): Promise<void> {
  const state = linkState();
  return new Promise((resolve) => {
    const stop = onConnection(() => linkState() !== state && finish());
    const timer = delayMs === undefined ? undefined : setTimeout(finish, delayMs);
    function finish() {
      stop();
      clearTimeout(timer);
      signal.removeEventListener('abort', finish);
      resolve();
    }
    signal.addEventListener('abort', finish);
  });
}

export async function whenLive(signal: AbortSignal) {
  startStream();
  while (linkState() !== 'live' && !signal.aborted) await pause(signal);
}

/** Runs a GET on a channel. Resolves when the response is complete or `signal` is aborted. */
export async function stream(
  path: string,
  accept: string,
  signal: AbortSignal,
  events: Omit<ChannelEvents, 'onEnd'>,
): Promise<void> {
  await whenLive(signal);
  if (signal.aborted) return;
  return new Promise((resolve, reject) => {
    const onEnd = (error?: unknown) => {
      close();
      signal.removeEventListener('abort', cancel);
      return error ? reject(error) : resolve();
    };
    const cancel = () => onEnd();
    const onText = (text: string) => {
      try {
        events.onText?.(text);
      } catch (error) {
        onEnd(error);
      }
    };
    const close = openChannel(path, accept, {onOpen: events.onOpen, onText, onEnd});
    signal.addEventListener('abort', cancel);
  });
}

/** Returns a function that takes the text of a watch and passes on each event. Throws an ERROR. */
export function watchEvents(onEvent: (type: string, object: any) => void): (text: string) => void {
  let rest = '';
  return (text) => {
    rest += text;
    if (!text.includes('\n')) return;
    const lines = rest.split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines.filter(Boolean)) {
      const {type, object} = JSON.parse(line);
      if (type === 'ERROR') throw new ApiError(object);
      onEvent(type, object);
    }
  };
}

/** Reports whether the user or the kind lacks the verb watch, so that polling must replace it. */
export function cannotWatch(error: unknown): boolean {
  return error instanceof ApiError && (error.code === 403 || error.code === 405);
}

/** Reports whether `path` leads to a site other than the page's, whose faults concern it alone. */
function isElsewhere(path: string): boolean {
  const own = apiPath('/');
  const isProxied = path.startsWith(SITES) && path.includes('/proxy/');
  return isProxied && (own === '/' || !path.startsWith(own));
}

/** Repeats `attempt` until it returns true. It calls `onCurrent` once its data is up to date. */
export async function keepCurrent(
  path: string,
  sink: Pick<Sink<unknown>, 'signal' | 'hasData' | 'fail'>,
  attempt: (onCurrent: () => void) => Promise<boolean | void>,
) {
  const {signal} = sink;
  let failures = 0;
  while (!signal.aborted) {
    const began = Date.now();
    try {
      if (await attempt(() => setCurrent(sink))) break;
    } catch (thrown) {
      const error =
        thrown instanceof ApiError ? thrown : new ApiError({code: 0, message: String(thrown)});
      if (signal.aborted) break;
      if (!error.isTemporary || !sink.hasData() || isElsewhere(path)) sink.fail(error);
      else setStale(sink, linkState() === 'live' ? error.message : undefined);
      if (!error.isTemporary) break;
    }
    failures = Date.now() - began > 5000 ? 0 : failures + 1;
    if (failures > 1 && !signal.aborted && linkState() === 'live') {
      await pause(signal, Math.min(100 * 2 ** failures, 5000));
    }
    await whenLive(signal);
  }
  setCurrent(sink);
}

// Follows responses of plain text, such as logs.
import {useEffect, useRef, useState} from 'react';
import {apiPath} from './paths';
import type {ApiError} from './request';
import type {Result, Scope} from './types';
import {keepCurrent, stream} from './watch';

export interface LogEvents {
  /**
   * Receives the next text, which may end within a line. A response begins with ('', true); that
   * happens again after a reconnection, and the receiver must then discard the earlier text.
   */
  onData: (text: string, isStart: boolean) => void;
  /** The response is complete, or has failed. A temporary error is retried. */
  onEnd?: (error?: ApiError) => void;
}

/** Follows `path` until its response is complete or the returned function is called. */
export function followLog(path: string, events: LogEvents, scope?: Scope): () => void {
  const full = apiPath(path, scope);
  const controller = new AbortController();
  const {signal} = controller;
  let hasData = false;
  const sink = {signal, hasData: () => hasData, fail: (error: ApiError) => events.onEnd?.(error)};
  keepCurrent(full, sink, async (onCurrent) => {
    const onOpen = () => {
      hasData = true;
      onCurrent();
      events.onData('', true);
    };
    await stream(full, '*/*', signal, {onOpen, onText: (text) => events.onData(text, false)});
    if (!signal.aborted) events.onEnd?.();
    return true;
  });
  return () => controller.abort();
}

/** Passes the response of `path` to `onData`, as followLog does. */
export function useChannel(
  path: string | null,
  onData: LogEvents['onData'],
  scope?: Scope,
): Result<{isEnded: boolean}> {
  const full = path && apiPath(path, scope);
  const receiver = useRef(onData);
  receiver.current = onData;
  const [run, setRun] = useState(0);
  const [state, setState] = useState<{data?: {isEnded: boolean}; error?: ApiError}>({});
  useEffect(() => {
    setState({});
    if (!full) return undefined;
    const events: LogEvents = {
      onData(text, isStart) {
        if (isStart) setState({data: {isEnded: false}});
        receiver.current(text, isStart);
      },
      onEnd: (error) => setState(error ? {error} : {data: {isEnded: true}}),
    };
    return followLog(full, events, {site: ''});
  }, [full, run]);
  const {data, error} = state;
  return {data, error, isLoading: !!full && !data && !error, reload: () => setRun(run + 1)};
}

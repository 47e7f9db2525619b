// Shares one source of data among all components that use the same key.
import {useMemo, useSyncExternalStore} from 'react';
import type {ApiError} from './request';
import type {Result} from './types';

/** Receives what a source produces. */
export interface Sink<T> {
  /** Aborted when the source must stop. The sink then ignores it. */
  signal: AbortSignal;
  hasData(): boolean;
  set(data: T): void;
  /** Keeps the data if the error is temporary. */
  fail(error: ApiError): void;
}

export type Source<T> = (sink: Sink<T>) => void;

interface Entry<T> {
  result: Result<T>;
  subscribe(listener: () => void): () => void;
}

const entries = new Map<string, Entry<any>>();
const NONE: Entry<any> = {
  result: {data: undefined, error: undefined, isLoading: false, reload() {}},
  subscribe: () => () => {},
};

function createEntry<T>(key: string, source: Source<T>): Entry<T> {
  const listeners = new Set<() => void>();
  let running: AbortController | undefined;
  const entry: Entry<T> = {
    result: {data: undefined, error: undefined, isLoading: true, reload},
    subscribe(listener) {
      listeners.add(listener);
      if (!running) reload();
      return () => {
        listeners.delete(listener);
        setTimeout(release); // the next page may need the same data
      };
    },
  };
  function release() {
    if (listeners.size > 0) return;
    running?.abort();
    running = undefined;
    if (entries.get(key) === entry) entries.delete(key);
  }
  function reload() {
    running?.abort();
    if (listeners.size === 0) return void (running = undefined);
    const {signal} = (running = new AbortController());
    const publish = (data: T | undefined, error?: ApiError) => {
      if (signal.aborted) return;
      entry.result = {data, error, isLoading: false, reload};
      for (const listener of [...listeners]) listener();
    };
    source({
      signal,
      hasData: () => entry.result.data !== undefined,
      set: (data) => publish(data),
      fail: (error) => publish(error.isTemporary ? entry.result.data : undefined, error),
    });
  }
  entries.set(key, entry);
  return entry;
}

/** Runs `source` while any component uses `key`, which must identify it. */
export function useShared<T>(key: string | null, source: Source<T>): Result<T> {
  const entry = useMemo<Entry<T>>(
    () => (key === null ? NONE : entries.get(key) ?? createEntry(key, source)),
    [key],
  );
  return useSyncExternalStore(entry.subscribe, () => entry.result);
}

// Follows the logs of several containers and merges their lines by time.
import {useEffect, useMemo, useState} from 'react';
import {followLog} from '../../api';

export interface Source {
  /** Changes when the container restarts, which starts a new log. */
  key: string;
  label: string;
  path: string;
}
export interface Line {
  id: number;
  source: Source;
  /** RFC 3339 with nine decimals, so that times sort as text. */
  time: string;
  text: string;
}

export const LINES_MAX = 10000;
const LINE_SIZE_MAX = 16 << 10;
const RENDER_MS = 100;
const ESCAPES = /\x1b\[[0-?]*[ -/]*[@-~]|\r$/g;

class MergedLog {
  /** The sorted lines as of the last change that was reported. */
  shown: Line[] = [];
  private lines: Line[] = [];
  errors = new Map<string, string>();
  readonly stops = new Map<string, () => void>();
  private count = 0;
  private timer?: number;

  constructor(private readonly onChange: () => void) {}

  private changed() {
    if (this.timer) return;
    this.timer = setTimeout(() => {
      this.timer = undefined;
      this.lines.sort((a, b) => (a.time === b.time ? a.id - b.id : a.time < b.time ? -1 : 1));
      this.lines = this.lines.slice(-LINES_MAX);
      this.shown = [...this.lines];
      this.onChange();
    }, RENDER_MS);
  }

  private add(source: Source, raw: string) {
    const [stamp = '', seconds = '', decimals = ''] = /^(\S{19})\.?(\d*)Z ?/.exec(raw) ?? [];
    const time = stamp ? `${seconds}.${decimals.padEnd(9, '0')}Z` : new Date().toISOString();
    const text = raw.slice(stamp.length, LINE_SIZE_MAX).replace(ESCAPES, '');
    this.lines.push({id: this.count++, source, time, text});
  }

  private start(source: Source) {
    let rest = '';
    this.stops.set(source.key, followLog(source.path, {
      onData: (text, isStart) => {
        if (isStart) this.lines = this.lines.filter((line) => line.source !== source);
        const complete = (isStart ? '' : rest + text).split('\n');
        rest = complete.pop()!.slice(0, LINE_SIZE_MAX);
        complete.forEach((raw) => this.add(source, raw));
        this.errors.delete(source.key);
        this.changed();
      },
      onEnd: (error) => {
        if (rest) this.add(source, rest);
        rest = '';
        if (error) this.errors.set(source.key, `${source.label}: ${error.message}`);
        this.changed();
      },
    }));
  }

  /** Follows exactly these sources. The lines of a source that has gone remain. */
  follow(sources: Source[]) {
    for (const [key, stop] of this.stops) {
      if (sources.some((source) => source.key === key)) continue;
      stop();
      this.stops.delete(key);
      this.errors.delete(key);
    }
    sources.filter(({key}) => !this.stops.has(key)).forEach((source) => this.start(source));
    this.changed();
  }
}

/** Returns the merged lines. A new `selection` discards those of the earlier sources. */
export function useLines(sources: Source[], selection: string) {
  const [, render] = useState({});
  const log = useMemo(() => new MergedLog(() => render({})), [selection]);
  useEffect(() => log.follow(sources), [log, sources.map(({key}) => key).join()]);
  useEffect(() => () => log.follow([]), [log]);
  return {lines: log.shown, errors: [...log.errors.values()]};
}

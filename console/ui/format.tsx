// Formats numbers and times in the same way on every page.
import { useSyncExternalStore } from 'react';

const TICK_MS = 10000;

/** Returns "350 ms", "5.1 s", "12 min", "3 h" or "4 d". */
export function formatDuration(ms: number): string {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 60e3) return `${+(ms / 1000).toFixed(1)} s`;
  if (ms < 7200e3) return `${Math.floor(ms / 60e3)} min`;
  return ms < 172800e3 ? `${Math.floor(ms / 3600e3)} h` : `${Math.floor(ms / 86400e3)} d`;
}

/** Returns "just now", "5 min ago" or "in 3 h". */
export function formatAgo(time: string | number, now = Date.now()): string {
  const ms = now - new Date(time).getTime();
  if (Math.abs(ms) < 60e3) return ms > -5000 ? 'just now' : 'in under a minute';
  return ms > 0 ? `${formatDuration(ms)} ago` : `in ${formatDuration(-ms)}`;
}

/** Returns the date and time in the user's time zone. */
export function formatTime(time: string | number): string {
  return new Date(time).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });
}

export function formatNumber(value: number): string {
  return value.toLocaleString('en');
}

/** Returns "1 pod" or "1,200 pods". */
export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatNumber(count)} ${count === 1 ? one : many}`;
}

function subscribeToClock(listener: () => void) {
  const timer = setInterval(listener, TICK_MS);
  return () => clearInterval(timer);
}

/** Shows how long ago a time was, and the exact time on hover. */
export function Ago({ time }: { time?: string | number }) {
  const date = new Date(time ?? NaN);
  const isValid = !!time && !isNaN(date.getTime());
  const text = useSyncExternalStore(subscribeToClock, () => (isValid ? formatAgo(time) : ''));
  if (!isValid) return null;
  return <time dateTime={date.toISOString()} title={formatTime(time)}>{text}</time>;
}

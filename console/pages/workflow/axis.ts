// Maps the times of a timeline to positions. Long periods without an event are folded, so that a
// day of waiting for an approver does not shrink every other span to a line.
import type { Span } from './api';

const FOLDS_MAX = 4;
const FOLD_MIN_MS = 60e3;
/** A period is folded if it is this many times longer than all shorter periods together. */
const FOLD_RATIO = 5;
/** The width of a fold, relative to the unfolded time. */
const FOLD_WIDTH = 0.12;

export interface Axis {
  /** Returns the position of a time, from 0 to 100. */
  at: (ms: number) => number;
  folds: { from: number; to: number }[];
  ticks: number[];
}

function findFolds(spans: Span[], endMs: number) {
  const times = new Set([0, endMs]);
  for (const span of spans) {
    for (const part of span.attempts ?? [span]) times.add(part.startMs).add(part.endMs ?? endMs);
  }
  const sorted = Float64Array.from(times).sort();
  const gaps: Axis['folds'] = [];
  for (let i = 1; i < sorted.length; i++) {
    if (sorted[i] - sorted[i - 1] >= FOLD_MIN_MS) gaps.push({ from: sorted[i - 1], to: sorted[i] });
  }
  gaps.sort((a, b) => b.to - b.from - (a.to - a.from));
  let [rest, count] = [endMs, 0];
  gaps.slice(0, FOLDS_MAX).forEach(({ from, to }, index) => {
    rest -= to - from;
    if (rest > 0 && to - from > FOLD_RATIO * rest) count = index + 1;
  });
  return gaps.slice(0, count).sort((a, b) => a.from - b.from);
}

export function makeAxis(spans: Span[], lastMs: number): Axis {
  const endMs = Math.max(lastMs, 1);
  const folds = findFolds(spans, endMs);
  const active = folds.reduce((rest, { from, to }) => rest - (to - from), endMs);
  const total = active * (1 + FOLD_WIDTH * folds.length);
  const at = (ms: number) => 100 / total * folds.reduce((position, { from, to }) => {
    const inside = Math.min(Math.max(ms - from, 0), to - from);
    return position - inside + (inside / (to - from)) * active * FOLD_WIDTH;
  }, Math.min(Math.max(ms, 0), endMs));
  const unit = [86400e3, 3600e3, 60e3, 1].find((size) => endMs >= 2.5 * size) ?? 1;
  const power = unit * 10 ** Math.max(0, Math.floor(Math.log10(endMs / unit / 4)));
  const step = [1, 2, 5, 10].map((n) => n * power).find((size) => endMs / size <= 4.5)!;
  const candidates = folds.length ? folds.map(({ to }) => to) : [1, 2, 3, 4].map((n) => n * step);
  const ticks = [0];
  for (const ms of candidates) {
    if (ms < endMs && at(ms) - at(ticks[ticks.length - 1]) >= 20) ticks.push(ms);
  }
  return { at, folds, ticks };
}

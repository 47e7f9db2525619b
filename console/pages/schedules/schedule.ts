// The fields of a Schedule that the pages use. An edit keeps all other fields.
import type { ScheduleWindow } from './week';

export const SCHEDULES = { group: 'cost.tutti.dev', version: 'v1', plural: 'schedules' };

export interface Target {
  selector?: { matchLabels?: Record<string, string>; matchExpressions?: unknown[] };
  kinds?: string[];
  aws?: { region: string };
  providerField?: { kind: string };
}

export interface Spec {
  timeZone: string;
  windows: ScheduleWindow[];
  holidays?: string[];
  holidaysFrom?: { configMapName: string; key: string };
  start?: string;
  targets: Target[];
}

export interface Saving {
  percent: string;
  summary: string;
  monthlyAmount?: string;
  currency?: string;
  omittedObjects?: number;
  objects?: { kind: string; name: string; monthlyAmount?: string; unpriced?: boolean }[];
}

export interface SpecProps {
  spec: Spec;
  onChange: (spec: Spec) => void;
}

const WEEKDAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri'];

export const PRESETS: [string, ScheduleWindow[]][] = [
  ['Office hours', [{ days: WEEKDAYS, start: '08:00', end: '18:00' }]],
  ['Extended hours', [{ days: WEEKDAYS, start: '06:00', end: '22:00' }]],
  ['Weekdays', [{ days: WEEKDAYS, start: '00:00', end: '24:00' }]],
  ['Nights', [{ start: '22:00', end: '06:00' }]],
];

// The forms beside the grid: typed windows, time zone, holidays and targets.
import { useId, useState } from 'react';
import { Button, Checkbox, Field } from '../../ui';
import type { SpecProps, Target } from './schedule';
import { DAY_NAMES, DAYS, ScheduleWindow } from './week';

const KINDS = ['Deployment', 'StatefulSet', 'CronJob', 'Server', 'ServerPool', 'Stack'];
const STARTS = {
  OnSchedule: 'In time for each window',
  OnRequest: 'When woken during a window',
  Never: 'Only while woken',
};

const replaced = <T,>(list: T[], index: number, item: T) =>
  list.map((old, at) => (at === index ? item : old));
const without = <T,>(list: T[], index: number) => list.filter((_, at) => at !== index);
const toggled = (all: string[], chosen: string[], one: string) =>
  all.filter((item) => chosen.includes(item) !== (item === one));

export function WindowFields({ spec, onChange }: SpecProps) {
  const set = (windows: ScheduleWindow[]) => onChange({ ...spec, windows });
  const row = (one: ScheduleWindow, at: number) => {
    const { days = DAYS } = one;
    const change = (part: object) => set(replaced(spec.windows, at, { ...one, ...part }));
    const time = (name: 'start' | 'end', label: string) => (
      <input className="week-time" aria-label={label} placeholder="HH:MM" value={one[name]}
        onChange={(event) => change({ [name]: event.target.value })} />
    );
    return (
      <div key={at} className="row wrap" role="group" aria-label={`Window ${at + 1}`}>
        <div className="week-toggles">
          {DAYS.map((day, index) => (
            <button key={day} type="button" aria-label={DAY_NAMES[index]}
              aria-pressed={days.includes(day)}
              onClick={() => change({ days: toggled(DAYS, days, day) })}>{day}</button>
          ))}
        </div>
        {time('start', 'Start')}<span className="muted">to</span>{time('end', 'End')}
        {one.end.length === 5 && one.end < one.start && <span className="muted">next day</span>}
        <Button variant="ghost" icon="trash" aria-label={`Remove window ${at + 1}`}
          onClick={() => set(without(spec.windows, at))} />
      </div>
    );
  };
  const add = () => set([...spec.windows, { days: ['Sat'], start: '09:00', end: '13:00' }]);
  return (
    <div className="week-windows">
      {spec.windows.map(row)}
      <Button size="small" icon="plus" onClick={add}>Add a window</Button>
    </div>
  );
}

function Holidays({ spec, onChange }: SpecProps) {
  const [date, setDate] = useState('');
  const { holidays = [], holidaysFrom } = spec;
  const set = (dates: string[]) => onChange({ ...spec, holidays: dates[0] ? dates : undefined });
  const add = () => {
    set([...new Set([...holidays, date])].sort());
    setDate('');
  };
  return (
    <div className="field">
      <div className="week-add">
        <Field label="Holidays">
          <input type="date" value={date} onChange={(event) => setDate(event.target.value)} />
        </Field>
        <Button onClick={add} disabledReason={!date && 'Enter a date'}>Add holiday</Button>
      </div>
      <div className="muted small">
        No window opens on a holiday.
        {holidaysFrom && ` The ConfigMap ${holidaysFrom.configMapName} lists further ones.`}
      </div>
      <div className="row wrap">
        {holidays.map((one, at) => (
          <Button key={at} size="small" icon="close" aria-label={`Remove ${one}`}
            onClick={() => set(without(holidays, at))}>{one}</Button>
        ))}
      </div>
    </div>
  );
}

export function CalendarFields({ spec, onChange }: SpecProps) {
  const list = useId();
  const [zones] = useState<string[]>(() => (Intl as any).supportedValuesOf('timeZone'));
  return (
    <div className="stack">
      <Field label="Time zone">
        <input list={list} value={spec.timeZone} spellCheck={false}
          onChange={(event) => onChange({ ...spec, timeZone: event.target.value })} />
      </Field>
      <datalist id={list}>{zones.map((zone) => <option key={zone} value={zone} />)}</datalist>
      <Holidays spec={spec} onChange={onChange} />
    </div>
  );
}

const formatLabels = (labels: Record<string, string> = {}) =>
  Object.entries(labels).map((pair) => pair.join('=')).join(', ');

/** Parses "a=b, c=d". An incomplete pair selects nothing, rather than every object. */
function parseLabels(text: string): Record<string, string> | undefined {
  const pairs = text.split(',').filter((pair) => pair.trim()).map((pair) => {
    const [key, ...value] = pair.split('=');
    return [key.trim(), value.join('=').trim()];
  });
  return pairs.length ? Object.fromEntries(pairs) : undefined;
}

function Selector({ target, onChange }: { target: Target; onChange: (target: Target) => void }) {
  const [typed, setTyped] = useState<string>();
  const { selector, kinds = KINDS } = target;
  const type = (text: string) => {
    setTyped(text);
    onChange({ ...target, selector: { ...selector, matchLabels: parseLabels(text) } });
  };
  const toggle = (kind: string) => {
    const next = toggled(KINDS, kinds, kind);
    if (next.length) onChange({ ...target, kinds: next }); // an empty list would mean every kind
  };
  const hint = selector?.matchExpressions
    ? 'The expressions in the YAML tab also apply.' : 'Empty selects the whole namespace.';
  return (
    <>
      <Field label="Labels" hint={hint}>
        <input placeholder="env=staging, tier=web" spellCheck={false}
          value={typed ?? formatLabels(selector?.matchLabels)} onBlur={() => setTyped(undefined)}
          onChange={(event) => type(event.target.value)} />
      </Field>
      <div className="week-kinds" role="group" aria-label="Kinds">
        {KINDS.map((kind) => (
          <Checkbox key={kind} label={kind} checked={kinds.includes(kind)}
            onChange={() => toggle(kind)} />
        ))}
      </div>
    </>
  );
}

export function TargetFields({ spec, onChange }: SpecProps) {
  const field = (target: Target, at: number) => {
    const external = target.aws ? `AWS instances in ${target.aws.region}`
      : target.providerField && `${target.providerField.kind} resources`;
    const set = (next: Target) => onChange({ ...spec, targets: replaced(spec.targets, at, next) });
    return external
      ? <p key={at}>{external} <span className="muted">(edit them in the YAML tab)</span></p>
      : <Selector key={at} target={target} onChange={set} />;
  };
  return (
    <div className="stack">
      {spec.targets.map(field)}
      <Field label="Start the targets">
        <select value={spec.start} onChange={(e) => onChange({ ...spec, start: e.target.value })}>
          {Object.entries(STARTS).map(([id, text]) => <option key={id} value={id}>{text}</option>)}
        </select>
      </Field>
    </div>
  );
}

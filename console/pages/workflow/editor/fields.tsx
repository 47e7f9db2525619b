// Form controls that each edit one field of the definition.
import { ChangeEvent, createContext, useContext, useState } from 'react';
import { Field } from '../../../ui';
import { jsonError } from '../api';
import { setTarget } from './edits';
import { get, getRaw, Path, remove, set, setRaw } from './source';

export interface Source {
  text: string;
  /** Consecutive changes with the same `group` are undone together. */
  change: (text: string, group?: string) => void;
}
export const SourceContext = createContext<Source>({ text: '', change: () => {} });

interface Format {
  read: (text: string, path: Path) => string;
  write: (text: string, path: Path, value: string) => string;
  check?: (value: string) => string;
}

const JSON_FORMAT: Format = {
  read: getRaw, write: (text, path, value) => setRaw(text, path, value.trim()), check: jsonError,
};
const FORMATS: Record<string, Format> = {
  text: { read: (text, path) => `${get(text, path) ?? ''}`, write: set },
  list: {
    read: (text, path) => [get(text, path) ?? []].flat().join(', '),
    write: (text, path, value) =>
      set(text, path, value.split(',').map((one) => one.trim()).filter(Boolean)),
  },
  number: {
    ...JSON_FORMAT,
    check: (value) => (jsonError(value) || isNaN(+value) ? 'Enter a number.' : ''),
  },
  value: JSON_FORMAT,
  json: JSON_FORMAT,
};

export interface InputProps {
  label: string;
  path: Path;
  /** `value` is JSON on one line. The default is `text`. */
  format?: 'text' | 'list' | 'number' | 'value' | 'json';
  hint?: string;
  /** Keeps the field in the definition while the control is empty. */
  isRequired?: boolean;
}

/** Changes the field with each valid keystroke. An empty control removes the field. */
export function Input({ label, path, format = 'text', hint, isRequired }: InputProps) {
  const { text, change } = useContext(SourceContext);
  const { read, write, check } = FORMATS[format];
  const [typed, setTyped] = useState<string>();
  const error = (typed && check?.(typed)) || '';
  const onChange = ({ target: { value } }: ChangeEvent<HTMLInputElement & HTMLTextAreaElement>) => {
    setTyped(value);
    if (value ? check?.(value) : isRequired) return;
    change(value ? write(text, path, value) : remove(text, path), JSON.stringify(path));
  };
  const onBlur = () => error || setTyped(undefined);
  const shared = { value: typed ?? read(text, path), onChange, onBlur, spellCheck: false };
  const rows = Math.min(10, shared.value.split('\n').length + 1);
  return (
    <Field label={label} hint={hint} error={error}>
      {format === 'json' ? <textarea className="wf-json" rows={rows} {...shared} />
        : <input {...shared} />}
    </Field>
  );
}

interface TargetProps {
  label: string;
  path: Path;
  states: string[];
  /** The label of the option without a target, if it is allowed. */
  none?: string;
}

/** Selects the state to which a transition leads. */
export function Target({ label, path, states, none }: TargetProps) {
  const { text, change } = useContext(SourceContext);
  const value = `${get(text, path) ?? ''}`;
  const names = [...new Set([...(none ? [''] : []), ...states, value])];
  return (
    <Field label={label}>
      <select value={value} onChange={(event) => change(setTarget(text, path, event.target.value))}>
        {names.map((name) => <option key={name} value={name}>{name || none}</option>)}
      </select>
    </Field>
  );
}

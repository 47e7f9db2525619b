// Form controls are native elements, which controls.css styles without a class.
import { cloneElement, ReactElement, ReactNode, useId } from 'react';
import { Icon } from './Icon';

interface FieldProps {
  label: ReactNode;
  hint?: ReactNode;
  error?: string;
  /** One input, select or textarea. */
  children: ReactElement;
}

export function Field({ label, hint, error, children }: FieldProps) {
  const id = useId();
  const note = error || hint;
  const described = note ? `${id}-note` : undefined;
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      {cloneElement(children, { id, 'aria-describedby': described, 'aria-invalid': !!error })}
      {note && <div id={described} className={error ? 'field-error' : 'muted small'}>{note}</div>}
    </div>
  );
}

interface CheckboxProps {
  label: ReactNode;
  checked: boolean;
  onChange: (checked: boolean) => void;
}

export function Checkbox({ label, checked, onChange }: CheckboxProps) {
  return (
    <label className="checkbox">
      <input type="checkbox" checked={checked} onChange={(e) => onChange(e.target.checked)} />
      {label}
    </label>
  );
}

interface FilterProps {
  label?: string;
  value: string;
  onChange: (value: string) => void;
}

/** Renders the filter of a page. The key `/` focuses it. */
export function Filter({ label = 'Filter', value, onChange }: FilterProps) {
  return (
    <div className="filter">
      <Icon name="search" />
      <input type="search" data-filter aria-label={label} placeholder={label} value={value}
        spellCheck={false} onChange={(event) => onChange(event.target.value)} />
      {!value && <kbd aria-hidden>/</kbd>}
    </div>
  );
}

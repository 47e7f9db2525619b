import { ReactNode, useState } from 'react';
import { ApiObject, useDraft } from '../api';
import { openPlan } from '../edit';
import { ActionButton, ActionButtonProps, ConfirmDialog, Field } from '../ui';

type Values = Record<string, string>;

interface Input {
  name: string;
  label: string;
  initial?: string;
  type?: 'number' | 'date';
  hint?: string;
}

interface ProposeProps extends Pick<ActionButtonProps, 'needs' | 'variant' | 'size'> {
  /** The label of the button. */
  label: string;
  title: string;
  inputs: Input[];
  build: (values: Values) => ApiObject;
  children?: ReactNode;
}

export const here = () => location.pathname + location.search;

/** Renders a button for a short form, whose object the user then reviews on the Plan page. */
export function ProposeDialog({ label, title, inputs, build, children, ...button }: ProposeProps) {
  const [isOpen, setOpen] = useState(false);
  const [typed, setTyped] = useDraft<Values>(`propose ${title}`);
  const initial = Object.fromEntries(inputs.map((one) => [one.name, one.initial ?? '']));
  const values = { ...initial, ...typed };
  const close = () => {
    setTyped(undefined);
    setOpen(false);
  };
  return (
    <>
      <ActionButton {...button} onClick={() => setOpen(true)}>{label}</ActionButton>
      {isOpen && (
        <ConfirmDialog title={title} confirm="Review the plan" onClose={close}
          onConfirm={() => openPlan([build(values)], { title, next: here() })}>
          {children && <p className="muted">{children}</p>}
          {inputs.map(({ name, label: text, type, hint }) => (
            <Field key={name} label={text} hint={hint}>
              <input required type={type} step="any" value={values[name]}
                onChange={(event) => setTyped({ ...typed, [name]: event.target.value })} />
            </Field>
          ))}
        </ConfirmDialog>
      )}
    </>
  );
}

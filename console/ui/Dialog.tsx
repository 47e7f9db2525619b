// Modal dialogs. The browser traps the focus, closes them on Esc and restores the focus.
import { FormEvent, ReactNode, useId, useLayoutEffect, useRef, useState } from 'react';
import { Button } from './Button';
import { Notice } from './State';

interface ModalProps {
  className: string;
  label?: string;
  labelledBy?: string;
  onClose: () => void;
  children: ReactNode;
}

/** Renders a bare modal, which is open while it is mounted. */
export function Modal({ className, label, labelledBy, onClose, children }: ModalProps) {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = element.current!;
    dialog.showModal();
    dialog.querySelector<HTMLElement>('[data-autofocus], input, textarea, select')?.focus();
    return () => dialog.close();
  }, []);
  return (
    <dialog ref={element} className={className} aria-label={label} aria-labelledby={labelledBy}
      onClose={(event) => event.target === element.current && onClose()}
      onKeyDown={(event) => event.key === 'Escape' && event.stopPropagation()}>
      {children}
    </dialog>
  );
}

interface DialogProps {
  title: string;
  onClose: () => void;
  /** The buttons at the bottom. */
  actions?: ReactNode;
  wide?: boolean;
  children?: ReactNode;
}

/** Renders a dialog, which is open while it is mounted: `{isOpen && <Dialog …>}`. */
export function Dialog({ title, onClose, actions, wide, children }: DialogProps) {
  const id = useId();
  return (
    <Modal className={wide ? 'dialog wide' : 'dialog'} labelledBy={id} onClose={onClose}>
      <div className="dialog-header">
        <h2 id={id}>{title}</h2>
        <Button variant="ghost" size="small" icon="close" aria-label="Close" onClick={onClose} />
      </div>
      <div className="dialog-body stack">{children}</div>
      {actions && <div className="dialog-actions">{actions}</div>}
    </Modal>
  );
}

interface ConfirmProps extends Omit<DialogProps, 'actions'> {
  /** The label of the confirming button, such as "Delete". */
  confirm: string;
  danger?: boolean;
  disabledReason?: string | false;
  /** The dialog closes when the promise resolves, and shows the error if it is rejected. */
  onConfirm: () => unknown;
}

/** Renders a dialog with a form, a confirming button and "Cancel". */
export function ConfirmDialog(props: ConfirmProps) {
  const { confirm, danger, disabledReason, onConfirm, children, ...rest } = props;
  const form = useId();
  const [error, setError] = useState('');
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: FormEvent) => {
    event.preventDefault();
    setBusy(true);
    try {
      await onConfirm();
      rest.onClose();
    } catch (failure) {
      setError((failure as Error).message);
    }
    setBusy(false);
  };
  const actions = (
    <>
      <Button onClick={rest.onClose}>Cancel</Button>
      <Button type="submit" form={form} variant={danger ? 'danger' : 'primary'}
        disabledReason={isBusy ? 'In progress' : disabledReason}>{confirm}</Button>
    </>
  );
  return (
    <Dialog {...rest} actions={actions}>
      <form id={form} className="stack" onSubmit={submit}>{children}</form>
      {error && <Notice state="failed">{error}</Notice>}
    </Dialog>
  );
}

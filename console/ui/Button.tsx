import { ButtonHTMLAttributes, createContext, MouseEvent, ReactNode, useContext } from 'react';
import { useState } from 'react';
import { Link, LinkProps } from '../app/router';
import { Icon, IconName } from './Icon';
import { toast } from './Toast';

/** The reason why no change can be made now, or ''. The shell sets it while disconnected. */
export const Unavailable = createContext('');

interface Appearance {
  variant?: 'primary' | 'danger' | 'ghost';
  size?: 'small';
  /** Without children, the button needs an `aria-label`. */
  icon?: IconName;
  className?: string;
  children?: ReactNode;
}

type Native = Omit<ButtonHTMLAttributes<HTMLButtonElement>, 'onClick'>;

export interface ButtonProps extends Native, Appearance {
  /** While a returned promise is pending, the button is busy. A rejection is shown as a toast. */
  onClick?: (event: MouseEvent<HTMLButtonElement>) => unknown;
  /** Disables the button but keeps it focusable, and shows this text on hover and focus. */
  disabledReason?: string | false;
}

function classOf({ variant, size, className, children }: Appearance): string {
  return ['button', variant, size, !children && 'icon-only', className].filter(Boolean).join(' ');
}

/** Renders a button. Primary and danger buttons are disabled while the console is disconnected. */
export function Button(props: ButtonProps) {
  const { variant, size, icon, className, children, onClick, disabledReason, ...rest } = props;
  const [isBusy, setBusy] = useState(false);
  const unavailable = useContext(Unavailable);
  const reason = disabledReason || (variant && variant !== 'ghost' && unavailable) || undefined;
  const click = (event: MouseEvent<HTMLButtonElement>) => {
    if (reason || isBusy) return event.preventDefault();
    const result = onClick?.(event);
    if (!(result instanceof Promise)) return;
    setBusy(true);
    result.catch((error) => toast(error.message, 'failed')).finally(() => setBusy(false));
  };
  return (
    <button type="button" title={reason ? undefined : rest['aria-label']} {...rest}
      className={classOf(props)} onClick={click} aria-disabled={!!reason || isBusy || undefined}
      aria-busy={isBusy || undefined} aria-description={reason} data-reason={reason}>
      {icon && <Icon name={icon} />}{children}
    </button>
  );
}

/** Renders a link that looks like a button. */
export function LinkButton(props: LinkProps & Appearance) {
  const { variant, size, icon, className, children, ...rest } = props;
  return <Link {...rest} className={classOf(props)}>{icon && <Icon name={icon} />}{children}</Link>;
}

interface SegmentedProps<T> {
  label: string;
  value: T;
  options: { value: T; label: string }[];
  onChange: (value: T) => void;
}

/** Renders a choice among a few options, such as "Graph" and "Table". */
export function Segmented<T extends string>(props: SegmentedProps<T>) {
  return (
    <div className="segmented" role="group" aria-label={props.label}>
      {props.options.map(({ value, label }) => (
        <button key={value} type="button" aria-pressed={value === props.value}
          onClick={() => props.onChange(value)}>{label}</button>
      ))}
    </div>
  );
}

import { KeyboardEvent, ReactNode } from 'react';
import { Button } from './Button';
import { Command } from './Command';
import { IconName, IconTile } from './Icon';
import { State, StateBadge, StateIcon } from './State';

interface CardProps {
  title?: ReactNode;
  actions?: ReactNode;
  /** Removes the padding, for tables and graphs. */
  flush?: boolean;
  className?: string;
  children?: ReactNode;
}

export function Card({ title, actions, flush, className = '', children }: CardProps) {
  return (
    <section className={`card ${className}`}>
      {(title || actions) && (
        <div className="card-header">
          {title && <h2>{title}</h2>}
          {actions && <div className="row">{actions}</div>}
        </div>
      )}
      <div className={flush ? 'card-body flush' : 'card-body'}>{children}</div>
    </section>
  );
}

interface StatProps {
  label: string;
  value: ReactNode;
  hint?: ReactNode;
  state?: State;
}

/** Shows one figure. Place several in a `<div className="grid">`. */
export function Stat({ label, value, hint, state }: StatProps) {
  return (
    <div className="card stat">
      <div className="muted">{label}</div>
      <div className="stat-value">{value}</div>
      {hint && <div className="row muted small">{state && <StateIcon state={state} />}{hint}</div>}
    </div>
  );
}

/** Shows names and values. Rows with an empty value are left out. */
export function Facts({ items }: { items: [string, ReactNode][] }) {
  return (
    <dl className="facts">
      {items.filter(([, value]) => value || value === 0).map(([name, value]) => (
        <div key={name}><dt>{name}</dt><dd>{value}</dd></div>
      ))}
    </dl>
  );
}

interface PanelProps {
  title: string;
  subtitle?: ReactNode;
  icon?: IconName;
  state?: State;
  stateLabel?: string;
  command?: string;
  onClose?: () => void;
  children?: ReactNode;
}

/** Shows the details of a selection. Place it after the main card in `<div className="split">`. */
export function Panel(props: PanelProps) {
  const { title, subtitle, icon, state, stateLabel, command, onClose, children } = props;
  const closeOnEscape = (event: KeyboardEvent) => event.key === 'Escape' && onClose?.();
  return (
    <section className="card panel" aria-label={`Details of ${title}`} onKeyDown={closeOnEscape}>
      <div className="panel-header">
        {icon && <IconTile name={icon} />}
        <div className="grow">
          <h2>{title}</h2>
          {subtitle && <div className="muted small">{subtitle}</div>}
        </div>
        {state && <StateBadge state={state}>{stateLabel}</StateBadge>}
        {onClose && (
          <Button variant="ghost" size="small" icon="close" aria-label="Close" onClick={onClose} />
        )}
      </div>
      <div className="panel-body" tabIndex={0}>{children}</div>
      {command && <Command>{command}</Command>}
    </section>
  );
}

/** Renders a titled part of a panel. */
export function Section({ title, children }: { title?: ReactNode; children?: ReactNode }) {
  return <div className="section">{title && <h3>{title}</h3>}{children}</div>;
}

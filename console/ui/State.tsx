// The five states. Each has a shape, a word and a colour, so that none depends on colour alone.
import type { ReactNode } from 'react';

export type State = 'ready' | 'progressing' | 'waiting' | 'warning' | 'failed';

/** The states, worst first. */
export const STATES: State[] = ['failed', 'warning', 'progressing', 'waiting', 'ready'];

export function stateWord(state: State): string {
  return state[0].toUpperCase() + state.slice(1);
}

const DISC = <circle cx="8" cy="8" r="7" className="solid" />;

const SHAPES: Record<State, ReactNode> = {
  ready: <>{DISC}<path className="mark" d="M5 8.3 7.1 10.4 11 5.9" /></>,
  progressing: (
    <><circle cx="8" cy="8" r="6.2" /><path className="solid" d="M8 4a4 4 0 0 1 0 8z" /></>
  ),
  waiting: <circle cx="8" cy="8" r="6.2" strokeDasharray="2 2.87" />,
  warning: <>{DISC}<path className="mark" d="M8 4.6v4M8 11.2v.1" /></>,
  failed: <>{DISC}<path className="mark" d="M5.6 5.6l4.8 4.8M10.4 5.6l-4.8 4.8" /></>,
};

interface StateIconProps {
  state: State;
  /** Hides the icon from screen readers, because the word is beside it. */
  isDecorative?: boolean;
  x?: number;
  y?: number;
}

export function StateIcon({ state, isDecorative, x, y }: StateIconProps) {
  const name = isDecorative ? { 'aria-hidden': true } : { 'aria-label': stateWord(state) };
  return (
    <svg className={`state-icon is-${state}`} viewBox="0 0 16 16" width="16" height="16"
      x={x} y={y} role="img" {...name}>
      {SHAPES[state]}
    </svg>
  );
}

interface StateProps {
  state: State;
  /** Replaces the state's word, for example with "Succeeded" or "Asleep". */
  children?: ReactNode;
}

/** Shows a state as a tinted pill, for titles. */
export function StateBadge({ state, children }: StateProps) {
  return (
    <span className={`state-badge is-${state}`}>
      <StateIcon state={state} isDecorative />{children ?? stateWord(state)}
    </span>
  );
}

/** Shows a state as icon and word, for rows. */
export function StateLabel({ state, children }: StateProps) {
  return (
    <span className="state-label">
      <StateIcon state={state} isDecorative />{children ?? stateWord(state)}
    </span>
  );
}

/** Shows a short label, tinted if it has a state. */
export function Tag({ state, children }: { state?: State; children: ReactNode }) {
  return <span className={state ? `tag is-${state}` : 'tag'}>{children}</span>;
}

/** Shows a number of items that need attention, or nothing for zero. */
export function Count({ value }: { value?: number }) {
  return value ? <span className="count">{value > 99 ? '99+' : value}</span> : null;
}

interface NoticeProps {
  state?: State;
  title?: ReactNode;
  action?: ReactNode;
  children?: ReactNode;
}

/** Shows a tinted message within a page, such as a cause or a rejected request. */
export function Notice({ state = 'progressing', title, action, children }: NoticeProps) {
  return (
    <div className={`notice is-${state}`} role={state === 'failed' ? 'alert' : 'status'}>
      <StateIcon state={state} isDecorative />
      <div className="grow">{title && <strong>{title}</strong>}{children}</div>
      {action}
    </div>
  );
}

// What a view shows instead of its data: each of these says why, and what to do.
import { ReactNode } from 'react';
import { Button } from './Button';
import { Icon, IconName } from './Icon';

interface EmptyProps {
  icon?: IconName;
  title: string;
  action?: ReactNode;
  children?: ReactNode;
}

export function Empty({ icon = 'inbox', title, action, children }: EmptyProps) {
  return (
    <div className="empty">
      <span className="empty-icon"><Icon name={icon} size={20} /></span>
      <p className="empty-title">{title}</p>
      {children && <div className="empty-text">{children}</div>}
      {action && <div className="row wrap">{action}</div>}
    </div>
  );
}

/** Renders placeholder lines. Tests wait until no element has `data-loading`. */
export function Loading({ what = '' }: { what?: string }) {
  return (
    <div className="loading" role="status" data-loading>
      <span className="muted">{`Loading ${what}`.trim()}…</span><i /><i /><i />
    </div>
  );
}

type Failure = Error & { code?: number };

/** Explains a failed request. `what` names the data, such as "the audit log". */
export function ErrorView({ error, what = 'this view' }: { error: Failure; what?: string }) {
  const reload = <Button icon="refresh" onClick={() => location.reload()}>Reload</Button>;
  const message = <p>{error.message}</p>;
  if (error.code === 403) {
    return (
      <Empty icon="lock" title={`You do not have permission to see ${what}`}>
        {message}
        <p>Select a namespace that you can access, or ask an administrator for this permission.</p>
      </Empty>
    );
  }
  if (error.code === 404) {
    return (
      <Empty icon="search" title="Not found">
        {message}<p>It may have been deleted. Press Ctrl K to search for it.</p>
      </Empty>
    );
  }
  return <Empty icon="alert" title={`Cannot load ${what}`} action={reload}>{message}</Empty>;
}

interface AsyncProps<T> {
  /** The result of a hook of the data layer. */
  of: { data?: T | null; error?: Failure | null };
  what?: string;
  children: (data: T) => ReactNode;
}

/** Renders the data once it has arrived, and the loading or error view otherwise. */
export function Async<T>({ of: { data, error }, what, children }: AsyncProps<T>) {
  const isAbsent = data === undefined || data === null;
  if (error && (isAbsent || error.code === 403 || error.code === 404)) {
    return <ErrorView error={error} what={what} />;
  }
  return isAbsent ? <Loading what={what} /> : <>{children(data)}</>;
}

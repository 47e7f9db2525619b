// The frame of every page: breadcrumbs, title, state, one sentence, actions, tabs and the command.
import { createContext, ReactNode, Suspense, useContext, useEffect } from 'react';
import { Link } from '../app/router';
import { Command } from './Command';
import { State, StateBadge } from './State';
import { Loading } from './View';

export interface Crumb {
  label: string;
  to?: string;
}

/** Passes the breadcrumbs of the page to the top bar. */
export const SetCrumbs = createContext<(crumbs: Crumb[]) => void>(() => {});

export interface Tab {
  id: string;
  label: ReactNode;
  to: string;
}

/** Renders links to the views of a page. */
export function Tabs({ tabs, current }: { tabs: Tab[]; current?: string }) {
  return (
    <nav className="tabs" aria-label="Views">
      {tabs.map(({ id, label, to }) => (
        <Link key={id} to={to} aria-current={id === current ? 'page' : undefined}>{label}</Link>
      ))}
    </nav>
  );
}

interface PageProps {
  title: string;
  /** The breadcrumbs before the title. */
  crumbs?: Crumb[];
  state?: State;
  stateLabel?: string;
  /** One sentence below the title. */
  summary?: ReactNode;
  actions?: ReactNode;
  tabs?: Tab[];
  tab?: string;
  /** The equivalent tuttictl command. */
  command?: string;
  /** Limits the page to the window's height, for content that scrolls by itself. A child with the
   * class `fill` or `split` takes the remaining height. */
  fill?: boolean;
  children?: ReactNode;
}

export function Page(props: PageProps) {
  const { title, state, stateLabel, summary, actions, tabs, tab, command, fill } = props;
  const setCrumbs = useContext(SetCrumbs);
  const crumbs = [...(props.crumbs ?? []), { label: title }];
  useEffect(() => {
    setCrumbs(crumbs);
    document.title = [...crumbs.map(({ label }) => label).reverse(), 'tutti'].join(' · ');
  }, [JSON.stringify(crumbs)]);
  return (
    <div className={fill ? 'page page-fill' : 'page'}>
      <div className="page-header">
        <div className="page-title">
          <div className="row wrap">
            <h1>{title}</h1>
            {state && <StateBadge state={state}>{stateLabel}</StateBadge>}
          </div>
          {summary && <div className="page-summary">{summary}</div>}
        </div>
        {actions && <div className="row wrap"><Suspense>{actions}</Suspense></div>}
      </div>
      {tabs && <Tabs tabs={tabs} current={tab} />}
      <div className="page-body"><Suspense fallback={<Loading />}>{props.children}</Suspense></div>
      {command && <Command>{command}</Command>}
    </div>
  );
}

import { Suspense } from 'react';
import { Icon, Logo } from '../ui';
import { Account } from './Account';
import type { NavEntry } from './area';
import { areas } from './areas';
import { Boundary } from './Boundary';
import { Link, usePath } from './router';
import type { Overlay } from './Shell';

const SECTIONS = [undefined, 'Run', 'Save', 'Govern', 'Browse'];

export function navEntries(): NavEntry[] {
  const all = areas.flatMap((area) => area.nav ?? []);
  const rank = (entry: NavEntry) => SECTIONS.indexOf(entry.section);
  return [...new Map(all.map((entry) => [entry.label, entry])).values()]
    .sort((a, b) => rank(a) - rank(b) || a.order - b.order);
}

function isBelow(path: string, to: string): boolean {
  const prefix = to.split('?')[0];
  return path === prefix || path.startsWith(`${prefix}/`);
}

/** Returns the length of the entry's longest prefix of `path`, or 0. */
function matchLength(entry: NavEntry, path: string): number {
  const prefixes = [entry.to, ...entry.also ?? [], ...(entry.children ?? []).map(({ to }) => to)];
  return Math.max(0, ...prefixes.filter((to) => isBelow(path, to)).map((to) => to.length));
}

function Entry({ entry, isCurrent, path }: { entry: NavEntry; isCurrent: boolean; path: string }) {
  return (
    <>
      <Link className="nav-entry" to={entry.to} aria-current={isCurrent || undefined}>
        <Icon name={entry.icon} /><span className="grow">{entry.label}</span>
        {entry.badge && <Boundary><Suspense><entry.badge /></Suspense></Boundary>}
      </Link>
      {isCurrent && entry.children && (
        <div className="nav-children">
          {entry.children.map(({ label, to }) => (
            <Link key={to} to={to} aria-current={isBelow(path, to) || undefined}>{label}</Link>
          ))}
        </div>
      )}
    </>
  );
}

export function Navigation(props: { isOpen: boolean; open: (overlay: Overlay) => void }) {
  const path = usePath();
  const entries = navEntries();
  const longest = Math.max(1, ...entries.map((entry) => matchLength(entry, path)));
  const current = entries.find((entry) => matchLength(entry, path) === longest);
  return (
    <nav className={props.isOpen ? 'nav is-open' : 'nav'} aria-label="Main">
      <Link className="brand" to="/"><Logo />tutti</Link>
      <div className="nav-entries">
        {entries.map((entry, index) => (
          <div key={entry.label}>
            {entry.section !== entries[index - 1]?.section && (
              <div className="nav-section">{entry.section}</div>
            )}
            <Entry entry={entry} isCurrent={entry === current} path={path} />
          </div>
        ))}
      </div>
      <Account showKeys={() => props.open('keys')} />
    </nav>
  );
}

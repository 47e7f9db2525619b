import { Button, Crumb, Icon } from '../ui';
import { ConnectionIndicator } from './Connection';
import { Link, useQuery } from './router';
import type { Overlay } from './Shell';

interface TopBarProps {
  crumbs: Crumb[];
  isMenuOpen: boolean;
  open: (overlay: Overlay) => void;
}

function SiteChip() {
  const [site] = useQuery('site');
  if (!site) return null;
  return (
    <Link className="site-chip" to="/sites?site=" title="Return to the hub">
      <Icon name="globe" /><span className="truncate">Site {site}</span>
      <span className="sr-only">: return to the hub</span><Icon name="close" size={12} />
    </Link>
  );
}

export function TopBar({ crumbs, isMenuOpen, open }: TopBarProps) {
  return (
    <header className="top-bar">
      <Button className="menu-button" variant="ghost" icon="menu" aria-label="Menu"
        aria-expanded={isMenuOpen} onClick={() => open(isMenuOpen ? '' : 'menu')} />
      <SiteChip />
      <nav className="crumbs" aria-label="Breadcrumbs">
        {crumbs.map(({ label, to }, index) => (
          <span key={index} className="truncate">{to ? <Link to={to}>{label}</Link> : label}</span>
        ))}
      </nav>
      <button className="search-button" aria-keyshortcuts="Control+K"
        onClick={() => open('search')}>
        <Icon name="search" /><span className="grow">Go to anything</span>
        <kbd aria-hidden>Ctrl K</kbd>
      </button>
      <ConnectionIndicator />
    </header>
  );
}

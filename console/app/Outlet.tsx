// Renders the route that matches the URL, and contains the failures of its page.
import { Component, ReactNode, Suspense } from 'react';
import { Card, Empty, ErrorView, LinkButton, Loading, Page } from '../ui';
import { areas } from './areas';
import { matchPath, usePath, useQuery } from './router';

interface BoundaryProps {
  path: string;
  children: ReactNode;
}

/** Catches an exception of a page, or a chunk that no longer exists after an upgrade. */
class Boundary extends Component<BoundaryProps, { error?: Error }> {
  state: { error?: Error } = {};

  static getDerivedStateFromError(error: Error) {
    return { error };
  }

  componentDidUpdate(previous: BoundaryProps) {
    if (this.state.error && previous.path !== this.props.path) this.setState({ error: undefined });
  }

  render() {
    const { error } = this.state;
    if (!error) return this.props.children;
    return <Page title="Error"><Card><ErrorView error={error} what="this page" /></Card></Page>;
  }
}

function NotFound() {
  return (
    <Page title="Page not found">
      <Card>
        <Empty icon="search" title="The console has no page at this address"
          action={<LinkButton to="/">Open the overview</LinkButton>}>
          Check the address, or press Ctrl K to search.
        </Empty>
      </Card>
    </Page>
  );
}

function pageAt(path: string, site: string): ReactNode {
  for (const route of areas.flatMap((area) => area.routes ?? [])) {
    const params = matchPath(route.path, path);
    if (!params) continue;
    // A page keeps its state across its tabs, but not across objects or sites.
    const key = JSON.stringify([site, route.path, { ...params, tab: '' }]);
    return <route.component key={key} params={params} />;
  }
  return <NotFound />;
}

export function Outlet() {
  const path = usePath();
  const [site] = useQuery('site');
  return (
    <Boundary path={path}>
      <Suspense fallback={<div className="page"><Loading /></div>}>{pageAt(path, site)}</Suspense>
    </Boundary>
  );
}

// Renders the route that matches the URL, and contains the failures of its page.
import { ReactNode, Suspense, useEffect, useRef } from 'react';
import { useConnection } from '../api';
import { Card, Empty, ErrorView, LinkButton, Loading, Page } from '../ui';
import { areas } from './areas';
import { Boundary } from './Boundary';
import { useOutage } from './Connection';
import { matchPath, usePath, useQuery } from './router';

/** Explains a page that failed. A browser does not retry a script that it could not load, so the
 * console reloads itself at the end of an outage. Edits in progress survive that. */
function Failure({ error }: { error: Error }) {
  const outage = useOutage();
  const hadOutage = useRef(false);
  hadOutage.current ||= !!outage;
  const isLive = useConnection().data.state === 'live';
  useEffect(() => {
    if (isLive && hadOutage.current) location.reload();
  }, [isLive]);
  return (
    <Page title="Page unavailable">
      <Card>
        {outage
          ? <Empty icon="clock" title="This page opens when the connection returns" />
          : <ErrorView error={error} what="this page" />}
      </Card>
    </Page>
  );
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
    <Boundary resetKey={path} fallback={(error) => <Failure error={error} />}>
      <Suspense fallback={<div className="page"><Loading /></div>}>{pageAt(path, site)}</Suspense>
    </Boundary>
  );
}

// The events of a namespace: its Subscriptions and Topics, and the graph that connects them.
import { objectPath, Row, useTable, withQuery } from '../../api';
import type { RouteProps } from '../../app/area';
import { Link, objectUrl, useQuery } from '../../app/router';
import { NamespaceSelect, scopeFlag, useNamespaces } from '../../report';
import { Ago, Async, Card, Column, Empty, formatNumber, Page, StateLabel, Table } from '../../ui';
import { EventGraph } from './EventGraph';
import './events.css';

const GROUP = { group: 'events.tutti.dev', version: 'v1' };
const TABS = { subscriptions: 'Subscriptions', topics: 'Topics', graph: 'Graph' };

function urlOf(plural: string, { object: { metadata } }: Row, tab?: string) {
  return objectUrl({ ...GROUP, plural, ...metadata }, tab);
}

function nameColumn(plural: string): Column<Row> {
  return {
    header: 'Name',
    cell: (row) => (
      <>
        <Link to={urlOf(plural, row)}>{row.object.metadata.name}</Link>
        {' '}<span className="muted">{row.object.metadata.namespace}</span>
      </>
    ),
  };
}

function countColumn(header: string, field: string): Column<Row> {
  return { header, end: true, cell: ({ object }) => formatNumber(object.status?.[field] ?? 0) };
}

function targetOf({ object: { spec: { target } } }: Row) {
  if (target.pull) return 'Pull';
  if (target.http) return target.http.url.split('/')[2];
  const [kind, { name, stateMachine }] = Object.entries<any>(target).find(([, one]) => one)!;
  return `${kind}/${name ?? stateMachine}`;
}

function SubscriptionState({ state, message, object }: Row) {
  return (
    <>
      <StateLabel state={state}>{object.status?.conditions?.[0]?.reason}</StateLabel>
      {message && <div className="muted small">{message}</div>}
    </>
  );
}

function DeadLetterCount(row: Row) {
  const count = row.object.status?.deadLetters;
  return count ? (
    <Link to={urlOf('subscriptions', row, 'dead-letters')}
      aria-label={`${count} dead letters of ${row.object.metadata.name}`}>
      {formatNumber(count)}
    </Link>
  ) : '0';
}

const COLUMNS: Record<string, Column<Row>[]> = {
  subscriptions: [
    nameColumn('subscriptions'),
    { header: 'Topic', cell: ({ object }) => object.spec.topic },
    { header: 'Target', cell: targetOf },
    { header: 'State', cell: SubscriptionState },
    countColumn('Lag', 'lag'),
    { header: 'Oldest event', cell: (row) => <Ago time={row.object.status?.oldestEventTime} /> },
    countColumn('Delivered', 'delivered'),
    { header: 'Dead letters', end: true, cell: DeadLetterCount },
  ],
  topics: [
    nameColumn('topics'),
    countColumn('Published', 'nextOffset'),
    countColumn('Retained', 'eventCount'),
    countColumn('Size in bytes', 'sizeBytes'),
    { header: 'Maximum size', end: true, cell: ({ object }) => object.spec.maxSize },
    { header: 'Retention', end: true, cell: ({ object }) => object.spec.retention },
  ],
};
const EMPTY: Record<string, string> = {
  subscriptions: 'A Subscription delivers the events of a Topic to a workflow or a service.',
  topics: 'A Topic stores the events that services and workflows publish.',
};

function Objects({ plural, namespace }: { plural: string; namespace: string }) {
  const table = useTable(`${objectPath({ ...GROUP, plural, namespace })}?includeObject=Object`);
  const empty = <Empty icon="bolt" title={`No ${plural}`}>{EMPTY[plural]}</Empty>;
  return (
    <Card flush>
      <Async of={table} what={`the ${plural}`}>
        {({ rows }) => (
          <Table label={plural} columns={COLUMNS[plural]} rows={rows} empty={empty}
            rowKey={(row) => row.key} />
        )}
      </Async>
    </Card>
  );
}

export default function Events({ params }: RouteProps) {
  const [chosen] = useQuery('namespace');
  const namespaces = useNamespaces();
  const tab = Object.keys(TABS).find((id) => id === params.tab) ?? 'subscriptions';
  const isGraph = tab === 'graph';
  const first = namespaces.includes('default') ? 'default' : namespaces[0] ?? 'default';
  const namespace = chosen || (isGraph ? first : '');
  const tabs = Object.entries(TABS).map(([id, label]) =>
    ({ id, label, to: withQuery(`/events/${id}`, { namespace: chosen || undefined }) }));
  const select = isGraph
    ? <NamespaceSelect fallback={first} />
    : <NamespaceSelect needs={['list', `${tab}.${GROUP.group}`]} />;
  return (
    <Page title="Events" summary="Topics store events, and Subscriptions deliver them."
      tabs={tabs} tab={tab} actions={select}
      command={`tuttictl ${isGraph ? 'events' : 'get'} ${tab} ${scopeFlag(namespace)}`}>
      {isGraph
        ? <EventGraph namespace={namespace} /> : <Objects plural={tab} namespace={namespace} />}
    </Page>
  );
}

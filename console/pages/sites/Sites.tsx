import { Row } from '../../api';
import { Link, objectUrl, useQuery } from '../../app/router';
import { Meter, NamespaceSelect } from '../../report';
import { Ago, Async, Card, Column, Empty, Filter, Notice, Page, plural } from '../../ui';
import { StateLabel, Table, Tag } from '../../ui';
import { Invite } from './Invite';
import { formatMemory, GROUP, OpenSite, stateOf, useSiteObjects } from './site';
import { SitePanel } from './SitePanel';

const labelsOf = ({ object }: Row) =>
  Object.entries(object.metadata.labels ?? {}).map((pair) => pair.join('='));

function Heartbeat({ object: { status } }: Row) {
  return status?.lastHeartbeatTime ? <Ago time={status.lastHeartbeatTime} /> : 'Never';
}

const SITE_COLUMNS: Column<Row>[] = [
  { header: 'Name', cell: (row) => <strong>{row.key}</strong> },
  {
    header: 'State',
    cell: (row) => <StateLabel state={stateOf(row)[0]}>{stateOf(row)[1]}</StateLabel>,
  },
  { header: 'Last heartbeat', cell: Heartbeat },
  {
    header: 'Labels',
    cell: (row) => (
      <div className="row wrap">{labelsOf(row).map((text) => <Tag key={text}>{text}</Tag>)}</div>
    ),
  },
  { header: 'Nodes', cell: ({ object }) => object.status?.nodes, end: true },
  { header: 'CPU', cell: ({ object }) => object.status?.allocatable?.cpu, end: true },
  {
    header: 'Memory', end: true,
    cell: ({ object }) => formatMemory(object.status?.allocatable?.memory),
  },
  {
    header: '', end: true,
    cell: (row) => row.state === 'ready' && <OpenSite name={row.key} size="small" />,
  },
];

function Applied({ object: { status: { applied = 0, objects = 0 } = {} } }: Row) {
  return (
    <div className="row">
      <div className="grow"><Meter value={applied} max={objects} /></div>{applied} of {objects}
    </div>
  );
}

const PLACEMENT_COLUMNS: Column<Row>[] = [
  {
    header: 'Name',
    cell: ({ object: { metadata } }) => (
      <>
        <Link to={objectUrl({ ...GROUP, plural: 'placements', ...metadata })}>{metadata.name}</Link>
        {' '}<span className="muted">{metadata.namespace}</span>
      </>
    ),
  },
  { header: 'State', cell: (row) => <StateLabel state={row.state} /> },
  { header: 'Sites', cell: ({ object }) => object.status?.sites ?? 0, end: true },
  { header: 'Objects applied', cell: Applied, width: 200 },
  {
    header: 'Unreachable sites',
    cell: ({ object }) => object.status?.unreachableSites?.map(({ name }: any) => name).join(', '),
  },
];

function Placements() {
  const [namespace] = useQuery('namespace');
  const empty = (
    <Empty icon="layers" title="No placements">
      A Placement selects objects of a namespace and the sites that run them.
    </Empty>
  );
  return (
    <Card flush title="Placements"
      actions={<NamespaceSelect needs={['list', 'placements.site.tutti.dev']} />}>
      <Async of={useSiteObjects('placements', namespace)} what="the placements">
        {({ rows }) => (
          <Table label="Placements" columns={PLACEMENT_COLUMNS} rows={rows} empty={empty}
            rowKey={(row) => row.key} />
        )}
      </Async>
    </Card>
  );
}

function Unreachable({ rows }: { rows: Row[] }) {
  const names = rows.filter((row) => stateOf(row)[0] === 'warning').map((row) => row.key);
  return names.length ? (
    <Notice state="warning" title={`Unreachable: ${names.join(', ')}`}>
      The figures are those of the last heartbeat. The workloads there may still be running.
    </Notice>
  ) : null;
}

export default function Sites() {
  const sites = useSiteObjects('sites');
  const [selected, select] = useQuery('selected');
  const [filter, setFilter] = useQuery('filter');
  const all = sites.data?.rows ?? [];
  const current = all.find((row) => row.key === selected);
  const rows = all.filter((row) => [row.key, ...labelsOf(row)].join(' ').includes(filter))
    .sort((a, b) => Number(a.state === 'ready') - Number(b.state === 'ready'));
  const empty = all.length ? <Empty icon="search" title="No site matches the filter" /> : (
    <Empty icon="globe" title="No sites">
      A site is another cluster that reports to this one. Invite a site to see and manage it here.
    </Empty>
  );
  const summary = all.length
    ? `${all.filter((row) => row.state === 'ready').length} of ${plural(all.length, 'site')} ready`
    : 'Other clusters that report to this one.';
  return (
    <Page title="Sites" summary={summary} actions={<Invite />} command="tuttictl get sites">
      <Unreachable rows={all} />
      <div className="split">
        <div className="stack">
          <Card flush title="Sites" actions={<Filter value={filter} onChange={setFilter} />}>
            <Async of={sites} what="the sites">
              {() => (
                <Table label="Sites" rows={rows} rowKey={(row) => row.key} empty={empty}
                  columns={current ? SITE_COLUMNS.slice(0, 4) : SITE_COLUMNS} selected={selected}
                  onSelect={(row) => select(row.key)} />
              )}
            </Async>
          </Card>
          <Placements />
        </div>
        {current && <SitePanel row={current} onClose={() => select('')} />}
      </div>
    </Page>
  );
}

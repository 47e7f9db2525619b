import { Row, useTable, objectPath } from '../../api';
import { Link, objectUrl, useQuery } from '../../app/router';
import { formatMoney, NamespaceSelect, scopeFlag } from '../../report';
import { Async, Card, Column, Empty, LinkButton, Page, StateLabel, Table } from '../../ui';
import { SCHEDULES } from './schedule';
import { describeWindow, toWeek } from './week';
import { WeekThumbnail } from './WeekGrid';

function Name({ object: { metadata } }: Row) {
  return <Link to={objectUrl({ ...SCHEDULES, ...metadata })}>{metadata.name}</Link>;
}

function Times({ object: { spec } }: Row) {
  return (
    <div className="row week-times">
      <WeekThumbnail week={toWeek(spec.windows)} />
      <div>
        {spec.windows.slice(0, 2).map(describeWindow).join('; ')}
        {spec.windows.length > 2 && ` and ${spec.windows.length - 2} more`}
        <div className="muted small">{spec.timeZone}</div>
      </div>
    </div>
  );
}

function Now({ state, message, object: { status = {} } }: Row) {
  if (message) return <><StateLabel state={state} /><div className="muted small">{message}</div></>;
  return (
    <>
      <StateLabel state={status.state === 'Open' ? 'ready' : 'waiting'}>{status.state}</StateLabel>
      {status.nextChange && <div className="muted small">until {status.nextChange}</div>}
    </>
  );
}

function Saved({ object }: Row) {
  const { percent, monthlyAmount, currency } = object.status?.expectedSaving ?? {};
  const amount = monthlyAmount && `${formatMoney(monthlyAmount, currency)} a month`;
  return <><strong>{percent}</strong><div className="muted small">{amount}</div></>;
}

const COLUMNS: Column<Row>[] = [
  { header: 'Name', cell: Name },
  { header: 'Namespace', cell: (row) => row.object.metadata.namespace },
  { header: 'Running times', cell: Times },
  { header: 'Window', cell: Now },
  { header: 'Objects', cell: (row) => row.object.status?.targets ?? 0, end: true },
  { header: 'Expected saving', cell: Saved, end: true },
];

export default function Schedules() {
  const [namespace] = useQuery('namespace');
  const table = useTable(`${objectPath({ ...SCHEDULES, namespace })}?includeObject=Object`);
  const to = `/schedules/new${namespace && `?namespace=${encodeURIComponent(namespace)}`}`;
  const create = <LinkButton variant="primary" icon="plus" to={to}>New schedule</LinkButton>;
  const empty = (
    <Empty icon="clock" title="No schedules">
      A schedule stops workloads and machines when they are not needed. Running only during office
      hours saves 70% of the running time. Select New schedule to see the amount.
    </Empty>
  );
  return (
    <Page title="Schedules" summary="Run workloads and machines only when they are needed."
      actions={<><NamespaceSelect needs={['list', 'schedules.cost.tutti.dev']} />{create}</>}
      command={`tuttictl get schedules ${scopeFlag(namespace)}`}>
      <Card flush>
        <Async of={table} what="the schedules">
          {({ rows }) => (
            <Table label="Schedules" columns={COLUMNS} rows={rows} rowKey={(row) => row.key}
              empty={empty} />
          )}
        </Async>
      </Card>
    </Page>
  );
}

import { withQuery } from '../../api';
import { Link, setQuery } from '../../app/router';
import { formatMoney, Meter } from '../../report';
import { Card, Column, Empty, Segmented, Stat, Table, Tag } from '../../ui';
import { formatHours, Group, groupKey, Ledger, Omitted, Report, ROWS_MAX, Series } from './ledger';

const GROUPINGS = [
  { value: 'namespace', label: 'Namespace' }, { value: 'label:owner', label: 'Owner' },
  { value: 'stack', label: 'Stack' }, { value: 'target', label: 'Object' },
];

interface Props {
  namespace: string;
  since: string;
  by: string;
}

function Totals({ report }: { report: Report }) {
  const { currency, total, monthlyRate, allocation } = report;
  const unpriced = total.unpricedSeconds > 0 && formatHours(total.unpricedSeconds);
  const money = (amount: number) => formatMoney(amount, currency);
  return (
    <div className="grid">
      <Stat label="Spent" value={money(total.cost)} state={unpriced ? 'warning' : undefined}
        hint={unpriced ? `Without ${unpriced} that have no price` : 'In this period'} />
      <Stat label="Monthly rate" value={money(monthlyRate)} hint="Of what is running now" />
      <Stat label="Saved" value={money(total.saved)}
        hint={`${total.savedPercent.toFixed(1)}% of the cost without stops`} />
      {allocation && (
        <Stat label="Idle capacity" value={money(allocation.idle)}
          hint="Of nodes, not used by any workload" />
      )}
    </div>
  );
}

function columnsOf({ total, currency }: Report, { by, since }: Props): Column<Group>[] {
  const name = (group: Group) => (by === 'namespace' && !group.name.startsWith('(')
    ? <Link to={withQuery('/cost', { namespace: group.name, since })}>{group.name}</Link>
    : <>{group.name} {by === 'target' && <span className="muted">{group.namespace}</span>}</>);
  const cost = ({ cost: amount, unpricedSeconds }: Group) => (
    <>
      {unpricedSeconds > 0 && <Tag state="warning">{amount ? 'partly unpriced' : 'unpriced'}</Tag>}
      {' '}{(amount > 0 || !unpricedSeconds) && formatMoney(amount)}
    </>
  );
  const share = (group: Group) => (
    <div className="cost-share">
      <Meter value={group.cost} max={total.cost} />
      <span className="end">{(total.cost && (group.cost / total.cost) * 100).toFixed(1)}%</span>
    </div>
  );
  return [
    { header: GROUPINGS.find(({ value }) => value === by)?.label ?? by, cell: name },
    { header: 'Share', cell: share, width: '50%' },
    { header: `Cost in ${currency}`, cell: cost, end: true },
  ];
}

export function Spending(props: Props) {
  const grouping = (
    <Segmented label="Group by" value={props.by} options={GROUPINGS}
      onChange={(by) => setQuery({ by })} />
  );
  const empty = (
    <Empty icon="chart" title="No costs in this period">
      Workloads with resource requests, machines and volumes appear here while they run.
    </Empty>
  );
  return (
    <Ledger query={{ ...props }}>
      {(report) => (
        <>
          <Totals report={report} />
          {report.total.cost > 0 && <Series title="Cost" report={report} />}
          <Card flush title="Breakdown" actions={grouping}>
            <Table label="Spending" columns={columnsOf(report, props)} rowKey={groupKey}
              rows={report.groups.slice(0, ROWS_MAX)} empty={empty} />
            <Omitted count={report.groups.length} />
          </Card>
        </>
      )}
    </Ledger>
  );
}

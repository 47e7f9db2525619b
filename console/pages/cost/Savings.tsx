import { withQuery } from '../../api';
import { Link, objectUrl } from '../../app/router';
import { formatMoney, Meter } from '../../report';
import { Card, Column, Empty, LinkButton, Stat, Table, Tag } from '../../ui';
import { formatHours, Group, groupKey, Ledger, Omitted, ROWS_MAX, Series } from './ledger';

function Decision({ decision = '', namespace }: Group) {
  const [kind, name] = decision.split('/');
  const plural = { Schedule: 'schedules', Budget: 'budgets', IdlePolicy: 'idlepolicies' }[kind];
  if (!plural || !name) return decision;
  const ref = { group: 'cost.tutti.dev', version: 'v1', plural, namespace, name };
  return <Link to={objectUrl(ref)}>{decision}</Link>;
}

const share = ({ savedPercent }: Group) => (
  <div className="cost-share">
    <Meter value={savedPercent} max={100} colour="chart-2" />
    <span className="end">{savedPercent.toFixed(1)}%</span>
  </div>
);

const saved = (group: Group) => (group.unpricedSeconds && !group.baselineCost
  ? <Tag state="warning">unpriced</Tag> : <strong>{formatMoney(group.saved)}</strong>);

const COLUMNS: Column<Group>[] = [
  {
    header: 'Object',
    cell: (one) => <>{one.name} <span className="muted">{one.namespace}</span></>,
  },
  { header: 'Stopped by', cell: Decision },
  { header: 'Running', cell: (one) => formatHours(one.runningSeconds), end: true },
  { header: 'Baseline', cell: (one) => formatMoney(one.baselineCost), end: true },
  { header: 'Cost', cell: (one) => formatMoney(one.cost), end: true },
  { header: 'Saved', cell: saved, end: true },
  { header: 'Share saved', cell: share, width: '20%' },
];

export function Savings({ namespace, since }: { namespace: string; since: string }) {
  const create = (
    <LinkButton variant="primary" to={withQuery('/schedules/new', { namespace })}>
      New schedule
    </LinkButton>
  );
  const empty = (
    <Card>
      <Empty icon="clock" title="No savings in this period" action={create}>
        The ledger records what a schedule, a budget or a manual override saves.
      </Empty>
    </Card>
  );
  return (
    <Ledger query={{ view: 'savings', namespace, since }}>
      {(report) => {
        const { groups, total, currency } = report;
        return !groups.length ? empty : (
          <>
            <div className="grid">
              <Stat label="Saved" value={formatMoney(total.saved, currency)}
                hint={`${total.savedPercent.toFixed(1)}% of the baseline`} />
              <Stat label="Cost" value={formatMoney(total.cost, currency)}
                hint="Of the objects in the ledger below" />
              <Stat label="Baseline" value={formatMoney(total.baselineCost, currency)}
                hint="Their cost if they had never stopped" />
            </div>
            <Series title="Saved" report={report} />
            <Card flush title="Savings ledger">
              <Table label="Savings ledger" columns={COLUMNS} rows={groups.slice(0, ROWS_MAX)}
                rowKey={groupKey} />
              <Omitted count={groups.length} />
            </Card>
          </>
        );
      }}
    </Ledger>
  );
}

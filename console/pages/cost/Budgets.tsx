import { objectPath, Row, useTable } from '../../api';
import { Link, objectUrl } from '../../app/router';
import { formatMoney, Meter, ProposeDialog } from '../../report';
import { Async, Card, Column, Empty, State, StateLabel, Table } from '../../ui';

const BUDGETS = { group: 'cost.tutti.dev', version: 'v1', plural: 'budgets' };
const STATES: Record<string, [State, string]> = {
  WithinBudget: ['ready', 'Within budget'], AtRisk: ['warning', 'At risk'],
  Exceeded: ['failed', 'Exceeded'],
};

const stateOf = ({ object, state, message }: Row) =>
  STATES[object.status?.state] ?? [state, message];

function Name({ object: { metadata } }: Row) {
  const link = <Link to={objectUrl({ ...BUDGETS, ...metadata })}>{metadata.name}</Link>;
  return <>{link} <span className="muted">{metadata.namespace}</span></>;
}

function Forecast(row: Row) {
  const { spec: { amount }, status: { spent = 0, projected = 0 } = {} } = row.object;
  return (
    <Meter value={spent} extent={projected} mark={amount} colour={stateOf(row)[0]}
      max={Math.max(amount, projected) * 1.05} />
  );
}

const money = (row: Row, amount?: number) =>
  (amount === undefined ? '' : formatMoney(amount, row.object.status?.currency));

const COLUMNS: Column<Row>[] = [
  { header: 'Budget', cell: Name },
  {
    header: 'State',
    cell: (row) => <StateLabel state={stateOf(row)[0]}>{stateOf(row)[1]}</StateLabel>,
  },
  { header: 'Forecast', cell: Forecast, width: '30%' },
  { header: 'Spent', cell: (row) => money(row, row.object.status?.spent), end: true },
  { header: 'Projected', cell: (row) => money(row, row.object.status?.projected), end: true },
  { header: 'Amount', cell: (row) => money(row, row.object.spec.amount), end: true },
];

function NewBudget({ namespace }: { namespace: string }) {
  const inputs = [
    { name: 'namespace', label: 'Namespace', initial: namespace },
    { name: 'name', label: 'Name', initial: 'monthly' },
    { name: 'amount', label: 'Amount for each month', type: 'number' as const },
  ];
  const build = ({ amount, ...metadata }: any) => ({
    apiVersion: 'cost.tutti.dev/v1', kind: 'Budget', metadata, spec: { amount: Number(amount) },
  });
  return (
    <ProposeDialog label="New budget" title="New budget" inputs={inputs} build={build}
      needs={['create', 'budgets.cost.tutti.dev', namespace]}>
      The budget warns when the projection for the month passes 80% of the amount.
    </ProposeDialog>
  );
}

export function Budgets({ namespace }: { namespace: string }) {
  const table = useTable(`${objectPath({ ...BUDGETS, namespace })}?includeObject=Object`);
  return (
    <Card flush title="This month" actions={<NewBudget namespace={namespace} />}>
      <Async of={table} what="the budgets">
        {({ rows }) => (rows.length ? (
          <>
            <Table label="Budgets" columns={COLUMNS} rows={rows} rowKey={(row) => row.key} />
            <p className="cost-note muted small">
              The solid bar is spent, and the line is the amount. The light bar is the projection
              for the month at the average rate of the last seven days.
            </p>
          </>
        ) : (
          <Empty icon="chart" title="No budgets">
            A budget compares the spending of a namespace with a monthly amount, and warns early.
          </Empty>
        ))}
      </Async>
    </Card>
  );
}

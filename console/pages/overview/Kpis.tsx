// Shows all metrics of one namespace, or the KPIs of all namespaces, as /tutti/v1/kpi reports them.
import { useGet, withQuery } from '../../api';
import { Async, Card, Column, formatNumber, plural, State, StateLabel, Table } from '../../ui';

const REFRESH_MS = 15000;
const ROWS_MAX = 100;
const BAR = { step: 5, width: 4, height: 20, stub: 2 };

type Status = 'Met' | 'Missed' | 'NoData';

interface Item {
  namespace: string;
  metric: string;
  text: string;
  windowDays: number;
  openFailures?: number;
  forbidden?: boolean;
  /** One value for each day, ending with today; null for a day without data. */
  trend: (number | null)[];
  /** The remaining members are set only for a KPI object. */
  name?: string;
  target?: string;
  comparison?: string;
  status?: Status;
  statuses?: Status[];
  daysOnTarget?: number;
}

const STATUSES: Record<Status, [State, string]> = {
  Met: ['ready', 'On target'], Missed: ['warning', 'Off target'], NoData: ['waiting', 'No data'],
};

/** Turns "LeadTime" into "Lead time". */
const titleOf = (metric: string) => metric.replace(/\B[A-Z]/g, (one) => ` ${one.toLowerCase()}`);

function Trend({ item: { trend, statuses } }: { item: Item }) {
  const values = trend.filter((value): value is number => value !== null);
  const top = Math.max(0, ...values);
  const missed = statuses?.filter((one) => one === 'Missed').length;
  const label = `Data on ${values.length} of ${plural(trend.length, 'day')}${
    missed ? `, off target on ${missed}` : ''}`;
  return (
    <svg className="overview-trend" width={trend.length * BAR.step} height={BAR.height} role="img"
      aria-label={label}>
      <title>{label}</title>
      {trend.map((value, at) => {
        const tone = statuses?.[at] === 'Missed' ? 'missed' : value === null ? 'none' : undefined;
        const height = BAR.stub + (value && value > 0 ? value / top * (BAR.height - BAR.stub) : 0);
        return value === null
          ? <circle key={at} className={tone} cx={at * BAR.step + 2} cy={BAR.height - 1} r={1} />
          : <rect key={at} className={tone} x={at * BAR.step} y={BAR.height - height}
            width={BAR.width} height={height} />;
      })}
    </svg>
  );
}

const NAMESPACE: Column<Item> = { header: 'Namespace', cell: (item) => item.namespace };
const COLUMNS: Column<Item>[] = [
  { header: 'Metric', cell: (item) => (
    <>{titleOf(item.metric)} <span className="muted">{item.name}</span></>) },
  { header: 'Value', cell: ({ text, openFailures }) =>
    (openFailures ? `${text} (${plural(openFailures, 'open failure')})` : text) },
  { header: 'Window', cell: (item) => plural(item.windowDays, 'day') },
  { header: 'Trend', cell: (item) => <Trend item={item} /> },
  { header: 'Target', cell: ({ target, comparison }) =>
    target && `${comparison === '>=' ? 'at least' : 'at most'} ${target}` },
  { header: 'Status', cell: ({ status }) =>
    status && <StateLabel state={STATUSES[status][0]}>{STATUSES[status][1]}</StateLabel> },
  { header: 'Days on target', end: true,
    cell: (item) => item.name && formatNumber(item.daysOnTarget ?? 0) },
];

export function Kpis({ namespace }: { namespace: string }) {
  const path = withQuery('/tutti/v1/kpi', { namespace, declared: namespace ? '' : 'true' });
  const result = useGet<{ items: Item[] }>(path, { refreshMs: REFRESH_MS });
  if (result.error?.code === 403 || (!result.data && !result.error)) return null;
  const hint = <p className="overview-more muted">Select a namespace to see all its metrics.</p>;
  return (
    <Card title="KPIs" flush className="overview-kpis">
      <Async of={result} what="the KPIs">
        {({ items }) => <>
          {items.length > 0 && (
            <Table label="KPIs" columns={namespace ? COLUMNS : [NAMESPACE, ...COLUMNS]}
              rows={items.filter((item) => item.name || !item.forbidden).slice(0, ROWS_MAX)}
              rowKey={(item) => `${item.namespace}/${item.metric}/${item.name}`} />
          )}
          {!namespace && hint}
        </>}
      </Async>
    </Card>
  );
}

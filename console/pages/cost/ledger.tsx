// The reports of /tutti/v1/cost, and what their pages have in common.
import { ReactNode } from 'react';
import { useGet, withQuery } from '../../api';
import { BarChart, formatMoney, ProposeDialog } from '../../report';
import { Async, Card, Empty, formatNumber } from '../../ui';

export const COST = '/tutti/v1/cost';
export const PERIODS = [
  { value: '24h', label: '24 hours' }, { value: '7d', label: '7 days' },
  { value: '30d', label: '30 days' }, { value: '90d', label: '90 days' },
];
export const ROWS_MAX = 200;
const REFRESH_MS = 15000;

export interface Group {
  name: string;
  namespace?: string;
  cost: number;
  baselineCost: number;
  saved: number;
  savedPercent: number;
  runningSeconds: number;
  unpricedSeconds: number;
  decision?: string;
}

export interface Report {
  currency: string;
  groups: Group[];
  total: Group;
  monthlyRate: number;
  allocation?: { idle: number; overhead: number };
  series: { start: string; stepSeconds: number; costs?: number[]; saved?: number[] };
}

export const groupKey = ({ namespace, name }: Group) => `${namespace}/${name}`;
export const formatHours = (seconds: number) => `${formatNumber(+(seconds / 3600).toFixed(1))} h`;

export function Omitted({ count }: { count: number }) {
  const more = `${formatNumber(count - ROWS_MAX)} more rows. Select a namespace, or export them.`;
  return count > ROWS_MAX ? <p className="cost-note muted">{more}</p> : null;
}

function AddPrices() {
  const inputs = [
    { name: 'currency', label: 'Currency', initial: 'USD' },
    { name: 'cpu', label: 'Price of one CPU core for an hour', type: 'number' as const },
    { name: 'memory', label: 'Price of one GiB of memory for an hour', type: 'number' as const },
  ];
  const build = ({ currency, cpu, memory }: Record<string, string>) => ({
    apiVersion: 'cost.tutti.dev/v1', kind: 'PriceBook', metadata: { name: 'cluster' },
    spec: { currency, prices: [
      { provider: 'cluster', sku: 'cpu', unit: 'CoreHour', price: Number(cpu) },
      { provider: 'cluster', sku: 'memory', unit: 'GiBHour', price: Number(memory) },
    ] },
  });
  return (
    <ProposeDialog label="Add prices" title="Add prices" variant="primary" inputs={inputs}
      build={build} needs={['create', 'pricebooks.cost.tutti.dev', '']}>
      To add the prices of a cloud, run <code>tuttictl cost import</code>.
    </ProposeDialog>
  );
}

interface LedgerProps {
  query: Record<string, string>;
  children: (report: Report) => ReactNode;
}

/** Renders a report, or explains that the cluster has no prices. */
export function Ledger({ query, children }: LedgerProps) {
  const result = useGet<Report>(withQuery(COST, query), { refreshMs: REFRESH_MS });
  return (
    <Async of={result} what="the costs">
      {(report) => (report.currency ? children(report) : (
        <Card>
          <Empty icon="chart" title="No prices" action={<AddPrices />}>
            tutti starts to record costs when the cluster has its first PriceBook, a list of prices.
          </Empty>
        </Card>
      ))}
    </Async>
  );
}

/** Draws the series of a report. The ledger's days and hours are in UTC. */
export function Series({ title, report }: { title: string; report: Report }) {
  const { currency, series: { start, stepSeconds, costs, saved } } = report;
  const isHourly = stepSeconds === 3600;
  const points = (costs ?? saved ?? []).map((value, at) => {
    const time = new Date(Date.parse(start) + at * stepSeconds * 1000).toUTCString();
    const [day, hour] = [time.slice(5, 11).replace(/^0/, ''), time.slice(17, 22)];
    const label = `${time.slice(0, 3)} ${day}${isHourly ? ` ${hour} UTC` : ''}`;
    return { value, label, tick: isHourly ? hour : day };
  });
  const label = `${title} per ${isHourly ? 'hour' : 'day'}`;
  return (
    <Card title={`${label} in ${currency}`}>
      <BarChart label={label} points={points} colour={costs ? 1 : 2}
        format={(value) => formatMoney(value, currency)} />
    </Card>
  );
}

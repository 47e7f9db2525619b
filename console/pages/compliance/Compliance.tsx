import { useGet, withQuery } from '../../api';
import type { RouteProps } from '../../app/area';
import { setQuery, useLocation } from '../../app/router';
import { Meter, NamespaceSelect, scopeFlag } from '../../report';
import { Async, Button, Card, Column, Empty, formatNumber, Page, shellQuote } from '../../ui';
import { Stat, Table, Tag } from '../../ui';
import { Exceptions } from './Exceptions';
import { Violation, Violations } from './Violations';

const REFRESH_MS = 5000;
const LISTED_MAX = 200;
const GROUPS_MAX = 50;

type Counts = Record<'fail' | 'warn' | 'error' | 'skip', number>;
type Policy = Counts & { policy: string; binding: string; enforced: boolean; notScanned?: string };
type Owner = Counts & { owner: string };

interface Report {
  summary: Counts;
  policies: Policy[];
  owners: Owner[];
  violations: Violation[];
  omitted: number;
}

const open = ({ fail, warn, error }: Counts) => fail + warn + error;
const worstFirst = <T extends Counts>(rows: T[]) =>
  [...rows].sort((a, b) => open(b) - open(a)).slice(0, GROUPS_MAX);

function countColumns(summary: Counts): Column<Counts>[] {
  const bar = (counts: Counts) => (
    <Meter value={open(counts)} max={open(summary)} colour={counts.fail ? 'failed' : 'chart-3'} />
  );
  return [
    { header: 'Share', cell: bar, width: '24%' },
    { header: 'Violations', cell: (counts) => formatNumber(open(counts)), end: true },
  ];
}

const filterBy = (name: string, value: string) => (
  <button className="report-link" onClick={() => setQuery({ [name]: value })}>{value}</button>
);

function Mode({ enforced, notScanned }: Policy) {
  if (notScanned) return <span className="muted">Not scanned: {notScanned}</span>;
  return <Tag>{enforced ? 'Enforced' : 'Warns'}</Tag>;
}

function Breakdown({ report: { summary, policies, owners } }: { report: Report }) {
  const counts = countColumns(summary);
  const owner = (one: Owner) =>
    (one.owner ? filterBy('owner', one.owner) : <span className="muted">No owner</span>);
  return (
    <div className="columns">
      <Card flush title="By policy">
        <Table<Policy> label="By policy" rows={worstFirst(policies)} rowKey={(one) => one.binding}
          columns={[
            { header: 'Policy', cell: (one) => filterBy('policy', one.policy) },
            { header: 'Mode', cell: Mode }, ...counts,
          ]} />
      </Card>
      <Card flush title="By owner">
        <Table<Owner> label="By owner" rows={worstFirst(owners)} rowKey={(one) => one.owner}
          columns={[{ header: 'Owner', cell: owner }, ...counts]}
          empty={<Empty icon="check" title="No owner has a violation" />} />
      </Card>
    </div>
  );
}

function Summary({ counts }: { counts: Counts }) {
  return (
    <div className="grid">
      <Stat label="Failures" value={counts.fail} state={counts.fail ? 'failed' : 'ready'}
        hint="Violate an enforced policy" />
      <Stat label="Warnings" value={counts.warn} state={counts.warn ? 'warning' : 'ready'}
        hint="Violate a policy that only warns" />
      <Stat label="Errors" value={counts.error} state={counts.error ? 'failed' : 'ready'}
        hint="Could not be evaluated" />
      <Stat label="Exempt" value={counts.skip} hint="Covered by an exception" />
    </div>
  );
}

function Scan({ query }: { query: Record<string, string> }) {
  const path = withQuery('/tutti/v1/compliance', { ...query, limit: LISTED_MAX });
  const result = useGet<Report>(path, { refreshMs: REFRESH_MS });
  return (
    <Async of={result} what="the compliance report">
      {(report) => (!report.policies.length ? (
        <Empty icon="shield" title="No policies">
          To install the baseline policies, run <code>tuttictl compliance warn</code>.
        </Empty>
      ) : (
        <>
          <Summary counts={report.summary} />
          <Breakdown report={report} />
          <Violations violations={report.violations} omitted={report.omitted} />
        </>
      ))}
    </Async>
  );
}

export default function Compliance({ params }: RouteProps) {
  const { query } = useLocation();
  const namespace = query.get('namespace') ?? '';
  const filters = [...query].filter(([name]) => name === 'policy' || name === 'owner');
  const to = (path: string) => withQuery(path, { namespace });
  const tabs = [
    { id: '', label: 'Violations', to: to('/compliance') },
    { id: 'exceptions', label: 'Exceptions', to: to('/compliance/exceptions') },
  ];
  const page = {
    title: 'Compliance', tabs,
    summary: 'Every stored object and external resource, checked against the policies.',
  };
  if (params.tab === 'exceptions') {
    return (
      <Page {...page} tab="exceptions" command="tuttictl get policyexceptions"><Exceptions /></Page>
    );
  }
  const flags = filters.map(([name, value]) => ` --${name} ${shellQuote(value)}`).join('');
  const chips = filters.map(([name, value]) => (
    <Button key={name} icon="close" aria-label={`Remove the filter ${name}: ${value}`}
      onClick={() => setQuery({ [name]: '' })}>{name}: {value}</Button>
  ));
  return (
    <Page {...page} tab=""
      actions={<>{chips}<NamespaceSelect needs={['list', 'reports.openreports.io']} /></>}
      command={`tuttictl compliance ${scopeFlag(namespace)}${flags}`}>
      <Scan query={{ namespace, ...Object.fromEntries(filters) }} />
    </Page>
  );
}

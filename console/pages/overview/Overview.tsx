// Combines the server's summary, diagnosis and drift for all namespaces or for one.
import { useGet, useLive, withQuery } from '../../api';
import { useQuery } from '../../app/router';
import { Async, Page, plural, shellQuote } from '../../ui';
import { Attention, attentionOf } from './Attention';
import { ControlPlane, Kinds } from './Health';
import { Indicators } from './Indicators';
import { Kpis } from './Kpis';
import type { Diagnosis, Drift, Summary } from './types';
import './overview.css';

const DOCTOR_REFRESH_MS = 10000;
const STATE_LABELS: Record<string, string> = {
  ready: 'Healthy', waiting: 'Waiting for you', warning: 'Warnings', failed: 'Failures',
};

function Namespaces({ all }: { all: string[] }) {
  const [namespace, setNamespace] = useQuery('namespace');
  const names = namespace && !all.includes(namespace) ? [namespace, ...all] : all;
  return (
    <select aria-label="Namespace" value={namespace} onChange={(e) => setNamespace(e.target.value)}>
      <option value="">All my namespaces</option>
      {names.map((name) => <option key={name}>{name}</option>)}
    </select>
  );
}

function isPartial(summary: Summary): boolean {
  return summary.kinds.some((one) => one.partial);
}

function sentenceOf(count: number, summary: Summary, namespace: string): string {
  const { namespaces } = summary;
  const only = namespace || (namespaces.length === 1 && namespaces[0]);
  if (!only && namespaces.length === 0) {
    return 'You have no access to any namespace. Ask an administrator for a role.';
  }
  const scope = only ? `the namespace ${only}` : plural(namespaces.length, 'namespace');
  const subject = count === 0 ? 'Nothing needs' : plural(count, 'item needs', 'items need');
  const gap = isPartial(summary) ? ' Some objects were not checked: select a namespace.' : '';
  return `${subject} attention in ${scope}.${gap}`;
}

export default function Overview() {
  const [namespace] = useQuery('namespace');
  const result = useLive<Summary>(withQuery('/tutti/v1/summary', { namespace }));
  const summary = result.data;
  const doctor = useGet<Diagnosis>(namespace ? null : '/tutti/v1/doctor',
    { refreshMs: DOCTOR_REFRESH_MS });
  const scope = namespace || (summary?.namespaces.length === 1 ? summary.namespaces[0] : '');
  const { data: drift } = useLive<Drift>(
    summary?.drifted ? withQuery('/tutti/v1/drift', { namespace: scope }) : null);
  const diagnosis = doctor.error ? undefined : doctor.data;
  const hasControlPlane = !!diagnosis || (!!doctor.error && doctor.error.code !== 403);
  const attention = summary && attentionOf({ summary, diagnosis, drift });
  const isUnknown = summary && (isPartial(summary) || summary.namespaces.length === 0);
  const state = isUnknown && attention?.state === 'ready' ? undefined : attention?.state;
  const where = scope ? `-n ${shellQuote(scope)}` : '-A';
  return (
    <Page title="Overview" state={state} stateLabel={state && STATE_LABELS[state]}
      summary={attention && sentenceOf(attention.count, summary, namespace)}
      actions={summary && <Namespaces all={summary.namespaces} />}
      command={hasControlPlane ? 'tuttictl doctor' : `tuttictl get stacks,deployments ${where}`}>
      {!summary && diagnosis && <ControlPlane diagnosis={diagnosis} />}
      <Async of={result} what="the overview">
        {(data) => <>
          <Indicators summary={data} namespace={scope} />
          <div className="overview-columns">
            <Attention summary={data} diagnosis={diagnosis} drift={drift} />
            <div className="stack">
              <Kinds kinds={data.kinds} namespace={scope} />
              {hasControlPlane && <ControlPlane diagnosis={diagnosis} error={doctor.error} />}
            </div>
          </div>
          {data.namespaces.length > 0 && <Kpis namespace={scope} />}
        </>}
      </Async>
    </Page>
  );
}

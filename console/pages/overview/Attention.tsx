// Lists what needs attention, worst first. Each entry has a cause and an action.
import type { ReactNode } from 'react';
import { objectUrl, State } from '../../api';
import { Ago, Card, Empty, LinkButton, plural, StateIcon, STATES, Tag } from '../../ui';
import { ObjectLink, refOfId, useWhy, ViewId } from '../../why/Why';
import type { Diagnosis, Drift, Problem, Summary } from './types';

/** The number of entries whose root cause is watched. The others show their own message. */
const EXPLAINED_MAX = 8;
const DRIFT_MAX = 10;

interface EntryProps {
  state: State;
  title: ReactNode;
  since?: string;
  action?: ReactNode;
  children: ReactNode;
}

function Entry({ state, title, since, action, children }: EntryProps) {
  return (
    <li className="overview-entry">
      <StateIcon state={state} />
      <div className="grow">
        <div className="row wrap overview-title">
          {title}{since && <span className="muted small"><Ago time={since} /></span>}
        </div>
        <div className="muted overview-cause">{children}</div>
      </div>
      {action}
    </li>
  );
}

function capitalize(text: string): string {
  return text.replace(/^(has|is|was) /, (verb) => verb[0].toUpperCase() + verb.slice(1));
}

function Name({ id }: { id: ViewId }) {
  return <><strong>{id.kind} {id.name}</strong>{id.namespace && <Tag>{id.namespace}</Tag>}</>;
}

function Open({ id, tab, verb }: { id: ViewId; tab?: string; verb: string }) {
  const to = objectUrl(refOfId(id), tab);
  return <LinkButton size="small" to={to} aria-label={`${verb} ${id.kind} ${id.name}`}>
    {verb}
  </LinkButton>;
}

function ProblemEntry({ problem, isExplained }: { problem: Problem; isExplained: boolean }) {
  const { data: why } = useWhy(isExplained ? refOfId(problem) : null);
  const chain = why?.blocked ? why.chain : [];
  const cause = chain[chain.length - 1];
  const tab = problem.apiVersion.startsWith('infra.tutti.dev/') && problem.kind === 'Stack'
    ? 'graph' : undefined;
  return (
    <Entry state={problem.state} title={<Name id={problem} />} since={problem.since}
      action={<Open id={problem} tab={tab} verb="Inspect" />}>
      {chain.length > 1 && (
        <><ObjectLink id={cause} />{cause.more > 0 && ` and ${cause.more} more`}: </>
      )}
      {chain.length > 1 ? cause.message : capitalize(cause?.message ?? problem.message)}
    </Entry>
  );
}

export interface Sources {
  summary: Summary;
  diagnosis?: Diagnosis;
  drift?: Drift;
}

function entriesOf({ summary, diagnosis, drift }: Sources): [State, ReactNode][] {
  const { mine } = summary.approvals;
  const findings = (diagnosis?.findings ?? []).map(({ state, message, next }, at) => [
    state,
    <Entry key={`finding ${at}`} state={state} title={<><Tag>Cluster</Tag><b>{message}</b></>}>
      Next: {next}
    </Entry>,
  ]);
  const problems = summary.attention.map((one, at) => [
    one.state,
    <ProblemEntry key={`${one.resource}/${one.namespace}/${one.name}`} problem={one}
      isExplained={at < EXPLAINED_MAX} />,
  ]);
  const drifted = (drift?.outside ?? []).slice(0, DRIFT_MAX).map((one, at) => [
    'warning',
    <Entry key={`drift ${at}`} state="warning" title={<Name id={one} />} since={one.since}
      action={<Open id={one} verb="Inspect" />}>
      Changed outside of tutti: {one.differences?.map(({ field }) => field).join(', ')}
    </Entry>,
  ]);
  const approvals = mine === 0 ? [] : [[
    'waiting',
    <Entry key="approvals" state="waiting" title={<b>{plural(mine, 'approval')}</b>}
      action={<LinkButton size="small" to="/approvals">Review</LinkButton>}>
      {mine === 1 ? 'A workflow is' : 'Workflows are'} waiting for your decision.
    </Entry>,
  ]];
  const all = [...findings, ...problems, ...drifted, ...approvals] as [State, ReactNode][];
  return all.sort(([a], [b]) => STATES.indexOf(a) - STATES.indexOf(b));
}

/** Returns the worst state and the number of entries, including those that are not shown. */
export function attentionOf(sources: Sources): { state: State; count: number } {
  const { summary, drift } = sources;
  const entries = entriesOf(sources);
  const omitted = summary.attentionTotal - summary.attention.length +
    Math.max(0, (drift?.outside.length ?? 0) - DRIFT_MAX);
  return { state: entries[0]?.[0] ?? 'ready', count: entries.length + omitted };
}

export function Attention(sources: Sources) {
  const entries = entriesOf(sources).map(([, entry]) => entry);
  const omitted = attentionOf(sources).count - entries.length;
  return (
    <Card flush title="Needs attention">
      {entries.length > 0 ? <ul className="overview-list">{entries}</ul> : (
        <Empty icon="check" title="Nothing needs attention">
          Failures, drift and approvals appear here as soon as they occur.
        </Empty>
      )}
      {omitted > 0 && (
        <p className="overview-more muted">{omitted} more. Select a namespace to see them.</p>
      )}
    </Card>
  );
}

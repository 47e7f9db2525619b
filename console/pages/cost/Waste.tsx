// The findings of IdlePolicies, each with the action that resolves it.
import { useState } from 'react';
import { ApiObject, findKind, Kind, objectPath, refOf, request } from '../../api';
import { useKinds, useTable } from '../../api';
import { Link, objectUrl } from '../../app/router';
import { openEdit } from '../../edit';
import { editable } from '../../edit/merge';
import { formatMoney, here, ProposeDialog } from '../../report';
import { applyOverride, groupOf } from '../../report/override';
import { ActionButton, Ago, Async, Card, Column, Command, ConfirmDialog, Empty } from '../../ui';
import { LinkButton, shellQuote, State, StateLabel, Table, toast } from '../../ui';

const POLICIES = { group: 'cost.tutti.dev', version: 'v1', plural: 'idlepolicies' };
const APPROVALS = { group: 'workflow.tutti.dev', version: 'v1', plural: 'approvals' };
const STEPS: Record<string, [State, string?]> = {
  Reported: ['warning'], Stopped: ['waiting'], AwaitingApproval: ['waiting', 'Awaiting approval'],
  Deleting: ['progressing'], Kept: ['ready'],
};

interface Finding {
  kind: string;
  name: string;
  uid: string;
  type: string;
  reason: string;
  step: string;
  since: string;
  owner?: string;
  monthlyCost?: string;
  approval?: string;
  message?: string;
  /** Added by the page: the IdlePolicy, its namespace, and the kind unless it is one of AWS. */
  policy: ApiObject;
  namespace: string;
  served?: Kind;
}

function Stop({ kind, name, namespace, served }: Finding) {
  const [isOpen, setOpen] = useState(false);
  const spec = { max: 0, reason: 'stopped manually because it is idle' };
  const stop = () => applyOverride([served!], { namespace, target: { kind, name }, spec })
    .then(() => toast(`Stopped ${name}`));
  const words = `${shellQuote(`${kind.toLowerCase()}/${name}`)} -n ${shellQuote(namespace)}`;
  return (
    <>
      <ActionButton size="small" needs={['patch', 'scalingbounds.cost.tutti.dev', namespace]}
        onClick={() => setOpen(true)}>Stop</ActionButton>
      {isOpen && (
        <ConfirmDialog title={`Stop ${name}?`} confirm="Stop" onConfirm={stop}
          onClose={() => setOpen(false)}>
          <p>The {kind} keeps its spec and its data. To start it again, run:</p>
          <Command>{`tuttictl sleep ${words} --clear`}</Command>
        </ConfirmDialog>
      )}
    </>
  );
}

function Keep({ name, namespace, served }: Finding) {
  const keep = async () => {
    const object = await request('GET', objectPath(refOf(served!, namespace, name)));
    const next = editable(object);
    next.metadata.labels = { ...next.metadata.labels, 'cost.tutti.dev/keep': 'true' };
    openEdit(object, next, { next: here() });
  };
  const resource = [served!.plural, served!.group].filter(Boolean).join('.');
  return (
    <ActionButton size="small" needs={['update', resource, namespace]} onClick={keep}>
      Keep
    </ActionButton>
  );
}

/** Offers to let the policy stop a resource, or request the approval of its deletion. */
function Escalate({ policy, namespace, type, kind, message }: Finding) {
  // A policy only reports RDS instances, and a message states what blocks the next step.
  if (kind === 'RDSInstance' || message) return null;
  const mustStopFirst = type === 'Idle' || kind === 'EC2Instance';
  const [field, after, label] = mustStopFirst && !policy.spec.stopAfter
    ? ['stopAfter', '72h', 'Stop after 3 days'] : ['deleteAfter', '720h', 'Delete after 30 days'];
  if (policy.spec[field]) return null;
  const next = { ...editable(policy), spec: { ...policy.spec, [field]: after } };
  return (
    <ActionButton size="small" needs={['update', 'idlepolicies.cost.tutti.dev', namespace]}
      onClick={() => openEdit(policy, next, { next: here() })}>{label}</ActionButton>
  );
}

function Fix(one: Finding) {
  const { step, type, served, namespace, approval } = one;
  const mayStop = served && type === 'Idle' && step === 'Reported';
  return (
    <div className="row cost-fix">
      {step === 'AwaitingApproval' && approval && (
        <LinkButton size="small" to={objectUrl({ ...APPROVALS, namespace, name: approval })}>
          Review the deletion
        </LinkButton>
      )}
      {mayStop ? <Stop {...one} /> : /^(Reported|Stopped)$/.test(step) && <Escalate {...one} />}
      {served && step !== 'Deleting' && <Keep {...one} />}
    </div>
  );
}

function Resource({ kind, name, namespace, served }: Finding) {
  return (
    <>
      {served ? <Link to={objectUrl({ ...served, namespace, name })}>{name}</Link> : name}
      <div className="muted small">{kind} in {namespace}</div>
    </>
  );
}

function Step({ step, since }: Finding) {
  const [state, label = step] = STEPS[step] ?? ['waiting'];
  return (
    <>
      <StateLabel state={state}>{label}</StateLabel>
      <div className="muted small"><Ago time={since} /></div>
    </>
  );
}

const COLUMNS: Column<Finding>[] = [
  { header: 'Resource', cell: Resource },
  {
    header: 'Finding',
    cell: (one) => <>{one.type}<div className="muted small">{one.message ?? one.reason}</div></>,
  },
  { header: 'Owner', cell: (one) => one.owner },
  { header: 'Step', cell: Step },
  {
    header: 'Monthly cost', end: true,
    cell: ({ monthlyCost, policy }) =>
      (monthlyCost ? formatMoney(monthlyCost, policy.status.currency) : 'unpriced'),
  },
  { header: '', cell: Fix, end: true },
];

function NewPolicy({ namespace }: { namespace: string }) {
  const inputs = [
    { name: 'namespace', label: 'Namespace', initial: namespace },
    { name: 'name', label: 'Name of the IdlePolicy', initial: 'cleanup' },
  ];
  const build = (metadata: any) =>
    ({ apiVersion: 'cost.tutti.dev/v1', kind: 'IdlePolicy', metadata, spec: { selector: {} } });
  return (
    <ProposeDialog label="Examine a namespace" title="Examine a namespace" inputs={inputs}
      build={build} needs={['create', 'idlepolicies.cost.tutti.dev', namespace]}>
      The policy only reports unused resources. It stops and deletes nothing.
    </ProposeDialog>
  );
}

export function Waste({ namespace }: { namespace: string }) {
  const table = useTable(`${objectPath({ ...POLICIES, namespace })}?includeObject=Object`);
  const kinds = useKinds().data;
  const findingsOf = (policy: ApiObject): Finding[] =>
    (policy.status?.findings ?? []).map((one: Finding) => ({
      ...one, policy, namespace: policy.metadata.namespace,
      served: findKind(kinds, { group: groupOf(one.kind), kind: one.kind }),
    }));
  return (
    <Card flush title="Idle and orphaned resources" actions={<NewPolicy namespace={namespace} />}>
      <Async of={table} what="the unused resources">
        {({ rows }) => (
          <Table label="Waste" columns={COLUMNS}
            rows={rows.flatMap((row) => findingsOf(row.object))}
            rowKey={(one) => `${one.policy.metadata.uid} ${one.uid}`} empty={(
              <Empty icon="search" title={rows.length ? 'No waste found' : 'Nothing is examined'}>
                An IdlePolicy reports workloads and machines that have been idle for a week, and
                volumes that nothing uses.
              </Empty>
            )} />
        )}
      </Async>
    </Card>
  );
}

import { useEffect, useState } from 'react';
import { ApiObject, objectPath, useTable } from '../../api';
import { Link, objectUrl } from '../../app/router';
import { openEdit } from '../../edit';
import { editable } from '../../edit/merge';
import { here, ProposeDialog } from '../../report';
import { ActionButton, Ago, Async, Card, Column, Empty, StateLabel, Table } from '../../ui';
import type { Violation } from './Violations';

const EXCEPTIONS = { group: 'policy.tutti.dev', version: 'v1', plural: 'policyexceptions' };
const RESOURCE = 'policyexceptions.policy.tutti.dev';
const DAY_MS = 86400e3;

const dateIn = (days: number) => new Date(Date.now() + days * DAY_MS).toISOString().slice(0, 10);

/** Offers to exempt exactly the object of a violation from its policy. */
export function AddException({ object: { kind, namespace, name, uid }, policy }: Violation) {
  const inputs = [
    { name: 'reason', label: 'Reason' },
    {
      name: 'date', label: 'Expires on', type: 'date' as const, initial: dateIn(30),
      hint: 'At most 90 days from now.',
    },
  ];
  const build = ({ reason, date }: Record<string, string>) => ({
    apiVersion: 'policy.tutti.dev/v1', kind: 'PolicyException',
    metadata: { name: `${policy}-${uid.slice(-8)}` },
    spec: {
      policies: [policy], reason, expiresAt: `${date}T00:00:00Z`,
      selector: { namespaces: namespace ? [namespace] : undefined, kinds: [kind], names: [name] },
    },
  });
  return (
    <ProposeDialog label="Add exception" title={`Exempt ${name} from ${policy}`} size="small"
      inputs={inputs} build={build} needs={['create', RESOURCE, '']} />
  );
}

function Expiry({ spec: { expiresAt } }: ApiObject) {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 10000);
    return () => clearInterval(timer);
  }, []);
  const leftMs = Date.parse(expiresAt) - now;
  return (
    <StateLabel state={leftMs <= 0 ? 'waiting' : leftMs < 7 * DAY_MS ? 'warning' : 'ready'}>
      <span>{leftMs <= 0 ? 'Expired' : 'Expires'} <Ago time={expiresAt} /></span>
    </StateLabel>
  );
}

function Selected({ spec: { selector } }: ApiObject) {
  const { kinds = ['Any kind'], names = [], namespaces, matchLabels = {} } = selector;
  const labels = Object.entries(matchLabels).map((pair) => pair.join('='));
  return [kinds, names, labels, namespaces ? ['in ' + namespaces.join(', ')] : []]
    .map((words) => words.join(', ')).join(' ');
}

function Extend(object: ApiObject) {
  const expiresAt = `${dateIn(30)}T00:00:00Z`;
  const next = { ...editable(object), spec: { ...object.spec, expiresAt } };
  return expiresAt > object.spec.expiresAt && (
    <ActionButton size="small" needs={['update', RESOURCE, '']}
      onClick={() => openEdit(object, next, { next: here() })}>Renew for 30 days</ActionButton>
  );
}

const COLUMNS: Column<ApiObject>[] = [
  {
    header: 'Name',
    cell: ({ metadata: { name } }) => <Link to={objectUrl({ ...EXCEPTIONS, name })}>{name}</Link>,
  },
  { header: 'Expiry', cell: (one) => <Expiry {...one} /> },
  { header: 'Policies', cell: ({ spec }) => spec.policies.join(', ') },
  { header: 'Objects', cell: Selected },
  { header: 'Reason', cell: ({ spec }) => spec.reason },
  { header: '', cell: Extend, end: true },
];

export function Exceptions() {
  const table = useTable(`${objectPath(EXCEPTIONS)}?includeObject=Object`);
  const empty = (
    <Empty icon="shield" title="No exceptions">
      An exception exempts an object from a policy until it expires. Add one beside a violation.
    </Empty>
  );
  return (
    <Card flush>
      <Async of={table} what="the exceptions">
        {({ rows }) => (
          <Table label="Exceptions" columns={COLUMNS} rowKey={(one) => one.metadata.name}
            empty={empty} rows={rows.map((row) => row.object)
              .sort((a, b) => a.spec.expiresAt.localeCompare(b.spec.expiresAt))} />
        )}
      </Async>
    </Card>
  );
}

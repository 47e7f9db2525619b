import { findKind, useKinds } from '../../api';
import { Link, objectUrl } from '../../app/router';
import { Card, Column, Empty, formatNumber, State, StateLabel, Table, Tag } from '../../ui';
import { AddException } from './Exceptions';

export interface Violation {
  object: { apiVersion: string; kind: string; namespace?: string; name: string; uid: string };
  policy: string;
  result: 'fail' | 'warn' | 'error' | 'skip';
  message: string;
  state: 'Desired' | 'Observed';
  severity?: string;
  owner?: string;
}

const RESULTS: Record<Violation['result'], [State, string]> = {
  fail: ['failed', 'Failure'], error: ['failed', 'Error'], warn: ['warning', 'Warning'],
  skip: ['waiting', 'Exempt'],
};

function Subject({ object }: Violation) {
  const { apiVersion, kind, namespace, name } = object;
  const found = findKind(useKinds().data, { apiVersion, kind });
  return (
    <>
      {found ? <Link to={objectUrl({ ...found, namespace, name })}>{name}</Link> : name}
      <div className="muted small">{kind}{namespace && ` in ${namespace}`}</div>
    </>
  );
}

function Problem({ message, policy, severity, state }: Violation) {
  return (
    <>
      {message} {state === 'Observed' && <Tag state="warning">only the external resource</Tag>}
      <div className="muted small">{policy}{severity && ` · ${severity} severity`}</div>
    </>
  );
}

const COLUMNS: Column<Violation>[] = [
  {
    header: 'Result',
    cell: ({ result }) => <StateLabel state={RESULTS[result][0]}>{RESULTS[result][1]}</StateLabel>,
  },
  { header: 'Object', cell: (one) => <Subject {...one} /> },
  { header: 'Violation', cell: Problem },
  { header: 'Owner', cell: (one) => one.owner },
  { header: '', cell: (one) => one.result !== 'skip' && <AddException {...one} />, end: true },
];

export function Violations({ violations, omitted }: { violations: Violation[]; omitted: number }) {
  const order = Object.keys(RESULTS);
  const rows = [...violations].sort((a, b) => order.indexOf(a.result) - order.indexOf(b.result));
  const more = omitted > 0 && (
    <span className="muted">
      {formatNumber(omitted)} more are not listed. Select a policy, an owner or a namespace.
    </span>
  );
  return (
    <Card flush title="Violations" actions={more}>
      <Table label="Violations" columns={COLUMNS} rows={rows}
        rowKey={({ object, policy, state, message }) => [object.uid, policy, state, message].join()}
        empty={<Empty icon="check" title="No violations">Every scanned object complies.</Empty>} />
    </Card>
  );
}

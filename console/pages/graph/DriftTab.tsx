// What differs from a Stack's spec: objects in the cluster, and the external resources behind them.
import { useLive, withQuery } from '../../api';
import type { ObjectProps } from '../../app/area';
import { Ago, Async, Card, Column, Empty, Notice, Table } from '../../ui';
import { ObjectLink, ViewId } from '../../why/Why';
import { useGraph } from './document';

interface Drifted extends ViewId {
  since?: string;
  differences?: { field: string; desired?: string; actual?: string }[] | null;
  message?: string;
}

interface DriftDocument {
  outside: Drifted[];
  unreadable: string[];
  incomplete?: string;
}

const POLICIES: Record<string, string> = {
  Repair: 'The drift policy is Repair, so the Stack reverts changes to its objects.',
  Report: 'The drift policy is Report, so changes to its objects are kept and listed here.',
  Ignore: 'The drift policy is Ignore, so changes to its objects are kept and not listed here.',
};

function describe({ differences, message }: Drifted) {
  return message ?? differences?.map(({ field, desired, actual }) => (
    <div key={field}>
      <code>{field}</code> is <b>{actual ?? 'missing'}</b> instead of <b>{desired ?? 'unset'}</b>
    </div>
  ));
}

const COLUMNS: Column<Drifted>[] = [
  { header: 'Object', cell: (one) => <ObjectLink id={one} /> },
  { header: 'Difference', cell: describe },
  { header: 'Since', cell: (one) => <Ago time={one.since} />, width: 110 },
];

export default function DriftTab({ objectRef, object }: ObjectProps) {
  const { name: stack, namespace } = object.metadata;
  const external = useLive<DriftDocument>(withQuery('/tutti/v1/drift', { namespace, stack }));
  const graph = useGraph(objectRef);
  const policy = POLICIES[object.spec?.driftPolicy];
  const render = (inside: Drifted[], { outside, unreadable, incomplete }: DriftDocument) => (
    <>
      {incomplete && <Notice state="warning" title="Incomplete">{incomplete}</Notice>}
      <Card flush>
        <Table label="Drift" columns={COLUMNS} rows={[...inside, ...outside]}
          rowKey={(_, index) => String(index)}
          empty={<Empty icon="check" title="No drift is reported">{policy}</Empty>} />
      </Card>
      {inside.length > 0 && <p className="muted">{policy}</p>}
      {unreadable.length > 0 && (
        <p className="muted">You do not have permission to check {unreadable.join(', ')}.</p>
      )}
    </>
  );
  return (
    <Async of={graph} what="the drift">
      {({ nodes }) => {
        const inside = nodes.filter((node) => node.stack?.step === 'Drifted')
          .map((node) => ({ ...node, since: node.stack!.since }));
        return <Async of={external} what="the drift">{(found) => render(inside, found)}</Async>;
      }}
    </Async>
  );
}

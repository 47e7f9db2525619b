// Lists the kept revisions of an object, compares two of them, and plans a rollback.
import {ApiObject, objectPath, useTable, withQuery} from '../../api';
import type {ObjectProps} from '../../app/area';
import {useQuery} from '../../app/router';
import {Diff, openEdit, toYaml} from '../../edit';
import {isEqual} from '../../edit/merge';
import {Ago, Async, Button, Card, Empty, Table, Tag} from '../../ui';
import {useForbidden} from './names';
import type {RevisionSource} from './revisions';

type Props = ObjectProps & {source: RevisionSource};

function Comparison({objectRef, object, source, items}: Props & {items: ApiObject[]}) {
  const current = source.current(object);
  const revisions = items.map((item) => ({
    id: String(source.number(item)), content: source.content(item), item, ...item.metadata,
  }));
  const previous = revisions.find(({content}) => !isEqual(content, current)) ?? revisions[0];
  const [id, select] = useQuery('revision');
  const [otherId, compareWith] = useQuery('compare');
  const selected = revisions.find((one) => one.id === id) ?? previous;
  const other = revisions.find((one) => one.id === otherId);
  const reason = useForbidden('update', objectRef) ||
    (isEqual(selected.content, current) && 'The object already matches this revision');
  const rollBack = () => openEdit(object,
    source.restore?.(object, selected.item) ??
      {...object, spec: {...object.spec, ...selected.content}},
    {title: `Roll back ${object.kind} ${objectRef.name} to revision ${selected.id}`});
  return (
    <div className="object-revisions">
      <Card flush title="Revisions">
        <Table label="Revisions" rows={revisions} rowKey={(row) => row.id} selected={selected.id}
          onSelect={(row) => select(row.id)} columns={[
            {header: 'Revision', cell: (row) =>
              <>{row.id} {isEqual(row.content, current) && <Tag state="ready">Current</Tag>}</>},
            {header: 'Created', end: true, cell: (row) => <Ago time={row.creationTimestamp} />},
          ]} />
      </Card>
      <Card flush title={`Revision ${selected.id}`} actions={<>
        <select aria-label="Compare with" value={other?.id ?? ''}
          onChange={(event) => compareWith(event.target.value)}>
          <option value="">Compared with the current spec</option>
          {revisions.map(({id}) =>
            <option key={id} value={id}>Compared with revision {id}</option>)}
        </select>
        <Button icon="history" disabledReason={reason} onClick={rollBack}>Plan rollback</Button>
      </>}>
        <div className="object-diff" tabIndex={0}>
          <Diff label={`Revision ${selected.id}`} before={toYaml(other?.content ?? current)}
            after={toYaml(selected.content)} />
        </div>
      </Card>
    </div>
  );
}

export function Revisions(props: Props) {
  const {objectRef: {namespace}, object, source} = props;
  const labels = Object.entries(object.spec?.selector?.matchLabels ?? {});
  const table = useTable(withQuery(objectPath({...source.collection, namespace}),
    {includeObject: 'Object', labelSelector: labels.map((pair) => pair.join('=')).join()}));
  const items = table.data?.rows.map((row) => row.object)
    .filter((item) => item.metadata.ownerReferences?.some(({uid}) => uid === object.metadata.uid))
    .filter((item) => source.number(item) > 0)
    .sort((a, b) => source.number(b) - source.number(a));
  return items?.length ? <Comparison {...props} items={items} /> : (
    <Card title="Revisions">
      <Async of={table} what="the revisions">{() => (
        <Empty icon="history" title="No revisions yet">
          A revision is kept when a Stack becomes ready, a workload rolls out, or a workflow is
          published.
        </Empty>
      )}</Async>
    </Card>
  );
}

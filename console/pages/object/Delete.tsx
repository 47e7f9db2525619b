// Deletes an object after naming what goes with it.
import {useEffect, useState} from 'react';
import {ApiObject, objectPath, request} from '../../api';
import type {ObjectProps} from '../../app/area';
import {listUrl, navigate} from '../../app/router';
import {isEqual} from '../../edit/merge';
import {Async, Button, Command, ConfirmDialog, Field, Notice, plural, Table, Tag} from '../../ui';
import {toast} from '../../ui';
import type {Change, Plan} from '../plan/plan';
import {commandFor, useForbidden} from './names';
import {ownedBy, useGraph} from './Related';

const ROWS_MAX = 200;
/** What the deletion of a kind removes without owner references. */
const CONTENTS: Record<string, string> = {
  Namespace: 'Every object in this namespace is deleted too, including Stacks and volume claims.',
  CustomResourceDefinition: 'Every object of this kind is deleted too, in all namespaces.',
};

type Affected = Pick<Change, 'action' | 'kind' | 'name' | 'why'>;

async function planDeletion({apiVersion, kind, metadata: {name, namespace}}: ApiObject) {
  const body = {destroy: true, objects: [{apiVersion, kind, metadata: {name, namespace}}]};
  const {changes} = await request<Plan>('POST', '/tutti/v1/plan', {body});
  return changes.map(({action, kind, name, why}): Affected => ({action, kind, name, why}));
}

function AffectedList({rows}: {rows: Affected[]}) {
  return <>
    <p>This also affects {plural(rows.length, 'object')}:</p>
    <div className="card object-affected">
      <Table label="Affected objects" rows={rows.slice(0, ROWS_MAX)} rowKey={(_, at) => `${at}`}
        columns={[
          {header: 'Name', cell: (row) => row.name},
          {header: 'Kind', cell: (row) => row.kind},
          {header: 'Outcome', end: true, cell: (row) =>
            row.action === 'release' ? <Tag>Retained</Tag> : <Tag state="failed">Deleted</Tag>},
        ]} />
    </div>
    {rows.length > ROWS_MAX && <p className="muted">The list shows the first {ROWS_MAX}.</p>}
  </>;
}

function DeleteDialog({objectRef, object, onClose}: ObjectProps & {onClose: () => void}) {
  const {kind, metadata: {name, uid}} = object;
  const [plan, setPlan] = useState<{data?: Affected[]; error?: Error}>({});
  const [typed, setTyped] = useState('');
  const graph = useGraph(objectRef);
  useEffect(() => {
    planDeletion(object).then((data) => setPlan({data}), (error) => setPlan({error}));
  }, []);
  const refusal = plan.data?.find((change) => change.action === 'refuse');
  const owned = ownedBy(graph.data).map((node): Affected => ({...node, action: 'delete'}));
  const others = [...plan.data?.slice(1) ?? [], ...owned];
  const needsName = kind in CONTENTS || (plan.data?.length ?? 0) > 1;
  const remove = async () => {
    const data = await planDeletion(object);
    setPlan({data});
    if (!isEqual(data, plan.data)) throw new Error('The list has changed. Review it again.');
    const body = {apiVersion: 'v1', kind: 'DeleteOptions', propagationPolicy: 'Background',
      preconditions: {uid}};
    await request('DELETE', objectPath(objectRef), {body});
    toast(`Deleting ${kind} ${name}`);
    navigate(listUrl(objectRef));
  };
  const reason = !plan.data || graph.isLoading ? 'The affected objects are not known yet'
    : refusal ? 'The deletion would be rejected' : needsName && typed !== name && 'Type the name';
  return (
    <ConfirmDialog danger title={`Delete ${kind} ${name}?`} confirm="Delete" onClose={onClose}
      disabledReason={reason} onConfirm={remove}>
      <Async of={plan} what="the affected objects">{() => refusal
        ? <Notice state="failed" title="It cannot be deleted">{refusal.why}</Notice>
        : <>
          {kind in CONTENTS && <Notice state="warning">{CONTENTS[kind]}</Notice>}
          {others.length > 0 && <AffectedList rows={others} />}
          <p>This cannot be undone. Everything that it owns is deleted with it.</p>
          {needsName && (
            <Field label={`Type ${name} to confirm`}>
              <input autoFocus value={typed} onChange={(event) => setTyped(event.target.value)} />
            </Field>
          )}
        </>}
      </Async>
      <Command>{commandFor('delete', objectRef)}</Command>
    </ConfirmDialog>
  );
}

export default function Delete(props: ObjectProps) {
  const [isOpen, setOpen] = useState(false);
  const reason = useForbidden('delete', props.objectRef) ||
    (!!props.object.metadata.deletionTimestamp && 'The object is being deleted');
  return <>
    <Button icon="trash" disabledReason={reason} onClick={() => setOpen(true)}>Delete</Button>
    {isOpen && <DeleteDialog {...props} onClose={() => setOpen(false)} />}
  </>;
}

// The actions of a Stack. A rollback and a change lead to the Plan page.
import { useState } from 'react';
import { ApiObject, objectPath, request, useGet } from '../../api';
import type { ObjectProps } from '../../app/area';
import { navigate, objectUrl } from '../../app/router';
import { isEqual, omit } from '../../edit/merge';
import { openEdit, restoreStack } from '../../edit/proposal';
import { ActionButton, Async, Command, ConfirmDialog, Field, formatTime } from '../../ui';
import { shellQuote, toast } from '../../ui';

const STACKS = 'stacks.infra.tutti.dev';

/** Ignores the fields that do not describe resources. */
function isSameSpec(a: ApiObject['spec'], b: ApiObject['spec']): boolean {
  return isEqual(omit(a, ['suspend', 'attempt']), omit(b, ['suspend', 'attempt']));
}

function RollbackDialog({ objectRef, object, onClose }: ObjectProps & { onClose: () => void }) {
  const { name, namespace } = object.metadata;
  const list = useGet<{ items: ApiObject[] }>(
    objectPath({ ...objectRef, plural: 'stackrevisions', name: undefined }),
  );
  const [choice, setChoice] = useState('');
  const revisions = (list.data?.items ?? [])
    .filter((one) => one.metadata.ownerReferences?.[0]?.uid === object.metadata.uid)
    .filter((one) => one.spec && !isSameSpec(one.spec, object.spec))
    .sort((a, b) => b.generation - a.generation);
  const revision = revisions.find((one) => String(one.generation) === choice) ?? revisions[0];
  const plan = () => openEdit(object, restoreStack(object, revision), {
    title: `Roll back ${name} to generation ${revision.generation}`,
  });
  return (
    <ConfirmDialog title={`Roll back ${name}`} confirm="Review the plan" onConfirm={plan}
      disabledReason={!revision && 'There is no revision to return to'} onClose={onClose}>
      <Async of={list} what="the revisions">
        {() => !revision ? <p>No other spec of this Stack has been ready.</p> : (
          <>
            <Field label="Revision" hint="Nothing changes until you apply the plan.">
              <select value={revision.generation} onChange={(e) => setChoice(e.target.value)}>
                {revisions.map(({ generation, metadata }) => (
                  <option key={generation} value={generation}>
                    Generation {generation}, ready on {formatTime(metadata.creationTimestamp!)}
                  </option>
                ))}
              </select>
            </Field>
            <Command>
              {`tuttictl rollback ${shellQuote(name)} -n ${shellQuote(namespace ?? '')} ` +
                `--to-revision ${revision.generation}`}
            </Command>
          </>
        )}
      </Async>
    </ConfirmDialog>
  );
}

export default function StackActions({ objectRef, object }: ObjectProps) {
  const [isRollingBack, setRollingBack] = useState(false);
  const { name, namespace } = object.metadata;
  const isSuspended = !!object.spec?.suspend;
  const suspend = async () => {
    await request('PATCH', objectPath(objectRef), { body: { spec: { suspend: true } } });
    toast(`Suspended ${name}`);
  };
  // Resuming applies whatever has changed in the meantime, so it has a plan.
  const resume = () => openEdit(object, { ...object, spec: omit(object.spec, ['suspend']) }, {
    title: `Resume ${name}`,
  });
  return (
    <>
      <ActionButton needs={['update', STACKS, namespace]} onClick={() => setRollingBack(true)}>
        Roll back
      </ActionButton>
      <ActionButton needs={[isSuspended ? 'update' : 'patch', STACKS, namespace]}
        onClick={isSuspended ? resume : suspend}>
        {isSuspended ? 'Resume' : 'Suspend'}
      </ActionButton>
      <ActionButton needs={['update', STACKS, namespace]} variant="primary"
        onClick={() => navigate(objectUrl({ ...objectRef, name }, 'yaml'))}>
        Plan a change
      </ActionButton>
      {isRollingBack && (
        <RollbackDialog {...{ objectRef, object }} onClose={() => setRollingBack(false)} />
      )}
    </>
  );
}

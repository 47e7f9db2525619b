// Wakes everything that a Schedule stops, with one manual override for each target.
import { useState } from 'react';
import { ApiObject, objectPath, request, useKinds, useTable } from '../../api';
import type { ObjectProps } from '../../app/area';
import { applyOverride, BOUNDS, overrideName, TargetRef } from '../../report/override';
import { ActionButton, Command, ConfirmDialog, Field, formatTime, Notice } from '../../ui';
import { plural, shellQuote, toast } from '../../ui';

const HOURS = [1, 2, 4, 8, 24];
const RESOURCE = 'scalingbounds.cost.tutti.dev';

/** Returns the targets of the Schedule, and the overrides that keep any of them running. */
function useTargets({ metadata: { namespace, uid }, status }: ApiObject) {
  const table = useTable(`${objectPath({ ...BOUNDS, namespace })}?includeObject=Object`);
  const bounds = table.data?.rows.map((row) => row.object) ?? [];
  const objects = bounds.filter(({ metadata, spec }) =>
    spec.source === 'Schedule' && metadata.ownerReferences?.[0]?.uid === uid);
  const instances = (status?.instances ?? []).map(({ kind, name, region, secretName }: any) =>
    (region ? { kind, name, region, secretName }
      : { kind, name, apiVersion: 'terraform.tutti.dev/v1' }));
  const targets: TargetRef[] = [
    ...objects.map(({ spec: { targetRef: { kind, name } } }) => ({ kind, name })), ...instances,
  ];
  const names = new Set(targets.map(overrideName));
  return { targets, woken: bounds.filter((one) => names.has(one.metadata.name) && one.spec.min) };
}

/** Names the targets that are awake regardless of the Schedule. */
export function Woken({ object }: { object: ApiObject }) {
  const { namespace } = object.metadata;
  const { woken } = useTargets(object);
  if (!woken.length) return null;
  const end = async () => {
    for (const { metadata } of woken) {
      await request('DELETE', objectPath({ ...BOUNDS, ...metadata }));
    }
  };
  const action = (
    <ActionButton size="small" needs={['delete', RESOURCE, namespace]} onClick={end}>
      Resume the schedule
    </ActionButton>
  );
  const describe = ({ spec: { targetRef, expires } }: ApiObject) =>
    `${targetRef.name} until ${expires ? formatTime(expires) : 'further notice'}`;
  return (
    <Notice title={`${plural(woken.length, 'target')} woken manually`} action={action}>
      {woken.slice(0, 3).map(describe).join('; ')}{woken.length > 3 && '; …'}
    </Notice>
  );
}

export default function Wake({ object }: ObjectProps) {
  const { namespace = '' } = object.metadata;
  const kinds = useKinds().data;
  const { targets } = useTargets(object);
  const [isOpen, setOpen] = useState(false);
  const [hours, setHours] = useState(2);
  const wake = async () => {
    const expires = new Date(Date.now() + hours * 3600e3).toISOString().replace(/\.\d+/, '');
    const spec = { min: 1, reason: 'woken manually', expires };
    for (const target of targets) {
      await applyOverride(kinds, { namespace, target, spec, schedule: object });
    }
    toast(`Woke ${plural(targets.length, 'target')} until ${formatTime(expires)}`);
  };
  const words = targets.map(({ kind, name }) => shellQuote(`${kind.toLowerCase()}/${name}`));
  return (
    <>
      <ActionButton icon="sun" needs={['patch', RESOURCE, namespace]} onClick={() => setOpen(true)}
        disabledReason={!targets.length && 'The Schedule has no targets'}>Wake now</ActionButton>
      {isOpen && (
        <ConfirmDialog title={`Wake ${plural(targets.length, 'target')}`} confirm="Wake"
          onConfirm={wake} onClose={() => setOpen(false)}>
          <Field label="Keep running for" hint="Afterwards, the Schedule applies again.">
            <select value={hours} onChange={(event) => setHours(Number(event.target.value))}>
              {HOURS.map((one) => <option key={one} value={one}>{plural(one, 'hour')}</option>)}
            </select>
          </Field>
          <Command>
            {`tuttictl wake ${words.join(' ')} -n ${shellQuote(namespace)} --until ${hours}h`}
          </Command>
        </ConfirmDialog>
      )}
    </>
  );
}

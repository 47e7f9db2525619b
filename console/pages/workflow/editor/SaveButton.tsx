// Hands the definition to the Plan page. A new workflow needs a name first.
import { useState } from 'react';
import { ApiObject, request } from '../../../api';
import { openEdit, openPlan } from '../../../edit';
import { ActionButton, Button, ConfirmDialog, Field } from '../../../ui';
import { GROUP, pathOf } from '../api';

interface Props {
  base?: ApiObject;
  namespace: string;
  text: string;
  draftKey: string;
  blocker: string | false;
}

export function SaveButton({ base, text, draftKey, blocker, ...props }: Props) {
  const [isNaming, setNaming] = useState(false);
  const [name, setName] = useState('');
  const [namespace, setNamespace] = useState(props.namespace);
  if (base) {
    const next = { ...base, spec: { ...base.spec, definition: text } };
    return (
      <ActionButton variant="primary" needs={['update', `statemachines.${GROUP}`, namespace]}
        disabledReason={blocker} onClick={() => openEdit(base, next, { draftKey })}>
        Review and save
      </ActionButton>
    );
  }
  const create = async () => {
    const metadata = { name, namespace };
    const spec = { definition: text };
    const body = { apiVersion: `${GROUP}/v1`, kind: 'StateMachine', metadata, spec };
    // The dry run reports a name that is taken, which the plan would turn into an update.
    await request('POST', `${pathOf('statemachines', namespace)}?dryRun=All`, { body });
    openPlan([body], { draftKey });
  };
  return (
    <>
      <Button variant="primary" disabledReason={blocker} onClick={() => setNaming(true)}>
        Review and save
      </Button>
      {isNaming && (
        <ConfirmDialog title="Name the workflow" confirm="Review the plan" onConfirm={create}
          onClose={() => setNaming(false)}>
          <Field label="Workflow name" hint="Lowercase letters, digits and hyphens.">
            <input required value={name} onChange={(event) => setName(event.target.value)} />
          </Field>
          <Field label="Namespace">
            <input required value={namespace} onChange={(e) => setNamespace(e.target.value)} />
          </Field>
        </ConfirmDialog>
      )}
    </>
  );
}

// Edits, publishes and starts a state machine.
import { useState } from 'react';
import { request } from '../../api';
import type { ObjectProps } from '../../app/area';
import { ActionButton, Command, ConfirmDialog, Field, LinkButton, toast } from '../../ui';
import { commandOf, editorUrl, GROUP, pathOf } from './api';
import { StartButton } from './StartButton';

export default function MachineActions({ object: { metadata, status } }: ObjectProps) {
  const { namespace = '', name } = metadata;
  // The generation that the user saw. The server refuses to publish if it has changed.
  const [generation, setGeneration] = useState(0);
  const [description, setDescription] = useState('');
  const version = (status?.latestVersion ?? 0) + 1;
  const publish = async () => {
    const spec = { stateMachine: name, generation, description: description || undefined };
    const body = { metadata: { name: `${name}.${version}` }, spec };
    await request('POST', pathOf('statemachineversions', namespace), { body });
    toast(`Published version ${version} of ${name}`);
  };
  return (
    <>
      <LinkButton to={editorUrl(namespace, name)}>Edit workflow</LinkButton>
      <ActionButton needs={['create', `statemachineversions.${GROUP}`, namespace]}
        onClick={() => setGeneration(metadata.generation!)}>Publish version</ActionButton>
      <StartButton label="Start execution" namespace={namespace} spec={{ stateMachine: name }} />
      {generation > 0 && (
        <ConfirmDialog title={`Publish version ${version}`} confirm="Publish" onConfirm={publish}
          onClose={() => setGeneration(0)}>
          <p>A version is an immutable copy of the definition, to which an alias can route.</p>
          <Field label="Description">
            <input value={description} onChange={(event) => setDescription(event.target.value)} />
          </Field>
          <Command>{commandOf('publish', metadata)}</Command>
        </ConfirmDialog>
      )}
    </>
  );
}

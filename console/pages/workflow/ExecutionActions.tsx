// Stops, redrives and repeats an execution.
import { useState } from 'react';
import { request } from '../../api';
import type { ObjectProps } from '../../app/area';
import { ActionButton, Command, ConfirmDialog, Field, LinkButton, toast } from '../../ui';
import { commandOf, editorUrl, GROUP, pathOf } from './api';
import { StartButton } from './StartButton';

export default function ExecutionActions({ object }: ObjectProps) {
  const { metadata, spec, status = {} } = object;
  const { namespace = '', name, uid } = metadata;
  const [isStopping, setStopping] = useState(false);
  const [cause, setCause] = useState('');
  const needs: [string, string, string] = ['patch', `executions.${GROUP}`, namespace];
  const patch = (change: object) => request('PATCH', pathOf('executions', namespace, name), {
    body: { metadata: { uid }, spec: change },
  });
  const redrive = () => patch({ redrive: (status.redriveCount ?? 0) + 1 })
    .then(() => toast(`Redriving ${name} from the state in which it ended`));
  const hasEnded = !!status.completionTime;
  return (
    <>
      {!spec.definition && (
        <LinkButton to={editorUrl(namespace, spec.stateMachine)}>Edit workflow</LinkButton>
      )}
      {!hasEnded && (
        <ActionButton needs={needs} icon="stop" onClick={() => setStopping(true)}>
          Stop
        </ActionButton>
      )}
      {hasEnded && status.phase !== 'Succeeded' && (
        <ActionButton needs={needs} icon="refresh" onClick={redrive}>Redrive</ActionButton>
      )}
      {hasEnded && !spec.definition && <StartButton label="Run again" {...{ namespace, spec }} />}
      {isStopping && (
        <ConfirmDialog title={`Stop ${name}`} confirm="Stop the execution" danger
          onClose={() => setStopping(false)}
          onConfirm={() => patch({ stop: true, stopCause: cause || undefined })}>
          <p>Its pending tasks and approval requests are cancelled. You can redrive it later.</p>
          <Field label="Cause" hint="Optional. It is recorded in the history.">
            <input value={cause} onChange={(event) => setCause(event.target.value)} />
          </Field>
          <Command>{commandOf('stop', metadata)}</Command>
        </ConfirmDialog>
      )}
    </>
  );
}

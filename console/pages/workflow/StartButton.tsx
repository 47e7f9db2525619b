// Starts an execution and opens it.
import { useState } from 'react';
import { request, useDraft } from '../../api';
import { navigate } from '../../app/router';
import { ActionButton, Command, ConfirmDialog, Field, shellQuote } from '../../ui';
import { commandOf, GROUP, jsonError, pathOf, pretty, urlOf } from './api';
import './workflow.css';

interface Props {
  label: string;
  namespace: string;
  /** The spec of the execution to repeat, or only the state machine. */
  spec: { stateMachine: string; version?: number; alias?: string; input?: unknown };
}

export function StartButton({ label, namespace, spec }: Props) {
  const { stateMachine, alias, version } = spec;
  const [isOpen, setOpen] = useState(false);
  const [draft, setDraft] = useDraft(`input ${location.pathname}`);
  const input = draft ?? pretty(spec.input === undefined ? {} : spec.input);
  const error = jsonError(input);
  const target = [stateMachine, alias || version].filter(Boolean).join(':');
  const start = async () => {
    const head = JSON.stringify({
      apiVersion: `${GROUP}/v1`,
      kind: 'Execution',
      metadata: { generateName: `${stateMachine.slice(0, 50).replace(/\./g, '-')}-` },
      spec: alias ? { stateMachine, alias } : { stateMachine, version },
    });
    // The input is sent as it was typed, because parsing would round large integers.
    const body = `${head.slice(0, -2)},"input":${input}}}`;
    const { metadata } = await request<any>('POST', pathOf('executions', namespace), { body });
    setDraft(undefined);
    navigate(urlOf('executions', namespace, metadata.name));
  };
  const command = commandOf('start', { name: target, namespace });
  return (
    <>
      <ActionButton variant="primary" icon="play" onClick={() => setOpen(true)}
        needs={['create', `executions.${GROUP}`, namespace]}>{label}</ActionButton>
      {isOpen && (
        <ConfirmDialog title={`Start ${target}`} confirm="Start" onConfirm={start}
          onClose={() => setOpen(false)} disabledReason={error && 'The input must be JSON'}>
          <Field label="Input" hint="Any JSON value." error={error}>
            <textarea className="wf-json" rows={8} spellCheck={false} value={input}
              onChange={(event) => setDraft(event.target.value)} />
          </Field>
          <Command>{`${command} --input ${shellQuote(input.replace(/\n\s*/g, ' '))}`}</Command>
        </ConfirmDialog>
      )}
    </>
  );
}

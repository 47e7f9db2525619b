// The workflow editor. The text of the definition is its only state: the graph and the forms are
// derived from it, and each of their operations edits the text.
import { useEffect, useMemo, useState } from 'react';
import { ApiObject, useDraft, useObject } from '../../../api';
import { useQuery } from '../../../app/router';
import { CodeEditor } from '../../../edit';
import { Async, Button, Card, Empty, Notice, Page, plural, Segmented } from '../../../ui';
import { GROUP, jsonError, TestRun, urlOf, Validation } from '../api';
import { useValidation } from '../useValidation';
import { EditorGraph, TypeDialog } from './EditorGraph';
import { insertState, NEW_DEFINITION, Slot, statePaths, StateType } from './edits';
import { SourceContext } from './fields';
import { SaveButton } from './SaveButton';
import { StateForm } from './StateForm';
import { TestPanel } from './TestPanel';
import { useUndo } from './useUndo';

const PANES = [
  { value: 'state', label: 'State' }, { value: 'code', label: 'Code' },
  { value: 'test', label: 'Test' },
];

interface Draft {
  text: string;
  /** The state machine when the edit began, so that the plan detects a concurrent change. */
  base?: ApiObject;
}

function Problems({ diagnostics }: Validation) {
  return !diagnostics.length ? null : (
    <ul className="wf-problems" aria-label="Errors" tabIndex={0}>
      {diagnostics.map(({ line, path, message }, at) => (
        <li key={at}><strong>Line {line}</strong> {path}: {message}</li>
      ))}
    </ul>
  );
}

interface WorkspaceProps {
  text: string;
  change: (text: string, group?: string) => void;
  validation: Validation;
  draftKey: string;
}

function Workspace({ text, change, validation, draftKey }: WorkspaceProps) {
  const [selected, setSelected] = useQuery('state');
  const [pane, setPane] = useQuery('pane', 'state');
  const [slot, setSlot] = useState<Slot>();
  const [inserted, setInserted] = useState({});
  const [test, setTest] = useState<{ text: string; run: TestRun }>();
  const isJson = useMemo(() => !jsonError(text), [text]);
  const path = isJson ? statePaths(text).get(selected) : undefined;
  const run = pane === 'test' && test?.text === text ? test.run : undefined;
  const select = (name: string) => {
    setSelected(name);
    if (name && !run && pane !== 'code') setPane('state');
  };
  const insert = (type: StateType) => {
    const [next, name] = insertState(text, slot!, type);
    change(next);
    setSlot(undefined);
    select(name);
    setInserted({ name });
  };
  useEffect(() => {
    const input = document.querySelector<HTMLInputElement>('[data-state-name]');
    if (!('name' in inserted)) return;
    input?.focus();
    input?.select();
  }, [inserted]);
  const panes = <Segmented label="Side panel" value={pane} options={PANES} onChange={setPane} />;
  return (
    <div className="wf-execution wf-editor">
      <Card flush className="wf-graph">
        <EditorGraph flow={run ?? validation} hasRun={!!run} text={isJson ? text : ''}
          selected={selected} select={select} onInsert={setSlot} />
      </Card>
      <Card flush actions={panes} className="wf-pane">
        {pane === 'code' ? (
          <CodeEditor label="Definition" language="json" value={text}
            onChange={(next) => change(next, 'code')} problems={validation.diagnostics} />
        ) : (
          <div className="wf-scroll">
            {pane === 'test' ? (
              <TestPanel {...{ draftKey, text, validation, run }}
                onRun={(result) => setTest({ text, run: result })} />
            ) : path ? <StateForm key={selected} {...{ path, select }} onInsert={setSlot} />
              : <NoState isJson={isJson} />}
          </div>
        )}
        {pane !== 'code' && <Problems {...validation} />}
      </Card>
      {slot && <TypeDialog onPick={insert} onClose={() => setSlot(undefined)} />}
    </div>
  );
}

function NoState({ isJson }: { isJson: boolean }) {
  return isJson ? (
    <Empty icon="workflow" title="Select a state, or insert one">
      Each + in the graph inserts a state at that transition.
    </Empty>
  ) : <Empty icon="code" title="The definition is not JSON">Correct it under Code.</Empty>;
}

function Editor({ machine, namespace }: { machine?: ApiObject; namespace: string }) {
  const name = machine?.metadata.name;
  const draftKey = `workflow ${machine?.metadata.uid ?? 'new'}`;
  const [draft, setDraft] = useDraft<Draft>(draftKey);
  const stored: string = machine?.spec.definition ?? NEW_DEFINITION;
  const text = draft?.text ?? stored;
  const base = draft?.base ?? machine;
  const { change, undo, redo } = useUndo(
    text, (next) => setDraft(next === stored ? undefined : { text: next, base }),
  );
  const validated = useValidation(text);
  const errors = validated.data?.diagnostics.length ?? 0;
  const isChanged = text !== stored;
  const blocker = errors ? 'The definition has errors' : machine && !isChanged && 'No changes';
  const actions = (
    <>
      <Button onClick={undo} disabledReason={!undo && 'Nothing to undo'}>Undo</Button>
      <Button onClick={redo} disabledReason={!redo && 'Nothing to redo'}>Redo</Button>
      <Button onClick={() => change(stored)} disabledReason={!isChanged && 'No changes'}>
        Discard
      </Button>
      <SaveButton {...{ base, namespace, text, draftKey }} blocker={blocker || false} />
    </>
  );
  const state = validated.data && (errors ? 'failed' : 'ready');
  return (
    <Page fill title={name ? `Edit ${name}` : 'New workflow'} actions={actions} state={state}
      stateLabel={errors ? plural(errors, 'error') : 'Valid'}
      crumbs={name ? [{ label: name, to: urlOf('statemachines', namespace, name) }] : []}
      summary={isChanged ? 'Your changes are kept in this browser until you save them.'
        : 'Insert states, test the workflow with mocked results, and save it.'}
      command={`tuttictl workflow create FILE${name ? ` --name ${name} --update` : ''}`}>
      {base && isChanged && base.spec.definition !== stored && (
        <Notice state="warning">
          The stored definition has changed since you began. Saving would replace that change.
        </Notice>
      )}
      <SourceContext.Provider value={{ text, change }}>
        <Async of={validated} what="the graph">
          {(validation) => <Workspace {...{ text, change, validation, draftKey }} />}
        </Async>
      </SourceContext.Provider>
    </Page>
  );
}

export default function EditorPage() {
  const [namespace] = useQuery('namespace', 'default');
  const [name] = useQuery('name');
  const machine = useObject(
    name ? { group: GROUP, version: 'v1', plural: 'statemachines', namespace, name } : null,
  );
  if (name && !machine.data) {
    return <Page title={`Edit ${name}`}><Async of={machine}>{() => null}</Async></Page>;
  }
  return <Editor key={machine.data?.metadata.uid} machine={machine.data} namespace={namespace} />;
}

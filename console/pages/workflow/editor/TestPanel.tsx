// Runs the definition on the server with mocked task results.
import { useEffect, useRef, useState } from 'react';
import { request, useDraft } from '../../../api';
import { Button, Code, Command, Field, Notice, Section, shellQuote } from '../../../ui';
import { jsonError, pretty, Span, StateNode, TestRun, Validation } from '../api';
import { SpanDetails } from '../SpanDetails';
import { TimelineView } from '../TimelineView';

interface Setup {
  input: string;
  /** Pairs of a state and its results. */
  mocks: [string, string][];
}

const APPROVED = '{"decision": "Approved", "by": "test", "comment": ""}';
const linesOf = (text: string) => text.split('\n').map((line) => line.trim()).filter(Boolean);
const mockError = (text: string) =>
  linesOf(text).map((line) => (line[0] === '!' ? '' : jsonError(line))).find(Boolean);

function Result({ run }: { run: TestRun }) {
  const [span, setSpan] = useState<Span>();
  const data = (id?: number) => run.events.find((event) => event.id === id)?.details;
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => void box.current!.scrollIntoView({ block: 'nearest' }), []);
  return (
    <div ref={box}>
      <Section title="Result">
        {run.status === 'SUCCEEDED' ? (
          <><Notice state="ready" title="The test succeeded" /><Code>{pretty(run.output)}</Code></>
        ) : run.missingMock !== undefined ? (
          <Notice state="warning" title="The test stopped">
            Enter a result for {run.missingMock}.
          </Notice>
        ) : <Notice state="failed" title={run.error || run.status}>{run.cause}</Notice>}
      </Section>
      <TimelineView timeline={run} selected={span?.id} onSelect={setSpan} />
      {span && (
        <SpanDetails
          span={{ ...span, input: data(span.id)?.input, output: data(span.exitId)?.output }} />
      )}
    </div>
  );
}

interface Props {
  draftKey: string;
  text: string;
  validation: Validation;
  run?: TestRun;
  onRun: (run: TestRun) => void;
}

export function TestPanel({ draftKey, text, validation, run, onRun }: Props) {
  const [setup = { input: '{}', mocks: [] }, setSetup] = useDraft<Setup>(`test ${draftKey}`);
  const typed = new Map(setup.mocks);
  const tasks = validation.nodes.filter(({ type }) => type === 'Task');
  const resultsOf = ({ name, resource }: StateNode) =>
    typed.get(name) ?? (resource === 'approval' ? APPROVED : '{}');
  const mocks = tasks.flatMap((task) => linesOf(resultsOf(task)).map((line) =>
    ({ state: task.name, ...(line[0] === '!' ? { error: line.slice(1) } : { output: line }) })));
  const start = () => request<TestRun>('POST', '/tutti/v1/workflows/test', {
    body: { definition: text, input: setup.input, mocks },
  }).then((result) => result.valid && onRun(result));
  const hasError = !!jsonError(setup.input) || tasks.some((task) => mockError(resultsOf(task)));
  const options = tasks.flatMap((task) => linesOf(resultsOf(task)).map((line) =>
    ` --mock ${shellQuote(task.name + (line[0] === '!' ? line : `=${line}`))}`));
  const input = shellQuote(linesOf(setup.input).join(' '));
  return (
    <>
      <Section>
        <Field label="Input" error={jsonError(setup.input)}>
          <textarea className="wf-json" rows={3} spellCheck={false} value={setup.input}
            onChange={(event) => setSetup({ ...setup, input: event.target.value })} />
        </Field>
        {tasks.map((task) => (
          <Field key={task.name} label={`Result of ${task.name}`}
            error={mockError(resultsOf(task))}>
            <textarea className="wf-json" spellCheck={false} value={resultsOf(task)}
              rows={resultsOf(task).split('\n').length} onChange={({ target }) =>
                setSetup({ ...setup, mocks: [...typed.set(task.name, target.value)] })} />
          </Field>
        ))}
        <p className="muted small">
          Each line is the result of one attempt: JSON, or !Name for an error. The last line
          repeats. No task runs, and waits end immediately.
        </p>
        <div>
          <Button icon="play" onClick={start} disabledReason={!validation.valid
            ? 'The definition has errors' : hasError && 'The input or a result is not JSON'}>
            Run test
          </Button>
        </div>
      </Section>
      {run && <Result key={run.startTimeMs} run={run} />}
      <Section>
        <Command>{`tuttictl workflow test FILE --input ${input}${options.join('')}`}</Command>
      </Section>
    </>
  );
}

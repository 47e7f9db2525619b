// The attempts and the data of one span.
import { Code, formatDuration, Section, StateLabel } from '../../ui';
import { Attempt, pretty, SpanData } from './api';

const ATTEMPTS_MAX = 50;

function AttemptRow({ attempt: { state, status, error, startMs, endMs } }: { attempt: Attempt }) {
  return (
    <div className="wf-attempt">
      <StateLabel state={state}>{error ? `${status}: ${error}` : status}</StateLabel>
      <span className="muted small">{endMs !== undefined && formatDuration(endMs - startMs)}</span>
    </div>
  );
}

function Data({ title, value, open }: { title: string; value: unknown; open?: boolean }) {
  return value === undefined ? null : (
    <details className="wf-data" open={open}>
      <summary>{title}</summary><Code>{pretty(value)}</Code>
    </details>
  );
}

export function SpanDetails({ span }: { span: SpanData }) {
  const attempts = span.attempts ?? [span];
  return (
    <div className="wf-details">
      <Section title={span.attempts ? `${attempts.length} attempts` : 'Result'}>
        {attempts.slice(-ATTEMPTS_MAX).map((one, at) => <AttemptRow key={at} attempt={one} />)}
        {span.approver && <p>Approved by {span.approver}.</p>}
        {span.cause && <p className="wf-text">{span.cause}</p>}
        {span.status === 'Caught' && (
          <p className="muted">A catcher handled the error, and the execution continued.</p>
        )}
      </Section>
      <Section>
        <Data title="Added to the data" value={span.added} open />
        <Data title="Assigned variables" value={span.variables} open />
        <Data title="Input" value={span.input} open={span.added === undefined} />
        <Data title="Output" value={span.output} />
      </Section>
    </div>
  );
}

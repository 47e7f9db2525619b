// The input and the result of an execution, and the definition that it runs.
import { useGet } from '../../api';
import type { ObjectProps } from '../../app/area';
import { Async, Card, Code, CopyButton, Notice } from '../../ui';
import { pathOf, pretty } from './api';

function Text({ title, text }: { title: string; text: string }) {
  const copy = <CopyButton text={text} label={`Copy the ${title.toLowerCase()}`} />;
  return <Card title={title} actions={copy}><Code>{text}</Code></Card>;
}

function Output({ status: { phase, output, completionTime, error, cause } = {} }: { status: any }) {
  if (phase === 'Succeeded') return <Text title="Output" text={pretty(output ?? null)} />;
  return (
    <Card title="Output">
      {completionTime ? <Notice state="failed" title={error ?? phase}>{cause}</Notice>
        : <p className="muted">The output appears when the execution succeeds.</p>}
    </Card>
  );
}

export default function DataTab({ object: { metadata, spec, status } }: ObjectProps) {
  const machine = useGet(`${pathOf('executions', metadata.namespace, metadata.name)}/machine`);
  return (
    <>
      <div className="columns">
        <Text title="Input" text={pretty(spec.input === undefined ? {} : spec.input)} />
        <Output status={status} />
      </div>
      <Async of={machine} what="the definition">
        {(data) => <Text title="Definition" text={data.spec.definition} />}
      </Async>
    </>
  );
}

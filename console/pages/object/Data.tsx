// The keys and values of a ConfigMap or a Secret. A Secret is requested only on a click.
import {useEffect, useState} from 'react';
import {objectPath, request} from '../../api';
import type {ObjectProps} from '../../app/area';
import {Button, Card, Code, CopyButton, Facts} from '../../ui';

function decode(base64: string): string {
  const bytes = Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
  try {
    return new TextDecoder('utf-8', {fatal: true}).decode(bytes);
  } catch {
    return `base64:${base64}`;
  }
}

function Values({values}: {values: [string, string][]}) {
  if (values.length === 0) return <p className="muted">There are no keys.</p>;
  return (
    <Facts items={values.map(([key, value]) => [key, (
      <div className="row">
        <div className="grow"><Code>{value}</Code></div>
        <CopyButton text={value} label={`Copy ${key}`} />
      </div>
    )])} />
  );
}

const decodeAll = (data: Record<string, string> = {}) =>
  Object.entries(data).map(([key, value]): [string, string] => [key, decode(value)]);

export function ConfigData({object}: ObjectProps) {
  const values = [...Object.entries<string>(object.data ?? {}), ...decodeAll(object.binaryData)];
  return <Card title="Data"><Values values={values} /></Card>;
}

export function SecretData({objectRef, object}: ObjectProps) {
  const [values, setValues] = useState<[string, string][]>();
  useEffect(() => setValues(undefined), [object.metadata.resourceVersion]);
  const toggle = async () =>
    setValues(values ? undefined : decodeAll((await request('GET', objectPath(objectRef))).data));
  return (
    <Card title="Data"
      actions={<Button size="small" onClick={toggle}>{values ? 'Hide' : 'Reveal'} values</Button>}>
      {values ? <Values values={values} />
        : <p className="muted">The values are hidden. The audit log records who reveals them.</p>}
    </Card>
  );
}

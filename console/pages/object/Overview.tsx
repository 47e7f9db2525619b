// The first tab of most kinds: why the object is not ready, its conditions, details and relations.
import {ApiObject} from '../../api';
import type {ObjectProps} from '../../app/area';
import {isMap, LAST_APPLIED, omit} from '../../edit/merge';
import {Ago, Card, Facts, formatTime, Table, Tag} from '../../ui';
import {Why} from '../../why/Why';
import {ConfigData, SecretData} from './Data';
import {isSecret} from './names';
import {Related} from './Related';

const TEXT_MAX = 160;
const shorten = (text: string) => (text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text);

function tags(map: Record<string, string> = {}) {
  const items = Object.entries(map).map(([k, v]) => <Tag key={k}>{shorten(`${k}=${v}`)}</Tag>);
  return items.length > 0 && <div className="object-tags">{items}</div>;
}

/** Turns "readyReplicas" into "Ready replicas", and "podIP" into "Pod IP". */
const labelOf = (field: string) =>
  field.replace(/([a-z])([A-Z]+)/g, (_, a, b) => `${a} ${b.length > 1 ? b : b.toLowerCase()}`)
    .replace(/^./, (first) => first.toUpperCase());

/** Returns the fields that have a plain value. The YAML tab has the others. */
const scalars = (part: unknown): [string, string][] =>
  Object.entries(isMap(part) ? part : {}).filter(([, value]) => typeof value !== 'object')
    .map(([field, value]) => [labelOf(field), shorten(String(value))]);

function Conditions({object}: {object: ApiObject}) {
  const all = object.status?.conditions;
  const conditions = Array.isArray(all) ? all.filter(isMap) : [];
  const text = (value: unknown) => String(value ?? '');
  return conditions.length === 0 ? null : (
    <Card flush title="Conditions">
      <Table label="Conditions" rows={conditions} rowKey={(_, at) => `${at}`} columns={[
        {header: 'Type', cell: (one) => text(one.type)},
        {header: 'Status', cell: (one) => <Tag>{text(one.status)}</Tag>},
        {header: 'Reason', cell: (one) =>
          <>{text(one.reason)}<div className="muted small">{text(one.message)}</div></>},
        {header: 'Changed', end: true, cell: (one) => <Ago time={one.lastTransitionTime} />},
      ]} />
    </Card>
  );
}

function Containers({object}: {object: ApiObject}) {
  const isBuiltIn = /^(v1|apps\/v1|batch\/v1)$/.test(object.apiVersion);
  const spec = object.spec?.template?.spec ?? object.spec;
  const all = isBuiltIn ? [...spec?.initContainers ?? [], ...spec?.containers ?? []] : [];
  const statuses = [object.status?.initContainerStatuses, object.status?.containerStatuses].flat();
  const statusOf = (name: string) => statuses.find((status) => status?.name === name);
  const stateOf = (name: string) => Object.entries<any>(statusOf(name)?.state ?? {})
    .map(([state, details]) => details.reason ?? labelOf(state));
  return all.length === 0 ? null : (
    <Card flush title="Containers">
      <Table label="Containers" rows={all} rowKey={(one) => one.name} columns={[
        {header: 'Name', cell: (one) => one.name},
        {header: 'Image', cell: (one) => <code>{one.image}</code>},
        ...(object.kind !== 'Pod' ? [] : [
          {header: 'State', cell: (one: any) => stateOf(one.name)},
          {header: 'Restarts', end: true, cell: (one: any) => statusOf(one.name)?.restartCount},
        ]),
      ]} />
    </Card>
  );
}

export default function Overview(props: ObjectProps) {
  const object: ApiObject = props.object;
  const {namespace, creationTimestamp, labels, annotations, finalizers} = object.metadata;
  const parts = [['Status', scalars(object.status)], ['Spec', scalars(object.spec)]] as const;
  return (
    <div className="object-overview">
      <div className="stack">
        <Why objectRef={props.objectRef} />
        {isSecret(object) && <SecretData {...props} />}
        {object.apiVersion === 'v1' && object.kind === 'ConfigMap' && <ConfigData {...props} />}
        <Conditions object={object} />
        <Containers object={object} />
        <Related {...props} />
      </div>
      <div className="stack">
        <Card title="Details">
          <Facts items={[
            ['API version', object.apiVersion],
            ['Namespace', namespace],
            ['Created', creationTimestamp && formatTime(creationTimestamp)],
            ['Labels', tags(labels)],
            ['Annotations', tags(omit(annotations, [LAST_APPLIED]))],
            ['Finalizers', finalizers?.join(', ')],
          ]} />
        </Card>
        {parts.map(([title, items]) =>
          items.length > 0 && <Card key={title} title={title}><Facts items={items} /></Card>)}
      </div>
    </div>
  );
}

// Shows who changed an object, from the audit log, and its revisions if its kind keeps any.
import {useEffect} from 'react';
import {useGet, withQuery} from '../../api';
import type {ObjectProps} from '../../app/area';
import {useQuery} from '../../app/router';
import {Async, Button, Card, Empty, formatTime, Notice, Table} from '../../ui';
import {resourceOf} from './names';
import {REVISION_SOURCES} from './revisions';
import {Revisions} from './RevisionList';

interface AuditRecord {
  time: string;
  user: string;
  impersonator?: string;
  onBehalfOf?: string;
  verb: string;
  changes?: {path: string; op: 'add' | 'remove' | 'replace'; before?: unknown; after?: unknown}[];
}
interface AuditPage {
  items: AuditRecord[];
  more?: boolean;
  next?: number;
  incomplete?: boolean;
}

const SEARCH = {system: true, newestFirst: true, limit: 50};
const WORDS = {add: 'added', remove: 'removed', replace: 'changed'};
const show = (value: unknown) => JSON.stringify(value) ?? '(none)';

const userOf = ({impersonator, user, onBehalfOf}: AuditRecord) =>
  `${impersonator ? `${impersonator} as ` : ''}${user}${onBehalfOf ? ` for ${onBehalfOf}` : ''}`;

const fieldsOf = ({changes}: AuditRecord) => changes?.map(({path, op, before, after}) => (
  <div key={path} className="mono">
    {path}{' '}
    <span className="muted">
      {before === undefined && after === undefined ? WORDS[op]
        : `${show(before)} → ${show(after)}`}
    </span>
  </div>
));

function Changes({objectRef: {group, plural, namespace, name}, object}: ObjectProps) {
  const [before, setBefore] = useQuery('before');
  const page = useGet<AuditPage>(withQuery('/tutti/v1/history',
    {group, resource: plural, namespace, name, before, ...SEARCH}));
  // A search is expensive, so status updates do not repeat it where a generation tells them apart.
  const {generation, resourceVersion, labels, annotations} = object.metadata;
  const version = JSON.stringify([generation ?? resourceVersion, labels, annotations]);
  useEffect(() => void (page.data && page.reload()), [version]);
  const empty = <Empty icon="history" title="No recorded changes">Older records expire.</Empty>;
  return (
    <Card flush title="Changes" actions={<>
      {before && <Button size="small" onClick={() => setBefore('')}>Newest</Button>}
      {page.data?.more &&
        <Button size="small" onClick={() => setBefore(`${page.data!.next}`)}>Older</Button>}
    </>}>
      {page.data?.incomplete && <Notice state="warning">This server lacks some records.</Notice>}
      <Async of={page} what="the history">{({items}) => (
        <Table label="Changes" rows={items} rowKey={(_, at) => `${at}`} empty={empty} columns={[
          {header: 'Time', width: 190, cell: ({time}) => <time>{formatTime(time)}</time>},
          {header: 'User', cell: userOf},
          {header: 'Verb', cell: (record) => record.verb},
          {header: 'Fields', width: '55%', cell: fieldsOf},
        ]} />
      )}</Async>
    </Card>
  );
}

export default function History(props: ObjectProps) {
  const source = REVISION_SOURCES[resourceOf(props.objectRef)];
  return <>{source && <Revisions {...props} source={source} />}<Changes {...props} /></>;
}

// The logs of a pod, or of the pods of a workload merged by time.
import {ReactNode, useLayoutEffect, useRef, useState} from 'react';
import {ApiObject, objectPath, useTable, withQuery} from '../../api';
import type {ObjectProps} from '../../app/area';
import {useQuery} from '../../app/router';
import {Async, Button, Card, Checkbox, Empty, Filter, Notice, plural} from '../../ui';
import {Line, LINES_MAX, Source, useLines} from './lines';
import './pods.css';

const SOURCES_MAX = 20;
const ROW_PX = 20;
const PODS = {group: '', version: 'v1', plural: 'pods'};

function selectorText({matchLabels = {}, matchExpressions = []}: any = {}): string {
  const terms = matchExpressions.map(({key, operator, values}: any) =>
    values?.length ? `${key} ${operator.toLowerCase()} (${values})`
      : operator === 'Exists' ? key : `!${key}`);
  return [...Object.entries(matchLabels).map((pair) => pair.join('=')), ...terms].join();
}

const statusesOf = ({status}: ApiObject): any[] =>
  [...status?.initContainerStatuses ?? [], ...status?.containerStatuses ?? []];

/** Returns the ID of the container whose log the API serves. While the next container waits to
 * start, the status already has its ID and restart count, but the log is still the last one's. */
const loggedContainerOf = ({containerID, state, lastState}: any): string =>
  state?.waiting ? lastState?.terminated?.containerID : containerID;

/** Returns a source for each container of the pod that has a log. */
function sourcesOf(pod: ApiObject, container: string, previous: boolean): Source[] {
  const {name, namespace, uid} = pod.metadata;
  const hasLog = ({state, lastState}: any) =>
    lastState?.terminated || (!previous && (state?.running || state?.terminated));
  return statusesOf(pod).filter((one) => hasLog(one) && (!container || one.name === container))
    .map((one) => ({
      key: `${uid}/${one.name}/${loggedContainerOf(one)}`,
      label: `${name}/${one.name}`,
      path: withQuery(objectPath({...PODS, namespace, name}, 'log'),
        {container: one.name, previous, follow: !previous, timestamps: true, tailLines: 2000}),
    }));
}

function download(name: string, lines: Line[]) {
  const text = lines.map(({time, source, text}) => `${time} ${source.label} ${text}\n`);
  const href = URL.createObjectURL(new Blob(text, {type: 'application/octet-stream'}));
  Object.assign(document.createElement('a'), {href, download: `${name}.log`}).click();
  URL.revokeObjectURL(href);
}

function highlight(text: string, search: string): ReactNode {
  const at = search ? text.toLowerCase().indexOf(search) : -1;
  const end = at + search.length;
  return at < 0 ? text
    : <>{text.slice(0, at)}<mark>{text.slice(at, end)}</mark>{text.slice(end)}</>;
}

interface RowsProps {
  lines: Line[];
  search: string;
  /** Returns the name to show before a line, if there are several sources. */
  nameOf?: (source: Source) => string;
  follows: boolean;
  onFollow: (follows: boolean) => void;
}

/** Renders the visible lines only. Scrolling up stops following, and the end resumes it. */
function Rows({lines, search, nameOf, follows, onFollow}: RowsProps) {
  const view = useRef<HTMLDivElement>(null);
  const [top, setTop] = useState(0);
  useLayoutEffect(() => {
    if (follows) view.current!.scrollTop = view.current!.scrollHeight;
    setTop(view.current!.scrollTop);
  }, [lines, follows]);
  const onScroll = () => {
    const {scrollTop, scrollHeight, clientHeight} = view.current!;
    if (scrollTop !== top) onFollow(scrollHeight - scrollTop - clientHeight < ROW_PX);
    setTop(scrollTop);
  };
  const first = Math.max(0, Math.floor(top / ROW_PX) - 10);
  return (
    <div ref={view} className="logs mono" role="group" aria-label="Log" tabIndex={0}
      onScroll={onScroll}>
      <div style={{height: lines.length * ROW_PX, paddingTop: first * ROW_PX}}>
        {lines.slice(first, first + innerHeight / ROW_PX + 20).map((line) => (
          <div key={line.id}>
            <span className="muted">{new Date(line.time).toLocaleTimeString('en-GB')} </span>
            {nameOf && <span className="logs-source">{nameOf(line.source)} </span>}
            {highlight(line.text, search)}
          </div>
        ))}
      </div>
    </div>
  );
}

interface ViewerProps {
  name: string;
  sources: Source[];
  selection: string;
  children: ReactNode;
}

function Viewer({name, sources, selection, children}: ViewerProps) {
  const {lines, errors} = useLines(sources.slice(0, SOURCES_MAX), selection);
  const [filter, setFilter] = useQuery('search');
  const [follows, setFollows] = useState(true);
  const search = filter.toLowerCase();
  const shown = search ? lines.filter(({text}) => text.toLowerCase().includes(search)) : lines;
  const nameOf = ({label}: Source) => label.slice(label.startsWith(name) ? name.length + 1 : 0);
  return <>
    <div className="toolbar">
      <Filter label="Search" value={filter} onChange={setFilter} />
      {children}
      <Checkbox label="Follow" checked={follows} onChange={setFollows} />
      <span className="grow muted small end">
        {lines.length >= LINES_MAX && 'Last '}{plural(shown.length, 'line')} from{' '}
        {sources.length > SOURCES_MAX && `${SOURCES_MAX} of `}{plural(sources.length, 'container')}
      </span>
      <Button icon="download" disabledReason={shown.length === 0 && 'There are no lines'}
        onClick={() => download(name, shown)}>Download</Button>
    </div>
    {errors.length > 0 && (
      <Notice state="warning" title={`Cannot read ${plural(errors.length, 'log')}`}>
        {errors[0]}
      </Notice>
    )}
    <Card flush className="fill">
      {shown.length > 0 ? (
        <Rows lines={shown} search={search} follows={follows} onFollow={setFollows}
          nameOf={sources.length > 1 ? nameOf : undefined} />
      ) : (
        <Empty icon="file" title={lines.length > 0 ? 'No line matches the search' : 'No log lines'}>
          {sources.length === 0 && 'No such container has run yet. The Overview tab says why.'}
        </Empty>
      )}
    </Card>
  </>;
}

function PodLogs({name, pods}: {name: string; pods: ApiObject[]}) {
  const [container, setContainer] = useQuery('container');
  const [previous, setPrevious] = useQuery('previous');
  const names = [...new Set(pods.flatMap(statusesOf).map((status) => status.name))];
  const sources = pods.flatMap((pod) => sourcesOf(pod, container, !!previous));
  return (
    <Viewer name={name} sources={sources} selection={`${container}/${previous}`}>
      <select aria-label="Container" value={container}
        onChange={(e) => setContainer(e.target.value)}>
        <option value="">All containers</option>
        {names.map((one) => <option key={one}>{one}</option>)}
      </select>
      <Checkbox label="Previous container" checked={!!previous}
        onChange={(checked) => setPrevious(checked ? 'true' : '')} />
    </Viewer>
  );
}

export default function Logs({objectRef: {namespace}, object}: ObjectProps) {
  const {name} = object.metadata;
  const isPod = object.kind === 'Pod';
  const table = useTable(isPod ? null : withQuery(objectPath({...PODS, namespace}),
    {includeObject: 'Object', labelSelector: selectorText(object.spec.selector)}));
  return isPod ? <PodLogs name={name} pods={[object]} /> : (
    <Async of={table} what="the pods">
      {({rows}) => <PodLogs name={name} pods={rows.map((row) => row.object)} />}
    </Async>
  );
}

// Lists the objects of any kind, with the columns that the server defines for it.
import {useMemo} from 'react';
import {findKind, Kind, objectPath, Ref, Table, useKinds, useTable, withQuery} from '../../api';
import type {RouteProps} from '../../app/area';
import {navigate, setQuery, useLocation} from '../../app/router';
import {ActionButton, Async, Button, Card, Empty, formatNumber, kindIcon} from '../../ui';
import {Notice, Page, plural, shellQuote} from '../../ui';
import {DETAILS, fieldsOf, filterRows, sorter} from './fields';
import './list.css';
import {StateButtons, Toolbar} from './Toolbar';
import {VirtualTable} from './VirtualTable';

/** Returns "State machines" for StateMachine, and "DNS record sets" for DNSRecordSet. */
function titleOf({kind, plural: name}: Kind): string {
  let at = 0;
  while (at < kind.length && kind[at].toLowerCase() === name[at]) at++;
  return (kind.slice(0, at) + name.slice(at))
    .replace(/([a-z\d]|[A-Z]{2})([A-Z])(?=[a-z]{2})/g, (_, a, b) => `${a} ${b.toLowerCase()}`);
}

function qualified({group, plural: name}: Ref): string {
  return group && group !== 'core' ? `${name}.${group}` : name;
}

function commandOf(resource: Ref, isNamespaced: boolean, query: URLSearchParams): string {
  const [namespace, selector] = [query.get('namespace'), query.get('selector')];
  const words = ['tuttictl', 'get', qualified(resource)];
  if (isNamespaced) words.push(...(namespace ? ['-n', namespace] : ['-A']));
  if (selector) words.push('-l', selector);
  if (query.get('wide')) words.push('-o', 'wide');
  return words.map(shellQuote).join(' ');
}

interface RowsProps {
  table: Table;
  resource: Ref;
  title: string;
  hasNamespace: boolean;
  kind?: Kind;
}

function NoRows({title, kind}: RowsProps) {
  const {query} = useLocation();
  const namespace = kind?.namespaced && query.get('namespace');
  if (['filter', 'state', 'selector'].some((name) => query.get(name))) {
    const clear = () => setQuery({filter: '', state: '', selector: ''});
    return (
      <Empty icon="search" title="Nothing matches"
        action={<Button onClick={clear}>Clear the filters</Button>}>
        Objects that match later appear here.
      </Empty>
    );
  }
  const widen = <Button onClick={() => setQuery({namespace: ''})}>Show all namespaces</Button>;
  return (
    <Empty icon={kindIcon(kind?.kind ?? '')} action={namespace && widen}
      title={`No ${title.replace(/^[A-Z](?=[a-z])/, (first) => first.toLowerCase())} yet`}>
      Objects appear here as soon as they are created{namespace && ` in namespace ${namespace}`}.
    </Empty>
  );
}

function Rows(props: RowsProps) {
  const {table, resource, title, hasNamespace} = props;
  const {query} = useLocation();
  const [filter, state, order, wide] =
    ['filter', 'state', 'sort', 'wide'].map((name) => query.get(name) ?? '');
  const hasDetails = useMemo(() => table.rows.some((row) => row.message), [table.rows]);
  const fields = useMemo(
    () => [...fieldsOf(table.columns, hasNamespace, !!wide), ...(hasDetails ? [DETAILS] : [])],
    [table.columns, hasNamespace, wide, hasDetails],
  );
  const sort = useMemo(() => sorter(fields, order), [fields, order]);
  const sorted = useMemo(() => sort(table.rows), [sort, table.rows]);
  const rows = useMemo(
    () => filterRows(state ? sorted.filter((row) => row.state === state) : sorted, filter),
    [sorted, state, filter],
  );
  if (rows.length === 0 && table.isComplete) return <NoRows {...props} />;
  return (
    <VirtualTable label={title} sample={table.rows} {...{rows, fields, resource, order}}
      onOrder={(next) => setQuery({sort: next})} />
  );
}

function summaryOf(table: Table | undefined, scope: string) {
  if (!table) return '\u00a0';
  if (table.isTruncated) return `More than ${formatNumber(50000)} objects${scope}`;
  const count = plural(table.rows.length, 'object');
  return table.isComplete ? count + scope : <span data-loading>{count} so far…</span>;
}

function CreateButton({resource, namespace}: {resource: Ref; namespace: string}) {
  const kind = `${resource.group}/${resource.version}/${resource.plural}`;
  const to = withQuery('/plan', {kind, namespace});
  return (
    <ActionButton variant="primary" icon="plus" needs={['create', qualified(resource), namespace]}
      onClick={() => navigate(to)}>Create</ActionButton>
  );
}

export default function ListPage({params: {group, version, plural: name}}: RouteProps) {
  const {query} = useLocation();
  const resource = useMemo(() => ({group, version, plural: name}), [group, version, name]);
  const kind = findKind(useKinds().data, resource);
  const isNamespaced = kind?.namespaced ?? true;
  const namespace = (isNamespaced && query.get('namespace')) || '';
  const labelSelector = query.get('selector') ?? '';
  const result = useTable(withQuery(objectPath({...resource, namespace}), {labelSelector}));
  const table = result.data;
  const title = kind ? titleOf(kind) : name[0].toUpperCase() + name.slice(1);
  const scope = namespace ? ` in namespace ${namespace}` : '';
  const hasNamespace = !namespace && !!table?.rows[0]?.object.metadata.namespace;
  const create = kind?.verbs.includes('create') && <CreateButton {...{resource, namespace}} />;
  return (
    <Page fill title={title} summary={summaryOf(table, scope)} actions={create}
      crumbs={[{label: 'All kinds', to: '/objects'}]}
      command={commandOf(resource, isNamespaced, query)}>
      <Toolbar isNamespaced={!!kind?.namespaced} isForbidden={result.error?.code === 403}
        hasWide={!!table?.columns.some((column) => column.priority > 0)} />
      {table?.isTruncated && (
        <Notice state="warning" title="This list is incomplete and is not updated">
          Select a namespace or enter a label selector to see a complete, live list.
        </Notice>
      )}
      <Card flush className="fill">
        {!!table?.rows.length && <StateButtons rows={table.rows} />}
        <Async of={result} what="these objects">
          {(data) => <Rows table={data} {...{resource, title, hasNamespace, kind}} />}
        </Async>
      </Card>
    </Page>
  );
}

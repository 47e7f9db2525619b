import { useGet, withQuery } from '../../api';
import { navigate, setQuery, useLocation } from '../../app/router';
import { Async, Button, Card, Column, Empty, formatTime, Notice, Page } from '../../ui';
import { plural, StateLabel, Table } from '../../ui';
import { commandOf, Filters, searchOf } from './Filters';
import { AuditRecord, OUTCOMES, RecordPanel, what, who } from './Record';
import { Verify } from './Verify';
import './audit.css';

const AUDIT = '/tutti/v1/audit';
const PAGE_SIZE = 100;
const REFRESH_MS = 3000;

interface Records {
  items: AuditRecord[];
  more: boolean;
  next: number;
  incomplete: boolean;
}

function Outcome({ outcome, count }: AuditRecord) {
  return <StateLabel state={OUTCOMES[outcome]}>{outcome}{count && ` ${count} times`}</StateLabel>;
}

const COLUMNS: Column<AuditRecord>[] = [
  { header: 'Time', cell: ({ time }) => <time dateTime={time}>{formatTime(time)}</time> },
  { header: 'User', cell: (record) => <strong>{who(record)}</strong> },
  { header: 'Verb', cell: (record) => record.verb },
  {
    header: 'Object',
    cell: (record) => <>{what(record)} <span className="muted">{record.object?.namespace}</span></>,
  },
  { header: 'Outcome', cell: Outcome },
  {
    header: 'Detail',
    cell: ({ changes, detail }) => (
      <div className="muted truncate">{changes?.map(({ path }) => path).join(', ') ?? detail}</div>
    ),
  },
];

function Pager({ page, isNewest }: { page: Records; isNewest: boolean }) {
  const go = (before: string) => {
    const query = new URLSearchParams(location.search);
    query.delete('record');
    query.delete('before');
    navigate(withQuery(`/audit?${query}`, { before }));
  };
  return (
    <div className="row audit-pager">
      <span className="grow muted">{plural(page.items.length, 'record')}, newest first</span>
      {!isNewest && <Button size="small" onClick={() => go('')}>Newest</Button>}
      {page.more && <Button size="small" onClick={() => go(String(page.next))}>Older</Button>}
    </div>
  );
}

export default function Audit() {
  const { query } = useLocation();
  const search = searchOf(query);
  const [before, selected] = [query.get('before') ?? '', query.get('record') ?? ''];
  const path = withQuery(AUDIT, { ...search, newestFirst: true });
  const result = useGet<Records>(withQuery(path, { before, limit: PAGE_SIZE }),
    { refreshMs: before ? undefined : REFRESH_MS });
  // New records push the selected one off the page, and its URL must still show it.
  const isSelected = ({ id }: AuditRecord) => String(id) === selected;
  const listed = result.data?.items.find(isSelected);
  const single = useGet<Records>(result.data && !listed && /^\d+$/.test(selected)
    ? withQuery(path, { before: Number(selected) + 1, limit: 1 }) : null);
  const record = listed ?? single.data?.items.find(isSelected);
  const list = (page: Records) => (
    <>
      {page.incomplete && (
        <Notice state="warning" title="This server's copy of the log has gaps">
          Some records may be missing. Verify the log to see which.
        </Notice>
      )}
      <Table label="Audit records" columns={record ? COLUMNS.slice(0, -1) : COLUMNS}
        rows={page.items} rowKey={({ id }) => String(id)} selected={selected}
        onSelect={({ id }) => setQuery({ record: String(id) })} empty={(
          <Empty icon="search" title={page.more ? 'No match so far' : 'No matching records'}>
            {page.more ? 'Select Older to continue the search.'
              : 'Names must match exactly. Remove a filter, or include controllers.'}
          </Empty>
        )} />
      <Pager page={page} isNewest={!before} />
    </>
  );
  return (
    <Page fill title="Audit" summary="Who did what to which object, and when." actions={<Verify />}
      command={commandOf(search)}>
      <Filters search={search} />
      <div className="split">
        <Card flush className="audit-list">
          <Async of={result} what="the audit log">{list}</Async>
        </Card>
        {record && <RecordPanel record={record} onClose={() => setQuery({ record: '' })} />}
      </div>
    </Page>
  );
}

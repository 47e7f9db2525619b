// The events of an execution, one page at a time.
import { useEffect } from 'react';
import { useGet } from '../../api';
import type { ObjectProps } from '../../app/area';
import { useQuery } from '../../app/router';
import { Async, Button, Card, Code, Column, Empty, formatTime, Panel } from '../../ui';
import { plural, Section, Table } from '../../ui';
import { HistoryEvent, pathOf, pretty } from './api';
import './workflow.css';

const PAGE = 100;
const COLUMNS: Column<HistoryEvent>[] = [
  { header: 'ID', cell: (event) => event.id, width: 70 },
  { header: 'Type', cell: (event) => event.type },
  { header: 'State or error', cell: ({ details }) => `${details?.name ?? details?.error ?? ''}` },
  { header: 'Time', cell: (event) => formatTime(event.timeMs), end: true },
];

interface History {
  events: HistoryEvent[];
  metadata: { continue?: string };
}

export default function EventsTab({ object: { metadata, status } }: ObjectProps) {
  const [from, setFrom] = useQuery('from', '1');
  const [selected, select] = useQuery('event');
  const path = pathOf('executions', metadata.namespace, metadata.name);
  const history = useGet<History>(`${path}/history?limit=${PAGE}&continue=${+from || 1}`);
  const count = status?.eventCount ?? 0;
  const next = history.data?.metadata.continue;
  useEffect(() => {
    if (history.data && !next) history.reload();
  }, [count]);
  const event = history.data?.events.find(({ id }) => id === +selected);
  const goTo = (id: number) => setFrom(`${Math.max(1, id)}`);
  const atStart = +from <= 1 && 'This is the first page';
  const atEnd = !next && 'This is the last page';
  const actions = (
    <>
      <Button size="small" disabledReason={atStart} onClick={() => goTo(1)}>First</Button>
      <Button size="small" disabledReason={atStart} onClick={() => goTo(+from - PAGE)}>
        Previous
      </Button>
      <Button size="small" disabledReason={atEnd} onClick={() => goTo(+next!)}>Next</Button>
      <Button size="small" disabledReason={atEnd} onClick={() => goTo(count - PAGE + 1)}>
        Last
      </Button>
    </>
  );
  return (
    <div className="split wf-events">
      <Card title={plural(count, 'event')} actions={actions} flush>
        <Async of={history} what="the events">
          {({ events }) => (
            <Table label="Events" columns={COLUMNS} rows={events} rowKey={({ id }) => `${id}`}
              selected={selected} onSelect={({ id }) => select(`${id}`)}
              empty={<Empty title="No events">The execution has not started yet.</Empty>} />
          )}
        </Async>
      </Card>
      {event && (
        <Panel title={event.type} subtitle={`Event ${event.id}`} onClose={() => select('')}>
          <Section><Code>{pretty(event.details ?? {})}</Code></Section>
        </Panel>
      )}
    </div>
  );
}

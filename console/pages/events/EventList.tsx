// A page of stored events or dead letters, with a panel that traces the selected one.
import { ReactNode } from 'react';
import { objectPath, Ref, State, useGet, withQuery } from '../../api';
import { useQuery } from '../../app/router';
import { Ago, Async, Button, Card, Code, Column, Panel, Section, shellQuote } from '../../ui';
import { StateLabel, Table } from '../../ui';

const PAGE = 50;
const REFRESH = { refreshMs: 2000 };
const OUTCOMES: Record<string, [State, string]> = {
  Delivered: ['ready', 'Delivered'], Pending: ['progressing', 'Pending'],
  Retrying: ['warning', 'Retrying'], DeadLetter: ['failed', 'Dead letter'],
  FilteredOut: ['waiting', 'Filtered out'], Skipped: ['waiting', 'Skipped'],
};

export interface Item {
  offset: number;
  time: string;
  event: Record<string, any>;
}

interface Listing {
  items: Item[];
  firstOffset: number;
  nextOffset: number;
  continueFrom: number;
}

interface Traced extends Item {
  subscriptions: { name: string; outcome: string; detail: string }[];
}

interface Props {
  objectRef: Ref;
  subresource: string;
  /** The Topic to which the events were published. */
  topic: string;
  title: string;
  /** Follow the common columns. */
  columns: Column<Item>[];
  empty: ReactNode;
  actions?: ReactNode;
}

const COLUMNS: Column<Item>[] = [
  { header: 'Offset', cell: ({ offset, event }) => event.tuttioffset ?? offset },
  { header: 'Time', cell: ({ time }) => <Ago time={time} /> },
  { header: 'Type', cell: ({ event }) => <strong>{event.type}</strong> },
  { header: 'Subject', cell: ({ event }) => event.subject },
];

function Details(props: { item: Item; namespace: string; topic: string; onClose: () => void }) {
  const { item: { event, offset }, namespace, topic, onClose } = props;
  const path = withQuery('/tutti/v1/events/trace', { namespace, topic, id: event.id });
  const trace = useGet<{ items: Traced[] }>(path, { refreshMs: 10000 });
  const outcomes = ({ items }: { items: Traced[] }) => {
    const found = items.find((one) => one.offset === Number(event.tuttioffset ?? offset));
    if (!found) return <p className="muted">The event was not found in the Topic.</p>;
    if (!found.subscriptions.length) return <p className="muted">No subscriptions</p>;
    return found.subscriptions.map(({ name, outcome, detail }) => (
      <div key={name}>
        <div className="row">
          <span className="grow">{name}</span>
          <StateLabel state={OUTCOMES[outcome][0]}>{OUTCOMES[outcome][1]}</StateLabel>
        </div>
        {detail && <p className="muted small">{detail}</p>}
      </div>
    ));
  };
  return (
    <Panel title={event.type} subtitle={`ID ${event.id}`} icon="bolt" onClose={onClose}
      command={`tuttictl events trace -n ${shellQuote(namespace)} -- ${shellQuote(event.id)}`}>
      <Section title="Deliveries"><Async of={trace} what="the trace">{outcomes}</Async></Section>
      <Section title="Event"><Code>{JSON.stringify(event, null, 2)}</Code></Section>
    </Panel>
  );
}

export function EventList(props: Props) {
  const { objectRef, subresource, topic, title, columns, empty, actions } = props;
  const [chosen, choose] = useQuery('from');
  const [selected, select] = useQuery('offset');
  const path = objectPath(objectRef, subresource);
  const ends = useGet<Listing>(withQuery(path, { from: 'latest', limit: 1 }), REFRESH);
  const { firstOffset = 0, nextOffset = 0 } = ends.data ?? {};
  // Only the server can resolve an offset that predates a restore.
  const from = chosen ? Math.max(0, Number(chosen) || 0) : Math.max(firstOffset, nextOffset - PAGE);
  const page = useGet<Listing>(ends.data ? withQuery(path, { from, limit: PAGE }) : null, REFRESH);
  const end = page.data?.continueFrom ?? nextOffset;
  const start = page.data ? end - page.data.items.length : from;
  const item = page.data?.items.find((one) => `${one.offset}` === selected);
  const paging = (
    <>
      <Button size="small" disabledReason={start <= firstOffset && 'There are no older events'}
        onClick={() => choose(`${Math.max(firstOffset, start - PAGE)}`)}>Older</Button>
      <Button size="small" disabledReason={end >= nextOffset && 'There are no newer events'}
        onClick={() => choose(`${end}`)}>Newer</Button>
      {actions}
    </>
  );
  // A selection pins the page, so that new events do not move the selected one off it.
  const onSelect = ({ offset }: Item) => (choose(`${from}`), select(`${offset}`));
  return (
    <div className="split">
      <Card flush title={title} actions={paging}>
        <Async of={ends.data ? page : ends} what="the events">
          {({ items }) => (
            <Table label={title} rows={[...items].reverse()} rowKey={(one) => `${one.offset}`}
              columns={item ? COLUMNS : [...COLUMNS, ...columns]} empty={empty}
              selected={selected} onSelect={onSelect} />
          )}
        </Async>
      </Card>
      {item && (
        <Details item={item} namespace={objectRef.namespace!} topic={topic}
          onClose={() => select('')} />
      )}
    </div>
  );
}

import type { ObjectProps } from '../../app/area';
import { Column, Empty } from '../../ui';
import { EventList, Item } from './EventList';

const COLUMNS: Column<Item>[] = [
  { header: 'Source', cell: ({ event }) => event.source },
  { header: 'ID', cell: ({ event }) => event.id },
];

export default function TopicTab({ objectRef }: ObjectProps) {
  return (
    <EventList objectRef={objectRef} subresource="events" topic={objectRef.name} title="Events"
      columns={COLUMNS} empty={<Empty icon="bolt" title="The Topic retains no events" />} />
  );
}

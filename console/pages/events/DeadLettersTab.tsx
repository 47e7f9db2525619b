import { useState } from 'react';
import { objectPath, request } from '../../api';
import type { ObjectProps } from '../../app/area';
import { ActionButton, Column, ConfirmDialog, Empty, plural, toast } from '../../ui';
import { EventList, Item } from './EventList';

const COLUMNS: Column<Item>[] = [
  { header: 'Reason', cell: ({ event }) => event.tuttierror },
  { header: 'Attempts', cell: ({ event }) => event.tuttiattempts, end: true },
];

function Redrive({ objectRef, object }: ObjectProps) {
  const [isOpen, setOpen] = useState(false);
  const redrive = async () => {
    const { count } = await request('POST', objectPath(objectRef, 'redrive'));
    toast(`Redriving ${plural(count, 'dead letter')}`);
  };
  return (
    <>
      <ActionButton size="small" icon="refresh" onClick={() => setOpen(true)}
        disabledReason={!object.status?.deadLetters && 'There are no dead letters'}
        needs={['create', 'subscriptions.events.tutti.dev/redrive', objectRef.namespace]}>
        Redrive
      </ActionButton>
      {isOpen && (
        <ConfirmDialog title={`Redrive the dead letters of ${objectRef.name}`} confirm="Redrive"
          onConfirm={redrive} onClose={() => setOpen(false)}>
          <p>All of them are delivered again. An event that fails becomes a new dead letter.</p>
        </ConfirmDialog>
      )}
    </>
  );
}

export default function DeadLettersTab(props: ObjectProps) {
  return (
    <EventList objectRef={props.objectRef} subresource="deadletters" title="Dead letters"
      topic={props.object.spec.topic} columns={COLUMNS} actions={<Redrive {...props} />}
      empty={<Empty icon="check" title="No dead letters" />} />
  );
}

import {ApiObject, objectPath, useTable, withQuery} from '../../api';
import type {ObjectProps} from '../../app/area';
import {Ago, Async, Card, Empty, StateLabel, Table} from '../../ui';

const timeOf = (event: ApiObject): string =>
  event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ??
    event.metadata.creationTimestamp;

export default function Events({objectRef, object}: ObjectProps) {
  const {namespace} = objectRef;
  const events = useTable(withQuery(
    objectPath({group: '', version: 'v1', plural: 'events', namespace}),
    {includeObject: 'Object', fieldSelector: `involvedObject.uid=${object.metadata.uid}`}));
  const empty = (
    <Empty icon="activity" title="No recent events">
      Controllers report their actions and problems here. Events expire, but History keeps changes.
    </Empty>
  );
  return (
    <Card flush>
      <Async of={events} what="the events">{({rows}) => (
        <Table label="Events" empty={empty} rowKey={(event) => event.metadata.uid!}
          rows={rows.map((row) => row.object).sort((a, b) => timeOf(b).localeCompare(timeOf(a)))}
          columns={[
            {header: 'Reason', width: 220, cell: ({type, reason}) =>
              <StateLabel state={type === 'Warning' ? 'warning' : 'ready'}>{reason}</StateLabel>},
            {header: 'Message', cell: (event) => event.message},
            {header: 'Source', cell: (e) => e.source?.component ?? e.reportingComponent},
            {header: 'Count', end: true, cell: (event) => event.series?.count ?? event.count ?? 1},
            {header: 'Last seen', end: true, cell: (event) => <Ago time={timeOf(event)} />},
          ]} />
      )}</Async>
    </Card>
  );
}

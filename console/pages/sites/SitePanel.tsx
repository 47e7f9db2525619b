import { Row } from '../../api';
import { Link, objectUrl } from '../../app/router';
import { Ago, Async, Facts, LinkButton, Notice, Panel, Section, shellQuote } from '../../ui';
import { StateLabel } from '../../ui';
import { formatMemory, GROUP, OpenSite, stateOf, useSiteObjects } from './site';

const LISTED_MAX = 100;

function Delivery({ object: { metadata, spec, status = {} }, state }: Row) {
  const { kind, metadata: { namespace, name } = metadata } = spec.object;
  const reported = status.state === 'Refused' ? 'failed' : state;
  return (
    <div>
      <div className="row">
        <div className="grow">
          <Link to={objectUrl({ ...GROUP, plural: 'deliveries', ...metadata })}>{name}</Link>
          <div className="muted small">{kind} in {namespace}</div>
        </div>
        <StateLabel state={status.state ? reported : 'waiting'}>
          {status.state ?? 'Pending'}
        </StateLabel>
      </div>
      {status.message && <p className="small">{status.message}</p>}
    </div>
  );
}

export function SitePanel({ row, onClose }: { row: Row; onClose: () => void }) {
  const { metadata: { name }, status = {} } = row.object;
  const { free = {}, allocatable = {}, lastHeartbeatTime: heartbeat } = status;
  const deliveries = useSiteObjects('deliveries', `site-${name}`);
  const [state, word] = stateOf(row);
  return (
    <Panel title={name} subtitle="Site" icon="globe" state={state} stateLabel={word}
      onClose={onClose} command={`tuttictl describe site ${shellQuote(name)}`}>
      <Section>
        {row.message && <Notice state={state}>{row.message}</Notice>}
        <Facts items={[
          ['Last heartbeat', heartbeat ? <Ago time={heartbeat} /> : 'Never'],
          ['Round trip', status.roundTripMs && `${status.roundTripMs} ms`],
          ['Free CPU', free.cpu && `${free.cpu} of ${allocatable.cpu}`],
          ['Free memory',
            free.memory && `${formatMemory(free.memory)} of ${formatMemory(allocatable.memory)}`],
          ['Version', status.version],
        ]} />
        <div className="row">
          {state === 'ready' && <OpenSite name={name} />}
          <LinkButton to={objectUrl({ ...GROUP, plural: 'sites', name })}>Details</LinkButton>
        </div>
      </Section>
      <Section title={state === 'ready' ? 'Placed objects' : 'Placed objects, as last reported'}>
        <Async of={deliveries} what="the placed objects">
          {({ rows }) => (
            <>
              {!rows.length && <p className="muted">No Placement has sent an object here.</p>}
              {rows.slice(0, LISTED_MAX).map((one) => <div key={one.key}>{Delivery(one)}</div>)}
              {rows.length > LISTED_MAX && <p>and {rows.length - LISTED_MAX} more</p>}
            </>
          )}
        </Async>
      </Section>
    </Panel>
  );
}

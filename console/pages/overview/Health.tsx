// Shows the control plane, and the objects of the main kinds by state.
import { objectUrl } from '../../api';
import { Link } from '../../app/router';
import { Card, formatNumber, Icon, kindIcon, StateIcon, StateLabel, STATES } from '../../ui';
import { refOfId } from '../../why/Why';
import type { Diagnosis, Tally } from './types';

/** Resources that are shown whenever they exist. Others appear if an object is not ready. */
const MAIN = ['stacks', 'deployments', 'statefulsets', 'daemonsets', 'jobs', 'pods', 'executions',
  'servers', 'nodes', 'sites'];

function pluralOf({ kind, resource = '' }: Tally): string {
  const words = kind.replace(/([a-z])([A-Z])/g, (_, a, b) => `${a} ${b.toLowerCase()}`);
  const isRegular = resource.startsWith(kind.toLowerCase());
  return isRegular ? words + resource.slice(kind.length) : words.replace(/y$/, 'ies');
}

function Row({ tally, namespace }: { tally: Tally; namespace: string }) {
  const present = STATES.filter((state) => tally.states[state] > 0);
  return (
    <li className="overview-kind">
      <div className="row">
        <Icon name={kindIcon(tally.kind)} />
        <Link className="truncate" to={objectUrl({ ...refOfId(tally), namespace })}>
          {pluralOf(tally)}
        </Link>
        <span className="grow" />
        {present.map((state) => (
          <span key={state} className="overview-count">
            <StateIcon state={state} />{formatNumber(tally.states[state])}
          </span>
        ))}
      </div>
      <div className="overview-bar" aria-hidden>
        {present.map((state) => (
          <i key={state} className={`is-${state}`} style={{ flexGrow: tally.states[state] }} />
        ))}
      </div>
      {tally.partial && (
        <p className="muted small">
          Only some of {formatNumber(tally.total)} were checked. Select a namespace.
        </p>
      )}
    </li>
  );
}

export function Kinds({ kinds, namespace }: { kinds: Tally[]; namespace: string }) {
  const rank = ({ resource = '' }: Tally) => (MAIN.indexOf(resource) + 1) || MAIN.length + 1;
  const shown = kinds
    .filter((one) => MAIN.includes(one.resource!) || one.partial ||
      one.states.failed + one.states.warning > 0)
    .sort((a, b) => rank(a) - rank(b));
  return (
    <Card flush title="Resources" actions={<Link to="/objects">All kinds</Link>}>
      {shown.length === 0 && <p className="overview-more muted">Nothing is deployed yet.</p>}
      <ul className="overview-list">
        {shown.map((one) => (
          <Row key={`${one.apiVersion}/${one.kind}`} tally={one} namespace={namespace} />
        ))}
      </ul>
    </Card>
  );
}

const SERVER_WORDS: Record<string, string> = { failed: 'No response', warning: 'Disconnected' };

export function ControlPlane({ diagnosis, error }: { diagnosis?: Diagnosis; error?: Error }) {
  return (
    <Card flush title="Control plane">
      {error && <p className="overview-more muted">Cannot check the servers: {error.message}</p>}
      <ul className="overview-list">
        {!error && diagnosis?.servers.map(({ name, state, role, version }) => (
          <li key={name} className="row overview-server">
            <Icon name="server" /><b>{name}</b>
            <span className="grow muted truncate">
              {name === diagnosis.leader ? 'leader' : role}{version && ` · ${version}`}
            </span>
            <StateLabel state={state}>{SERVER_WORDS[state]}</StateLabel>
          </li>
        ))}
      </ul>
    </Card>
  );
}

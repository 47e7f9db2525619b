// Explains one node: why it is not ready, what it blocks, and what it is related to.
import { Link, objectUrl } from '../../app/router';
import { urgency } from '../../graph/types';
import { Ago, Facts, kindIcon, Notice, Panel, Section, StateLabel } from '../../ui';
import { useWhy, Why } from '../../why/Why';
import { addressOf, commandFor, findBlocked, GraphDocument, labelOf } from './document';
import { ViewEdge, ViewNode } from './document';

const LISTED_MAX = 8;

/** The title of each list, the type of its edges, and the end at which the node itself is. */
const RELATIONS: [string, ViewEdge['type'], 'from' | 'to'][] = [
  ['Needs', 'needs', 'from'],
  ['Needed by', 'needs', 'to'],
  ['Owned by', 'owns', 'to'],
  ['Owns', 'owns', 'from'],
  ['Selects', 'selects', 'from'],
  ['Selected by', 'selects', 'to'],
  ['Runs on', 'runsOn', 'from'],
  ['Runs', 'runsOn', 'to'],
  ['Placed at', 'placedAt', 'from'],
  ['Placed here', 'placedAt', 'to'],
];

interface NodePanelProps {
  graph: GraphDocument;
  node: ViewNode;
  onSelect: (id: string) => void;
  onClose?: () => void;
}

function NodeList(props: { title: string; nodes: ViewNode[]; onSelect: (id: string) => void }) {
  const { title, nodes, onSelect } = props;
  if (nodes.length === 0) return null;
  return (
    <Section title={title}>
      <ul className="stack-nodes">
        {[...nodes].sort((a, b) => urgency(a) - urgency(b)).slice(0, LISTED_MAX).map((node) => (
          <li key={node.id}>
            <button type="button" title={node.message} onClick={() => onSelect(node.id)}>
              <span className="grow truncate">{labelOf(node)}</span>
              {node.state && <StateLabel state={node.state} />}
            </button>
          </li>
        ))}
      </ul>
      {nodes.length > LISTED_MAX && <p className="muted">and {nodes.length - LISTED_MAX} more</p>}
    </Section>
  );
}

function Explanation({ node }: { node: ViewNode }) {
  const text = node.cause ?? node.message;
  const address = addressOf(node);
  // In these steps, the Stack knows the reason and the object itself may well be ready.
  const isOwn = /^(Waiting|Drifted)$/.test(node.stack?.step ?? '');
  const why = useWhy(address && !isOwn && node.state !== 'ready' ? address : null).data;
  if (node.state === 'ready' || !(text || why?.blocked)) return null;
  return (
    <Section title="Why it is not ready">
      {why?.blocked ? <Why objectRef={address!} bare /> : (
        <Notice state={node.state}>{text!.startsWith('for ') ? `Waits ${text}` : text}</Notice>
      )}
    </Section>
  );
}

export function NodePanel({ graph, node, onSelect, onClose }: NodePanelProps) {
  const byId = new Map(graph.nodes.map((one) => [one.id, one]));
  const blocked = node.state === 'ready' ? [] : findBlocked(graph, node.id);
  const address = addressOf(node);
  const related = (type: ViewEdge['type'], end: 'from' | 'to') => graph.edges
    .filter((edge) => edge.type === type && edge[end] === node.id)
    .map(({ from, to, state, message }) => {
      const other = byId.get(end === 'from' ? to : from)!;
      return state ? { ...other, state, message } : other;
    })
    .filter((other) => !blocked.includes(other));
  const absence = node.exists === false ? 'does not exist' : 'no permission to read it';
  const object = address
    ? <Link to={objectUrl(address)}>{node.name}</Link>
    : `${node.name} (${absence})`;
  const since = node.stack?.since;
  return (
    <Panel title={labelOf(node)} subtitle={node.kind} icon={kindIcon(node.kind)} state={node.state}
      command={commandFor('why', node)} onClose={onClose}>
      <Explanation node={node} />
      <NodeList title="Blocks" nodes={blocked} onSelect={onSelect} />
      {RELATIONS.map(([title, type, end]) => (
        <NodeList key={title} title={title} nodes={related(type, end)} onSelect={onSelect} />
      ))}
      <NodeList title="Resources" onSelect={onSelect}
        nodes={graph.nodes.filter((one) => one.stack?.id === node.id)} />
      <Section>
        <Facts items={[
          ['Object', object],
          ['Namespace', node.namespace],
          ['Step', node.stack?.step && <>{node.stack.step}, <Ago time={since} /></>],
        ]} />
      </Section>
    </Panel>
  );
}

// The event graph of a namespace with its warnings, as the server computes them.
import { useMemo } from 'react';
import { useLive, withQuery } from '../../api';
import { objectUrl, useQuery } from '../../app/router';
import { GraphEdge, GraphNode, GraphState, GraphView } from '../../graph';
import { Async, Empty, Facts, LinkButton, Notice, Panel, Section } from '../../ui';

interface Node {
  id: string;
  kind: string;
  name: string;
  apiVersion?: string;
  resource?: string;
  namespace?: string;
  state?: GraphState;
  message?: string;
}

interface Document {
  nodes: Node[];
  edges: { from: string; to: string; relation: string; type?: string; loop?: boolean }[];
  warnings: { reason: string; node: string; message: string }[];
  truncated: boolean;
}

const ICONS: Record<string, string> = {
  Topic: 'database', Subscription: 'fork', StateMachine: 'workflow', ObjectSource: 'box',
  WorkflowSchedule: 'calendar', Publisher: 'user', URL: 'globe', Service: 'network',
  Function: 'bolt',
};

/** Draws all types that a node publishes to a Topic as one edge. */
function draw({ nodes, edges, warnings }: Document) {
  const arrows = new Map<string, GraphEdge>();
  for (const { from, to, relation, type, loop } of edges) {
    const old = arrows.get(`${from} ${to}`);
    const label = old?.label ? `${old.label.replace(/, …$/, '')}, …` : type;
    const state = loop ? 'warning' : old?.state;
    arrows.set(`${from} ${to}`, { from, to, relation, label, state });
  }
  const boxes = nodes.map(({ id, kind, name, state }): GraphNode => {
    const reason = warnings.find((warning) => warning.node === id)?.reason;
    return {
      id, label: name, detail: kind, icon: ICONS[kind], stateLabel: reason,
      state: reason && state !== 'failed' ? 'warning' : state,
    };
  });
  return { nodes: boxes, edges: [...arrows.values()] };
}

function Details({ graph, node, onClose }: { graph: Document; node: Node; onClose: () => void }) {
  const [group, version] = `core/${node.apiVersion}`.split('/').slice(-2);
  const typesAt = (end: 'from' | 'to') => [...new Set(graph.edges
    .filter((edge) => edge[end] === node.id && edge.type).map((edge) => edge.type))].join(', ');
  const { resource: plural, namespace, name } = node;
  return (
    <Panel title={name} subtitle={node.kind} state={node.state} onClose={onClose}>
      <Section>
        {node.message && <Notice state={node.state}>{node.message}</Notice>}
        <Facts items={[['Publishes', typesAt('from')], ['Receives', typesAt('to')]]} />
        {plural && (
          <LinkButton to={objectUrl({ group, version, plural, namespace, name })}>Open</LinkButton>
        )}
      </Section>
    </Panel>
  );
}

function Drawing({ graph }: { graph: Document }) {
  const [id, select] = useQuery('node');
  const drawing = useMemo(() => draw(graph), [graph]);
  const node = graph.nodes.find((one) => one.id === id);
  if (graph.nodes.length === 0) return <Empty icon="bolt" title="No topics in this namespace" />;
  return (
    <>
      {graph.truncated && (
        <Notice state="warning" title="The graph is incomplete">
          It is too large, or you do not have permission to read all producers.
        </Notice>
      )}
      {graph.warnings.length > 0 && (
        <Notice state="warning" title="Warnings">
          <ul className="events-warnings" tabIndex={0} aria-label="Warnings">
            {graph.warnings.map(({ reason, message }, index) => (
              <li key={index}><strong>{reason}:</strong> {message.replaceAll(' -> ', ' → ')}</li>
            ))}
          </ul>
        </Notice>
      )}
      <div className="split events-graph">
        <div className="card">
          <GraphView {...drawing} label="Event graph" selected={node?.id}
            onSelect={(next) => select(next ?? '')} />
        </div>
        {node && <Details graph={graph} node={node} onClose={() => select('')} />}
      </div>
    </>
  );
}

export function EventGraph({ namespace }: { namespace: string }) {
  const result = useLive<Document>(withQuery('/tutti/v1/events/graph', { namespace }));
  return <Async of={result} what="the event graph">{(graph) => <Drawing graph={graph} />}</Async>;
}

// The graph of an object, with a panel that explains the selected node.
import { useMemo } from 'react';
import type { ObjectProps } from '../../app/area';
import { useQuery } from '../../app/router';
import { GraphView } from '../../graph';
import { VISIBLE_MAX } from '../../graph/collapse';
import { urgency } from '../../graph/types';
import { Async, Notice, Segmented } from '../../ui';
import { draw, GraphDocument, useGraph } from './document';
import { NodePanel } from './NodePanel';
import './stack.css';

const LAYERS = [{ value: 'resources', label: 'Resources' }, { value: 'all', label: 'All layers' }];

/** Returns the node to explain until the user selects one: the worst that is stuck, or the root. */
function findSubject({ nodes }: GraphDocument) {
  const stuck = nodes.filter((node) => node.cause && node.role !== 'related');
  return stuck.sort((a, b) => urgency(a) - urgency(b))[0] ?? nodes[0];
}

function Graph({ graph }: { graph: GraphDocument }) {
  const [id, select] = useQuery('node');
  const [layers, setLayers] = useQuery('layers', 'resources');
  const [root] = graph.nodes;
  const isStack = root.kind === 'Stack';
  const hasAllLayers = !isStack || layers === 'all';
  const drawing = useMemo(() => draw(graph, hasAllLayers), [graph, hasAllLayers]);
  const chosen = graph.nodes.find((node) => node.id === id);
  const node = chosen ?? findSubject(graph);
  // Selecting a node expands its group, which a change of state must not do.
  const selected = chosen || (node !== root && drawing.nodes.length <= VISIBLE_MAX)
    ? node.id : undefined;
  const controls = isStack &&
    <Segmented label="Layers" value={layers} options={LAYERS} onChange={setLayers} />;
  return (
    <>
      {graph.truncated && (
        <Notice state="warning" title="The graph is incomplete">
          The server could not read all related objects. Open a part to see its own graph.
        </Notice>
      )}
      <div className="split stack-graph">
        <div className="card">
          <GraphView {...drawing} label={`Graph of ${root.name}`} controls={controls}
            selected={selected} onSelect={(next) => select(next ?? '')} />
          {hasAllLayers && graph.forbidden.length > 0 && (
            <p className="stack-graph-hidden muted small">
              You do not have permission to read {graph.forbidden.join(', ')}, so the graph may be
              incomplete.
            </p>
          )}
        </div>
        <NodePanel key={node.id} graph={graph} node={node}
          onSelect={select} onClose={chosen && (() => select(''))} />
      </div>
    </>
  );
}

export default function GraphTab({ objectRef }: ObjectProps) {
  const result = useGraph(objectRef);
  return <Async of={result} what="the graph">{(graph) => <Graph graph={graph} />}</Async>;
}

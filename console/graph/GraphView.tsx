// Draws a directed graph from top to bottom, with zoom, search and a table form. It fills its
// container, which must have a height.
import { ReactNode, useMemo } from 'react';
import { useQuery } from '../app/router';
import { Button, Filter, IconName, StateLabel } from '../ui';
import { Canvas } from './Canvas';
import { EdgeAction } from './Edges';
import { GraphTable } from './GraphTable';
import { GraphEdge, GraphGroup, GraphNode, STATES } from './types';
import { useDrawing } from './useDrawing';
import { useViewport } from './useViewport';
import './graph.css';

export interface GraphViewProps {
  nodes: GraphNode[];
  edges: GraphEdge[];
  groups?: GraphGroup[];
  /** The identifier of the selected node or group. */
  selected?: string;
  /** Receives undefined when the user clears the selection. */
  onSelect?: (id: string | undefined) => void;
  /** The accessible name. */
  label?: string;
  /** Replaces the number of nodes in each state in the footer. */
  legend?: ReactNode;
  /** Additional controls in the toolbar. */
  controls?: ReactNode;
  edgeAction?: EdgeAction;
}

function Counts({ nodes }: { nodes: GraphNode[] }) {
  const counts = [...STATES].reverse().map((state) => {
    const count = nodes.filter((node) => node.state === state).length;
    return count === 0 ? null : (
      <span key={state} className="row">
        <StateLabel state={state} /> <b>{count}</b>
      </span>
    );
  });
  return <>{counts}</>;
}

function Tool(props: { icon: IconName; name: string; isOn?: boolean; onClick: () => void }) {
  const { icon, name, isOn, onClick } = props;
  return <Button variant="ghost" {...{ icon, onClick }} aria-label={name} aria-pressed={isOn} />;
}

export function GraphView(props: GraphViewProps) {
  const { nodes, edges, groups, selected, onSelect, edgeAction } = props;
  const graph = useMemo(() => ({ nodes, edges, groups: groups ?? [] }), [nodes, edges, groups]);
  const [text, setText] = useQuery('find');
  const [form, setForm] = useQuery('form');
  const drawing = useDrawing(graph, edgeAction !== undefined, selected);
  const viewport = useViewport(drawing.layout);
  const all = [...nodes, ...graph.groups];
  const has = ({ label, detail, state }: GraphNode) =>
    `${label} ${detail ?? ''} ${state ?? ''}`.toLowerCase().includes(text.toLowerCase());
  const found = text ? all.filter(has) : [];
  const next = () => {
    const at = found.findIndex((node) => node.id === selected);
    if (found.length > 0) onSelect?.(found[(at + 1) % found.length].id);
  };
  const isTable = form === 'table';
  const shared = { selected, onSelect, matches: text ? has : undefined };
  return (
    <section className="graph" aria-label={props.label ?? 'Graph'}>
      <div className="graph-bar">
        <div onKeyDown={(event) => event.key === 'Enter' && next()}>
          <Filter label="Find in the graph" value={text} onChange={setText} />
        </div>
        <span role="status" className="muted small">{text && `${found.length} found`}</span>
        <div className="graph-tools">
          {props.controls}
          {!isTable && (
            <>
              <Tool icon="minus" name="Zoom out" onClick={() => viewport.zoomBy(0.8)} />
              <Tool icon="plus" name="Zoom in" onClick={() => viewport.zoomBy(1.25)} />
              <Tool icon="fit" name="Fit to the window" onClick={viewport.fit} />
            </>
          )}
          <Tool
            icon="table"
            name="Show as a table"
            isOn={isTable}
            onClick={() => setForm(isTable ? '' : 'table')}
          />
        </div>
      </div>
      <Canvas {...shared} {...{ drawing, viewport, edgeAction }} isHidden={isTable} />
      {isTable && <GraphTable {...shared} graph={graph} />}
      <div className="graph-legend">{props.legend ?? <Counts nodes={all} />}</div>
    </section>
  );
}

// Turns the input of <GraphView> into what is drawn, and keeps track of what is collapsed.
import { useEffect, useMemo, useState } from 'react';
import { addClusters, collapse, planFolding } from './collapse';
import { ancestry, DrawnEdge, layOut, Layout, liftEdges, shapeOf } from './layout';
import { Graph } from './types';

export interface Drawing {
  /** The visible nodes and frames. A collapsed group is a node. */
  graph: Graph;
  edges: DrawnEdge[];
  layout: Layout;
  collapsed: Set<string>;
  toggle: (group: string) => void;
}

/** Returns the drawing of `input`. Expands the groups around the node `revealed`. */
export function useDrawing(input: Graph, hasButtons: boolean, revealed?: string): Drawing {
  const members = useMemo(() => input.nodes.map((node) => node.id).join('\n'), [input]);
  const folding = useMemo(() => planFolding(input), [members]);
  const clustered = useMemo(() => addClusters(input, folding), [input, folding]);
  const [choices, setChoices] = useState<Map<string, boolean>>(new Map());
  const collapsed = useMemo(() => {
    const ids = clustered.groups.map((group) => group.id);
    return new Set(ids.filter((id) => choices.get(id) ?? folding.collapsed.has(id)));
  }, [clustered, choices]);
  const choose = (ids: string[], isCollapsed: boolean) =>
    setChoices((old) => new Map([...old, ...ids.map((id) => [id, isCollapsed] as const)]));
  useEffect(() => {
    const around = revealed ? ancestry(clustered)(revealed).slice(0, -1) : [];
    if (around.some((id) => collapsed.has(id))) choose(around, false);
  }, [revealed, folding]);

  const graph = useMemo(() => collapse(clustered, collapsed), [clustered, collapsed]);
  const edges = useMemo(() => liftEdges(graph, hasButtons), [graph, hasButtons]);
  const shape = useMemo(() => shapeOf(graph, edges), [graph, edges]);
  const layout = useMemo(() => layOut(graph, edges), [shape]);
  return { graph, edges, layout, collapsed, toggle: (id) => choose([id], !collapsed.has(id)) };
}

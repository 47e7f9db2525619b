// The input of <GraphView>. Positions are never part of it: the layout depends only on the
// identifiers, their order and the edges, so a change of state does not move a node.

export type GraphState = 'ready' | 'progressing' | 'waiting' | 'warning' | 'failed';

export interface GraphNode {
  id: string;
  label: string;
  /** The second line, such as the kind. */
  detail?: string;
  /** The name of an icon of the design system. */
  icon?: string;
  /** Omitted if the node has no state, as in an editor. `waiting` has a dashed border. */
  state?: GraphState;
  /** Replaces the state's default word, for example "Caught". */
  stateLabel?: string;
  /** A sentence that is shown beside the node, such as the cause of a failure. */
  note?: string;
  /** The identifier of the enclosing group. */
  group?: string;
  /** In a large graph, nodes of one category collapse together. Defaults to `detail`. */
  category?: string;
}

/** A frame around the nodes and groups that name it. It can be selected and can have edges. */
export type GraphGroup = GraphNode;

/** An arrow between nodes or groups. One that crosses a frame is drawn up to the frame. */
export interface GraphEdge {
  from: string;
  to: string;
  /** Distinguishes edges that have the same ends. Without it, such edges are drawn as one. */
  id?: string;
  /** Drawn on the edge. */
  label?: string;
  /** Names the relation in the table, for example "needs". Defaults to `label`. */
  relation?: string;
  line?: 'solid' | 'dashed' | 'dotted';
  /** Colours the edge, for example `ready` for a path that was taken. */
  state?: GraphState;
}

export interface Graph {
  nodes: GraphNode[];
  edges: GraphEdge[];
  groups: GraphGroup[];
}

export interface Point {
  x: number;
  y: number;
}

export interface Box extends Point {
  width: number;
  height: number;
}

/** Ordered by urgency. */
export const STATES: GraphState[] = ['failed', 'warning', 'progressing', 'waiting', 'ready'];

/** Returns the position of a node's state in STATES. A node without a state comes last. */
export function urgency(node: { state?: GraphState }): number {
  return node.state ? STATES.indexOf(node.state) : STATES.length;
}

/** Appends `value` to the list at `key`. */
export function append<K, V>(map: Map<K, V[]>, key: K, value: V): void {
  const list = map.get(key);
  if (list) list.push(value);
  else map.set(key, [value]);
}

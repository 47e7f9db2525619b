// Lays out a graph with nested frames. Each frame is laid out on its own and is then a single
// member of its parent.
import { Connection, layOutLevel, Level, Route } from './level';
import { append, Box, Graph, GraphEdge, Point } from './types';

export const NODE_WIDTH = 188;
export const NODE_HEIGHT = 52;
export const FRAME_HEADER = 40;
const FRAME_PADDING = 16;
const FRAME_WIDTH_MIN = 240;
const ROOT = '';

export interface Layout {
  width: number;
  height: number;
  boxes: Map<string, Box>;
  /** By the key of a DrawnEdge. */
  routes: Map<string, Route>;
}

/** An edge between two members of the same frame. */
export interface DrawnEdge extends Connection {
  edge: GraphEdge;
  frame: string;
}

/** Returns a function that lists a node's enclosing groups, outermost first, and then the node. */
export function ancestry(graph: Graph): (id: string) => string[] {
  const parents = new Map([...graph.nodes, ...graph.groups].map((node) => [node.id, node.group]));
  return (id) => {
    const path: string[] = [];
    let at: string | undefined = id;
    for (; at !== undefined && parents.has(at) && !path.includes(at); at = parents.get(at)) {
      path.unshift(at);
    }
    return path;
  };
}

/** Lifts each edge to the frame that contains both ends, and merges those that then coincide. */
export function liftEdges(graph: Graph, hasButtons: boolean): DrawnEdge[] {
  const pathOf = ancestry(graph);
  const drawn = new Map<string, DrawnEdge>();
  for (const edge of graph.edges) {
    const [source, target] = [pathOf(edge.from), pathOf(edge.to)];
    const fork = source.findIndex((id, index) => id !== target[index]);
    const depth = edge.from === edge.to ? source.length - 1 : fork;
    const [from, to] = [source[depth], target[depth]];
    const key = JSON.stringify([from, to, edge.id ?? edge.label]);
    if (from === undefined || to === undefined || drawn.has(key)) continue;
    const text = edge.label ? Math.min(150, edge.label.length * 6.6 + 12) : 0;
    const labelWidth = text + (hasButtons ? 26 : 0);
    drawn.set(key, { key, from, to, labelWidth, edge, frame: source[depth - 1] ?? ROOT });
  }
  return [...drawn.values()];
}

/** Returns a text that changes exactly when the layout must be computed again. */
export function shapeOf(graph: Graph, edges: DrawnEdge[]): string {
  const members = [graph.nodes, graph.groups].map((list) => list.map((n) => [n.id, n.group]));
  return JSON.stringify([members, edges.map((edge) => [edge.key, edge.labelWidth])]);
}

/** Returns the absolute positions of all nodes, frames and edges. */
export function layOut(graph: Graph, edges: DrawnEdge[]): Layout {
  const frames = new Set(graph.groups.map((group) => group.id));
  const members = new Map<string, string[]>();
  const connections = new Map<string, DrawnEdge[]>();
  for (const { id, group } of [...graph.nodes, ...graph.groups]) {
    append(members, group !== undefined && frames.has(group) ? group : ROOT, id);
  }
  for (const edge of edges) append(connections, edge.frame, edge);

  const levels = new Map<string, Level>();
  const measure = (frame: string): Level => {
    const sized = (members.get(frame) ?? []).map((id) => {
      if (!frames.has(id)) return { id, width: NODE_WIDTH, height: NODE_HEIGHT };
      const inner = measure(id);
      const width = Math.max(FRAME_WIDTH_MIN, inner.width + 2 * FRAME_PADDING);
      return { id, width, height: FRAME_HEADER + inner.height + FRAME_PADDING + 4 };
    });
    levels.set(frame, layOutLevel(sized, connections.get(frame) ?? []));
    return levels.get(frame)!;
  };
  const { width, height } = measure(ROOT);
  const layout: Layout = { width, height, boxes: new Map(), routes: new Map() };
  const place = (level: Level, origin: Point) => {
    const move = <T extends Point>(at: T) => ({ ...at, x: at.x + origin.x, y: at.y + origin.y });
    for (const [key, route] of level.routes) {
      const points = route.points.map(move);
      layout.routes.set(key, { ...route, points, label: move(route.label) });
    }
    for (const [id, relative] of level.boxes) {
      const [box, inner] = [move(relative), levels.get(id)];
      layout.boxes.set(id, box);
      if (!inner) continue;
      place(inner, { x: box.x + (box.width - inner.width) / 2, y: box.y + FRAME_HEADER + 4 });
    }
  };
  place(levels.get(ROOT)!, { x: 0, y: 0 });
  return layout;
}

/** Returns the SVG path of a route. */
export function pathOf({ points, isSelfLoop }: Route): string {
  const [first, last] = [points[0], points[points.length - 1]];
  if (isSelfLoop) return `M${first.x} ${first.y}c26 -10 26 30 0 ${last.y - first.y}`;
  const curves = points.slice(1).map((to, index) => {
    const from = points[index];
    // The last stretch is straight, so that the arrowhead is vertical.
    const end = to === last ? to.y - Math.sign(to.y - from.y) * 7 : to.y;
    const middle = (from.y + end) / 2;
    if (from.x === to.x) return to.y === from.y ? '' : `V${to.y}`;
    return `C${from.x} ${middle} ${to.x} ${middle} ${to.x} ${end}V${to.y}`;
  });
  return `M${first.x} ${first.y}${curves.join('')}`;
}

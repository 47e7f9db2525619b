// The server's graph view (docs/reference/api.md), and how it is drawn.
import { objectPath, Ref, State, useLive } from '../../api';
import type { GraphEdge, GraphNode } from '../../graph';
import { append } from '../../graph/types';
import { kindIcon, shellQuote } from '../../ui';

export interface ViewNode {
  id: string;
  apiVersion: string;
  kind: string;
  resource?: string;
  namespace?: string;
  name: string;
  role: 'root' | 'resource' | 'owned' | 'related';
  /** Absent if the user may not read the object. */
  exists?: boolean;
  state?: State;
  message?: string;
  cause?: string;
  stack?: { id: string; resource: string; template?: string; step?: string; since?: string };
}

export interface ViewEdge {
  from: string;
  type: 'needs' | 'owns' | 'selects' | 'runsOn' | 'placedAt';
  to: string;
  state?: State;
  message?: string;
}

export interface GraphDocument {
  /** The root comes first. */
  nodes: ViewNode[];
  edges: ViewEdge[];
  forbidden: string[];
  truncated: boolean;
}

export const useGraph = (ref: Ref) => useLive<GraphDocument>(objectPath(ref, 'graph'));

export const labelOf = (node: ViewNode) => node.stack?.resource ?? node.name;

/** Returns the address of a node's object, if it exists and the user may read it. */
export function addressOf(node: ViewNode): (Ref & { name: string }) | undefined {
  const [version, group = ''] = node.apiVersion.split('/').reverse();
  const { resource: plural, namespace, name } = node;
  return node.exists && plural ? { group, version, plural, namespace, name } : undefined;
}

/** Returns a command such as "tuttictl why deployment/web -n shop". */
export function commandFor(verb: string, { kind, name, namespace }: ViewNode): string {
  const scope = namespace && namespace !== 'default' ? ` -n ${shellQuote(namespace)}` : '';
  return `tuttictl ${verb} ${shellQuote(`${kind.toLowerCase()}/${name}`)}${scope}`;
}

/** Returns the resources that wait for a node, directly or through others. */
export function findBlocked({ nodes, edges }: GraphDocument, id: string): ViewNode[] {
  const waiting = new Set(nodes.filter((n) => n.state === 'waiting').map((n) => n.id));
  const dependents = new Map<string, string[]>();
  for (const { from, type, to } of edges) {
    if (type === 'needs' && waiting.has(from)) append(dependents, to, from);
  }
  const blocked = new Set(dependents.get(id));
  for (const at of blocked) dependents.get(at)?.forEach((next) => blocked.add(next));
  return nodes.filter((node) => blocked.has(node.id));
}

const RELATIONS = {
  needs: 'needs', owns: 'owner', selects: 'selected by', runsOn: 'hosts', placedAt: 'hosts',
};

function drawEdge({ from, type, to, state }: ViewEdge, states: Map<string, ViewNode>): GraphEdge {
  const relation = RELATIONS[type];
  if (type === 'needs') {
    const isBlocked = states.get(from)!.state === 'waiting' && states.get(to)!.state !== 'ready';
    return { from: to, to: from, relation, line: isBlocked ? 'dashed' : 'solid' };
  }
  const line = type === 'owns' ? 'solid' : 'dotted';
  return { from, to, relation, line, state: state === 'ready' ? undefined : state };
}

/** Returns the input of <GraphView>: all layers, or a Stack's resources and their sites. */
export function draw(graph: GraphDocument, hasAllLayers: boolean) {
  const [root] = graph.nodes;
  const byId = new Map(graph.nodes.map((node) => [node.id, node]));
  const frames = new Set(graph.nodes.map((node) => node.stack?.id));
  const isShown = (node: ViewNode) => node === root && frames.has(root.id)
    ? graph.edges.some(({ from, type, to }) =>
      (from === root.id || to === root.id) && (hasAllLayers || type === 'placedAt'))
    : hasAllLayers || node.role === 'root' || !!node.stack || node.kind === 'Site';
  const shown = new Set(graph.nodes.filter(isShown).map((node) => node.id));
  const groupOf = new Map(graph.nodes.map((node) => [node.id, node.stack?.id]));
  for (const { from, type, to } of graph.edges) {
    if (type === 'owns' && byId.get(to)!.role === 'owned') groupOf.set(to, groupOf.get(from));
  }
  const drawn = graph.nodes.filter(isShown).map((node): GraphNode => ({
    id: node.id,
    label: labelOf(node),
    detail: node.kind,
    category: node.stack?.template,
    icon: kindIcon(node.kind),
    state: node.state,
    note: node.cause,
    group: shown.has(groupOf.get(node.id) ?? '') ? groupOf.get(node.id) : undefined,
  }));
  const edges = graph.edges
    .filter(({ from, to }) => shown.has(from) && shown.has(to))
    .filter(({ type }) => hasAllLayers || type === 'needs' || type === 'placedAt');
  return {
    nodes: drawn.filter((node) => !frames.has(node.id)),
    groups: drawn.filter((node) => frames.has(node.id)),
    edges: edges.map((edge) => drawEdge(edge, byId)),
  };
}

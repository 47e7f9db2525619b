// Reduces a large graph to a readable one. Similar nodes of one rank form a cluster, which is drawn
// as one node with a count until the user expands it into a frame. Groups collapse in the same way.
import { ancestry, liftEdges } from './layout';
import { assignRanks } from './rank';
import { append, Graph, GraphNode, STATES, urgency } from './types';

/** A graph of at most this many nodes is drawn completely. */
export const VISIBLE_MAX = 60;
const PROBLEMS_MAX = 6;
const CLUSTER_MIN = 3;
const ROW_MAX = 8;
const CLUSTER_PREFIX = 'cluster:';

/** How a graph collapses. The states at one moment decide it, and it is kept when they change. */
export interface Folding {
  /** The cluster of each clustered node or group. */
  clusters: Map<string, string>;
  /** The clusters and groups that are collapsed initially. */
  collapsed: Set<string>;
}

export function isCluster(id: string): boolean {
  return id.startsWith(CLUSTER_PREFIX);
}

const categoryOf = (node: GraphNode) => node.category ?? node.detail ?? '';

/** Returns the most urgent nodes and their groups, which stay visible. */
function findProblems(graph: Graph): Set<string> {
  const pathOf = ancestry(graph);
  const problems = graph.nodes.filter((node) => node.note || urgency(node) < 3);
  problems.sort((a, b) => Number(!a.note) - Number(!b.note) || urgency(a) - urgency(b));
  return new Set(problems.slice(0, PROBLEMS_MAX).flatMap((node) => pathOf(node.id)));
}

/** Partitions the members of a frame by category and rank, by rank, or by runs of ranks. */
function partition(members: GraphNode[], ranks: Map<string, number>, kept: Set<string>) {
  const rankOf = (node: GraphNode) => ranks.get(node.id)!;
  const cuts = members.filter((node) => kept.has(node.id)).map(rankOf);
  const run = (rank: number) => cuts.reduce((sum, cut) => sum + Math.sign(rank - cut), 0);
  const keys = [
    (node: GraphNode) => `${rankOf(node)}/${categoryOf(node)}`,
    (node: GraphNode) => `${rankOf(node)}`,
    (node: GraphNode) => `${run(rankOf(node))}`,
  ];
  let parts: GraphNode[][] = [];
  for (const keyOf of keys) {
    const byKey = new Map<string, GraphNode[]>();
    for (const node of members) if (!kept.has(node.id)) append(byKey, keyOf(node), node);
    parts = [...byKey.values()];
    const drawn = parts.flatMap((part) => (part.length < CLUSTER_MIN ? part : [part[0]]));
    const widths = new Map<number, GraphNode[]>();
    for (const node of drawn) append(widths, rankOf(node), node);
    const isNarrow = [...widths.values()].every((row) => row.length <= ROW_MAX);
    if (drawn.length <= VISIBLE_MAX && isNarrow) break;
  }
  return parts.filter((part) => part.length >= CLUSTER_MIN);
}

/** Decides which nodes of `graph` collapse. */
export function planFolding(graph: Graph): Folding {
  const folding: Folding = { clusters: new Map(), collapsed: new Set() };
  if (graph.nodes.length <= VISIBLE_MAX) return folding;
  const kept = findProblems(graph);
  const all = [...graph.nodes, ...graph.groups];
  const ranks = assignRanks(all.map((node) => node.id), liftEdges(graph, false));
  const frames = new Map<string | undefined, GraphNode[]>();
  for (const node of all) append(frames, node.group, node);
  for (const { id } of graph.groups) if (!kept.has(id)) folding.collapsed.add(id);
  for (const members of frames.values()) {
    for (const part of members.length > ROW_MAX ? partition(members, ranks, kept) : []) {
      const id = CLUSTER_PREFIX + part[0].id;
      folding.collapsed.add(id);
      for (const node of part) folding.clusters.set(node.id, id);
    }
  }
  return folding;
}

/** Returns, for example, "2 failed, 40 ready". */
function countStates(members: GraphNode[]): string {
  const counts = STATES.map((state) => members.filter((node) => node.state === state).length);
  return STATES.flatMap((state, at) => (counts[at] ? [`${counts[at]} ${state}`] : [])).join(', ');
}

function summarize(id: string, members: GraphNode[]): GraphNode {
  const [first] = members;
  const isUniform = members.every((node) => categoryOf(node) === categoryOf(first));
  const worst = members.reduce((a, b) => (urgency(b) < urgency(a) ? b : a));
  const category = isUniform && categoryOf(first);
  return {
    id,
    label: category ? `${members.length} × ${category}` : `${members.length} items`,
    detail: countStates(members),
    icon: isUniform ? first.icon : undefined,
    state: worst.state,
    note: worst.note && `${worst.label}: ${worst.note}`,
    group: first.group,
  };
}

/** Returns `graph` with a group for each cluster. */
export function addClusters(graph: Graph, { clusters }: Folding): Graph {
  const members = new Map<string, GraphNode[]>();
  const move = (node: GraphNode) => {
    const group = clusters.get(node.id);
    if (group) append(members, group, node);
    return group ? { ...node, group } : node;
  };
  const [nodes, groups] = [graph.nodes.map(move), graph.groups.map(move)];
  for (const [id, list] of members) groups.push(summarize(id, list));
  return { nodes, groups, edges: graph.edges };
}

/** Returns `graph` with each collapsed group replaced by a node, which takes over its edges. */
export function collapse(graph: Graph, collapsed: Set<string>): Graph {
  if (collapsed.size === 0) return graph;
  const pathOf = ancestry(graph);
  const shownAs = (id: string) => pathOf(id).find((at) => collapsed.has(at)) ?? id;
  const isShown = (node: GraphNode) => shownAs(node.id) === node.id;
  const contents = new Map<string, GraphNode[]>();
  for (const node of graph.nodes) append(contents, shownAs(node.id), node);
  const groups = graph.groups.filter(isShown);
  const closed = groups.filter(({ id }) => collapsed.has(id)).map((group) => {
    const counts = countStates(contents.get(group.id) ?? []);
    return isCluster(group.id) || !counts ? group : { ...group, detail: counts };
  });
  const edges = graph.edges.flatMap((edge) => {
    const [from, to] = [shownAs(edge.from), shownAs(edge.to)];
    if (from === edge.from && to === edge.to) return [edge];
    return from === to ? [] : [{ ...edge, from, to, id: undefined, label: undefined }];
  });
  const nodes = [...graph.nodes.filter(isShown), ...closed];
  return { nodes, edges, groups: groups.filter(({ id }) => !collapsed.has(id)) };
}

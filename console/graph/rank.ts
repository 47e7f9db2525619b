// Assigns each node of a directed graph to a rank (a row), so that edges point downwards.
import { append } from './types';

export interface Link {
  from: string;
  to: string;
}

/** Returns the nodes in depth-first reverse postorder. Only edges that close a loop oppose it. */
function sortTopologically(ids: string[], links: Link[]): string[] {
  const successors = new Map<string, string[]>();
  const targets = new Set<string>();
  for (const link of links) {
    append(successors, link.from, link.to);
    targets.add(link.to);
  }
  const seen = new Set<string>();
  const order: string[] = [];
  for (const root of [...ids.filter((id) => !targets.has(id)), ...ids]) {
    const stack = seen.has(root) ? [] : [{ id: root, next: 0 }];
    seen.add(root);
    while (stack.length > 0) {
      const top = stack[stack.length - 1];
      const id = successors.get(top.id)?.[top.next++];
      if (id === undefined) {
        order.push(top.id);
        stack.pop();
      } else if (!seen.has(id)) {
        seen.add(id);
        stack.push({ id, next: 0 });
      }
    }
  }
  return order.reverse();
}

/** Returns the rank of each node. The two ends of an edge have different ranks. */
export function assignRanks(ids: string[], links: Link[]): Map<string, number> {
  const proper = links.filter((link) => link.from !== link.to);
  const order = sortTopologically(ids, proper);
  const position = new Map(order.map((id, index) => [id, index]));
  const above = new Map<string, string[]>();
  const below = new Map<string, string[]>();
  for (const { from, to } of proper) {
    const [upper, lower] = position.get(from)! < position.get(to)! ? [from, to] : [to, from];
    append(above, lower, upper);
    append(below, upper, lower);
  }
  const ranks = new Map<string, number>();
  const ranksOf = (list?: string[]) => (list ?? []).map((id) => ranks.get(id)!);
  for (const id of order) ranks.set(id, Math.max(-1, ...ranksOf(above.get(id))) + 1);
  // Moving a node down shortens the edges if more of them leave it than enter it.
  for (const id of order.reverse()) {
    const lower = ranksOf(below.get(id));
    if (lower.length > (above.get(id)?.length ?? 0)) ranks.set(id, Math.min(...lower) - 1);
  }
  return ranks;
}

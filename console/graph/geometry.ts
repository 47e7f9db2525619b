// Questions about a finished layout: where an arrow key leads, and where a note fits.
import { DrawnEdge, FRAME_HEADER, Layout, NODE_HEIGHT } from './layout';
import { Box } from './types';

export const NOTE_WIDTH = 230;
const NOTE_GAP = 10;

const DIRECTIONS: Record<string, [number, number] | undefined> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};

/** Returns the node that an arrow key leads to: along an edge if possible, else the nearest. */
export function findNeighbour(layout: Layout, edges: DrawnEdge[], id: string, key: string) {
  const [direction, origin] = [DIRECTIONS[key], layout.boxes.get(id)];
  if (!direction || !origin) return undefined;
  const [dx, dy] = direction;
  const adjacent = new Set(edges.map((e) => (e.from === id ? e.to : e.to === id ? e.from : '')));
  const isFrame = origin.height > NODE_HEIGHT;
  let best: { id: string; cost: number } | undefined;
  for (const [other, box] of layout.boxes) {
    const x = box.x + box.width / 2 - origin.x - origin.width / 2;
    const y = box.y - origin.y;
    const [along, across] = [x * dx + y * dy, Math.abs(x * dy + y * dx)];
    const entersFrame = isFrame && dy > 0 && y < 2 * FRAME_HEADER && overlaps(origin, box);
    const detour = dy !== 0 && !adjacent.has(other) ? 1e6 : 0;
    const cost = along + across * (dx !== 0 ? 20 : 1) + (entersFrame ? -1e6 : detour);
    if (along > 0 && (!best || cost < best.cost)) best = { id: other, cost };
  }
  return best?.id;
}

function overlaps(a: Box, b: Box): boolean {
  return a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
}

export interface NotePlace extends Box {
  side: 'right' | 'left' | 'below';
}

/** Returns a free place for the note of each node in `ids`. A note without one is omitted. */
export function placeNotes(layout: Layout, ids: string[], margin: number) {
  const taken = [...layout.boxes.values()].filter((box) => box.height === NODE_HEIGHT);
  const places = new Map<string, NotePlace>();
  for (const id of ids) {
    const box = layout.boxes.get(id)!;
    const beside = { y: box.y - 10, width: NOTE_WIDTH, height: NODE_HEIGHT + 20 };
    const below = { y: box.y + box.height + 5, width: box.width, height: 40 };
    const candidates: NotePlace[] = [
      { ...beside, side: 'right', x: box.x + box.width + NOTE_GAP },
      { ...beside, side: 'left', x: box.x - NOTE_WIDTH - NOTE_GAP },
      { ...below, side: 'below', x: box.x },
    ];
    const fits = (at: Box) => at.x >= -margin && at.x + at.width <= layout.width + margin;
    const place = candidates.find((at) => fits(at) && !taken.some((other) => overlaps(at, other)));
    if (!place) continue;
    taken.push(place);
    places.set(id, place);
  }
  return places;
}

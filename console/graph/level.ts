// Lays out the direct members of one frame in rows and routes the edges between them. An edge
// that spans several rows has a waypoint in each, so that it never passes behind a node.
import { assignRanks, Link } from './rank';
import { Cell, orderRows, positionRows } from './rows';
import { append, Box, Point } from './types';

export interface Member {
  id: string;
  width: number;
  height: number;
}

export interface Connection extends Link {
  key: string;
  /** The width to reserve for a label or a button on the edge; 0 if it has neither. */
  labelWidth: number;
}

export interface Route {
  /** From the source to the target. Consecutive points are joined by vertical curves. */
  points: Point[];
  label: Point;
  isSelfLoop?: boolean;
}

export interface Level {
  width: number;
  height: number;
  boxes: Map<string, Box>;
  routes: Map<string, Route>;
}

const ROW_GAP = 46;
const GRID_GAP = 16;
const LABEL_HEIGHT = 22;
const PORT_GAP = 18;
const SELF_LOOP_WIDTH = 30;
/** More members without edges than this are arranged in a grid below the others. */
const LOOSE_MAX = 4;

function addCell(rows: Cell[][], row: number, size: Omit<Member, 'id'>, isWaypoint = false): Cell {
  const { width, height } = size;
  const cell: Cell = { width, height, isWaypoint, row, x: 0, above: [], below: [] };
  while (rows.length <= row) rows.push([]);
  rows[row].push(cell);
  return cell;
}

/** Returns the cells of an edge from top to bottom, after adding its waypoints to the rows. */
function addChain(rows: Cell[][], ends: Cell[], labelWidth: number): Cell[] {
  const [upper, lower] = [...ends].sort((a, b) => a.row - b.row);
  const chain = [upper];
  for (let row = upper.row + 1; row < lower.row; row++) {
    const width = row === upper.row + 1 ? labelWidth : 0;
    chain.push(addCell(rows, row, { width, height: width > 0 ? LABEL_HEIGHT : 0 }, true));
  }
  chain.push(lower);
  for (let index = 1; index < chain.length; index++) {
    chain[index - 1].below.push(chain[index]);
    chain[index].above.push(chain[index - 1]);
  }
  return chain;
}

/** Returns where the edge to `other` meets a cell. Edges are spread out in their own order. */
function port(cell: Cell, neighbours: Cell[], other: Cell): number {
  const step = Math.min(PORT_GAP, (cell.width * 0.7) / neighbours.length);
  const index = neighbours.filter((neighbour) => neighbour.x < other.x).length;
  return cell.x + (index - (neighbours.length - 1) / 2) * step;
}

function routeChain(chain: Cell[], bands: Box[], isUpward: boolean): Route {
  const [upper, lower] = [chain[0], chain[chain.length - 1]];
  const start = port(upper, upper.below, chain[1]);
  const points = [{ x: start, y: bands[upper.row].y + upper.height }];
  for (const cell of chain.slice(0, -1)) {
    const { y, height } = bands[cell.row];
    if (cell !== upper) points.push({ x: cell.x, y });
    points.push({ x: cell === upper ? start : cell.x, y: y + height });
  }
  points.push({ x: port(lower, lower.above, chain[chain.length - 2]), y: bands[lower.row].y });
  const band = bands[chain[1].row];
  const label = { x: chain[1].x, y: band.y + band.height / 2 };
  return { points: isUpward ? points.reverse() : points, label };
}

function routeSelfLoop(box: Box): Route {
  const [x, y] = [box.x + box.width, box.y + box.height / 2];
  const points = [-10, 10].map((offset) => ({ x, y: y + offset }));
  return { points, label: { x: x + SELF_LOOP_WIDTH, y: box.y }, isSelfLoop: true };
}

/** Returns the vertical extent of each row. */
function stackRows(rows: Cell[][], gap: number): Box[] {
  let y = 0;
  return rows.map((row) => {
    const height = row.reduce((max, cell) => Math.max(max, cell.height), 0);
    y += height + gap;
    return { x: 0, y: y - height - gap, width: 0, height };
  });
}

function layOutRanks(members: Member[], connections: Connection[]): Level {
  const ranks = assignRanks(members.map((member) => member.id), connections);
  // Labels get rows of their own between those of the nodes, and so never overlap.
  const stride = connections.some((connection) => connection.labelWidth > 0) ? 2 : 1;
  const rows: Cell[][] = [];
  const cells = new Map(members.map((m) => [m.id, addCell(rows, ranks.get(m.id)! * stride, m)]));
  const chains = connections.map(({ from, to, labelWidth }) =>
    from === to ? [] : addChain(rows, [cells.get(from)!, cells.get(to)!], labelWidth),
  );
  const width = positionRows(orderRows(rows));
  const bands = stackRows(rows, stride === 2 ? ROW_GAP / 2 : ROW_GAP);
  const last = bands[bands.length - 1] ?? { y: 0, height: 0 };
  const level: Level = { width, height: last.y + last.height, boxes: new Map(), routes: new Map() };
  for (const [id, { x, row, width, height }] of cells) {
    level.boxes.set(id, { x: x - width / 2, y: bands[row].y, width, height });
  }
  connections.forEach(({ key, from, to }, index) => {
    const chain = chains[index];
    const route =
      from === to
        ? routeSelfLoop(level.boxes.get(from)!)
        : routeChain(chain, bands, chain[0] !== cells.get(from));
    level.routes.set(key, route);
  });
  return level;
}

function appendGrid(level: Level, members: Member[]): void {
  const columns = Math.min(members.length, members.length > 60 ? 5 : LOOSE_MAX);
  const rows = new Map<number, Member[]>();
  members.forEach((member, index) => append(rows, Math.floor(index / columns), member));
  let y = level.height > 0 ? level.height + ROW_GAP : 0;
  for (const row of rows.values()) {
    let x = 0;
    for (const { id, width, height } of row) {
      level.boxes.set(id, { x, y, width, height });
      level.width = Math.max(level.width, x + width);
      level.height = Math.max(level.height, y + height);
      x += width + GRID_GAP;
    }
    y = level.height + GRID_GAP;
  }
}

/** Returns the positions of `members` and the routes of `connections`, relative to the frame. */
export function layOutLevel(members: Member[], connections: Connection[]): Level {
  const connected = new Set(connections.flatMap(({ from, to }) => [from, to]));
  const loose = members.filter((member) => !connected.has(member.id));
  if (loose.length <= LOOSE_MAX) return layOutRanks(members, connections);
  const level = layOutRanks(members.filter((member) => connected.has(member.id)), connections);
  appendGrid(level, loose);
  return level;
}

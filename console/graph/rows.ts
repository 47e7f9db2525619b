// Orders the cells of each row to reduce crossings (barycentre method), and then positions them
// as close to their neighbours as the order allows.

/** A node, a frame, or a waypoint of an edge that passes through the row. */
export interface Cell {
  width: number;
  height: number;
  isWaypoint: boolean;
  row: number;
  /** The centre. While the rows are ordered, it is the position within the row. */
  x: number;
  above: Cell[];
  below: Cell[];
}

const NODE_GAP = 22;
const EDGE_GAP = 14;
const SWEEPS = 8;

function mean(cells: Cell[], fallback: number): number {
  return cells.length > 0 ? cells.reduce((sum, cell) => sum + cell.x, 0) / cells.length : fallback;
}

function number(row: Cell[]): void {
  row.forEach((cell, index) => (cell.x = index - row.length / 2));
}

/** Counts the crossings between a row and the next one. */
function countCrossings(row: Cell[]): number {
  const ends: number[] = [];
  let count = 0;
  for (const cell of row) {
    for (const x of cell.below.map((end) => end.x).sort((a, b) => a - b)) {
      let at = ends.length;
      while (at > 0 && ends[at - 1] > x) at--;
      count += ends.length - at;
      ends.splice(at, 0, x);
    }
  }
  return count;
}

/** Returns the rows in the order with the fewest crossings that the sweeps found. */
export function orderRows(rows: Cell[][]): Cell[][] {
  let best = rows;
  let fewest = Infinity;
  rows.forEach(number);
  for (let sweep = 0; sweep < SWEEPS && fewest > 0; sweep++) {
    const isDown = sweep % 2 === 0;
    for (const row of isDown ? rows : [...rows].reverse()) {
      for (const cell of row) cell.x = mean(isDown ? cell.above : cell.below, cell.x);
      number(row.sort((a, b) => a.x - b.x));
    }
    const crossings = rows.reduce((sum, row) => sum + countCrossings(row), 0);
    if (crossings < fewest) {
      fewest = crossings;
      best = rows.map((row) => [...row]);
    }
  }
  return best;
}

/** Moves cells to their targets with the least squared error (pool adjacent violators). */
function pack(row: Cell[], target: (cell: Cell) => number): void {
  const offsets: number[] = [];
  const pools: { sum: number; count: number }[] = [];
  row.forEach((cell, index) => {
    const left = row[index - 1];
    const gap = left?.isWaypoint && cell.isWaypoint ? EDGE_GAP : NODE_GAP;
    offsets.push(left ? offsets[index - 1] + (left.width + cell.width) / 2 + gap : 0);
    const pool = { sum: target(cell) - offsets[index], count: 1 };
    for (let last = pools.pop(); last; last = pools.pop()) {
      if (last.sum / last.count <= pool.sum / pool.count) {
        pools.push(last);
        break;
      }
      pool.sum += last.sum;
      pool.count += last.count;
    }
    pools.push(pool);
  });
  let index = 0;
  for (const { sum, count } of pools) {
    for (const end = index + count; index < end; index++) {
      row[index].x = Math.round(sum / count + offsets[index]);
    }
  }
}

/** Sets the centre of each cell, with the leftmost border at 0. Returns the total width. */
export function positionRows(rows: Cell[][]): number {
  for (const row of rows) pack(row, () => 0);
  for (let sweep = 0; sweep < SWEEPS; sweep++) {
    for (const row of sweep % 2 === 0 ? rows : [...rows].reverse()) {
      pack(row, (cell) => mean([...cell.above, ...cell.below], cell.x));
    }
  }
  // The last pass aligns chains, which the averages above leave slightly bent.
  for (const row of rows) {
    pack(row, (cell) => {
      const [parent] = cell.above;
      const isChain = parent?.below.length === 1 || (cell.isWaypoint && parent.isWaypoint);
      return cell.above.length === 1 && isChain ? parent.x : cell.x;
    });
  }
  const cells = rows.flat();
  const left = cells.reduce((min, cell) => Math.min(min, cell.x - cell.width / 2), Infinity);
  for (const cell of cells) cell.x -= left;
  return cells.reduce((max, cell) => Math.max(max, cell.x + cell.width / 2), 0);
}

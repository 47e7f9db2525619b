// Compares two texts line by line, with the greedy algorithm of Myers (1986).

export interface Line {
  op: ' ' | '+' | '-';
  text: string;
}

/** Beyond this many edits, the texts count as entirely different, which bounds time and memory. */
const EDITS_MAX = 2000;

/** Reports whether the best path to diagonal k, after d edits, ends with an insertion. */
const inserts = (previous: Int32Array, d: number, k: number) =>
  k === -d || (k !== d && previous[k + d - 2] < previous[k + d]);

/** Returns, for each number d of edits, the furthest index into `a` on each diagonal k at k + d. */
function search(a: string[], b: string[]): Int32Array[] | undefined {
  const rounds: Int32Array[] = [];
  for (let d = 0; d <= EDITS_MAX; d++) {
    const previous = rounds[d - 1];
    const round = (rounds[d] = new Int32Array(2 * d + 1));
    for (let k = -d; k <= d; k += 2) {
      let x = d && (inserts(previous, d, k) ? previous[k + d] : previous[k + d - 2] + 1);
      while (x < a.length && a[x] === b[x - k]) x++;
      round[k + d] = x;
      if (x === a.length && x - k === b.length) return rounds;
    }
  }
  return undefined;
}

const split = (text: string) => (text === '' ? [] : text.replace(/\n$/, '').split('\n'));

export function diffLines(before: string, after: string): Line[] {
  const [a, b] = [split(before), split(after)];
  const rounds = search(a, b);
  const all = (op: Line['op'], texts: string[]) => texts.map((text) => ({op, text}));
  if (!rounds) return [...all('-', a), ...all('+', b)];
  const lines: Line[] = [];
  let [x, k] = [a.length, a.length - b.length];
  for (let d = rounds.length - 1; d > 0; d--) {
    const isInsertion = inserts(rounds[d - 1], d, k);
    const start = isInsertion ? rounds[d - 1][k + d] : rounds[d - 1][k + d - 2] + 1;
    while (x > start) lines.push({op: ' ', text: a[--x]});
    lines.push(isInsertion ? {op: '+', text: b[x - k - 1]} : {op: '-', text: a[--x]});
    k += isInsertion ? 1 : -1;
  }
  return [...all(' ', a.slice(0, x)), ...lines.reverse()];
}

// Edits JSON text in place. Everything outside the changed value stays as it was written: unknown
// fields, the order of members, white space, and numbers that a browser cannot represent.
// The text must be valid JSON.

export type Path = (string | number)[];

interface Value {
  /** The member's name or the item's index. */
  key: string | number;
  /** Where the member's name begins, or the value if it has none. */
  from: number;
  keyEnd: number;
  start: number;
  end: number;
  children: Value[];
}

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]]|[^\s"{}[\],:]+/g;
const LINE_MAX = 60;
let last: { text: string; root: Value } | undefined;

function parse(text: string): Value {
  if (last?.text === text) return last.root;
  const top: Value = { key: '', from: 0, keyEnd: 0, start: -1, end: 0, children: [] };
  const open = [top];
  let name: RegExpMatchArray | undefined;
  for (const token of text.matchAll(TOKEN)) {
    const [start, parent] = [token.index!, open[open.length - 1]];
    if ('}]'.includes(token[0])) {
      open.pop()!.end = start + 1;
    } else if (text[parent.start] === '{' && !name) {
      name = token;
    } else {
      const from = name?.index ?? start;
      const value: Value = {
        key: name ? JSON.parse(name[0]) : parent.children.length,
        from, keyEnd: from + (name?.[0].length ?? 0), start, end: start + token[0].length,
        children: [],
      };
      parent.children.push(value);
      if ('{['.includes(token[0])) open.push(value);
      name = undefined;
    }
  }
  last = { text, root: top.children[0] };
  return last.root;
}

function find(text: string, path: Path): Value | undefined {
  let value: Value | undefined = parse(text);
  for (const key of path) value = value?.children.find((child) => child.key === key);
  return value;
}

const splice = (text: string, from: number, to: number, insert: string) =>
  text.slice(0, from) + insert + text.slice(to);

const indentAt = (text: string, at: number) =>
  /^[ \t]*/.exec(text.slice(text.lastIndexOf('\n', at) + 1, at))![0];

const indent = (raw: string, by: string) => raw.replace(/\n/g, `\n${by}`);

/** Returns the text of the value at `path`, or '' if there is none. */
export function getRaw(text: string, path: Path): string {
  const value = find(text, path);
  return value ? text.slice(value.start, value.end).split(`\n${indentAt(text, value.from)}`)
    .join('\n') : '';
}

/** Returns the value at `path`, or undefined. */
export function get(text: string, path: Path): any {
  const raw = getRaw(text, path);
  return raw ? JSON.parse(raw) : undefined;
}

/** Returns the names of the members, or the indexes of the items, of the value at `path`. */
export function keysOf<T = string>(text: string, path: Path): T[] {
  return (find(text, path)?.children ?? []).map(({ key }) => key as unknown as T);
}

/** Replaces the value at `path` with JSON text, or adds it to its parent. */
export function setRaw(text: string, path: Path, raw: string): string {
  const old = find(text, path);
  if (old) return splice(text, old.start, old.end, indent(raw, indentAt(text, old.from)));
  const [above, key] = [path.slice(0, -1), path[path.length - 1]];
  const isItem = typeof key === 'number';
  const entry = isItem ? raw : `${JSON.stringify(key)}: ${raw}`;
  const parent = find(text, above);
  const sibling = parent?.children[parent.children.length - 1];
  if (!sibling || (typeof sibling.key === 'number') !== isItem) {
    const body = `\n  ${indent(entry, '  ')}\n`;
    return setRaw(text, above, isItem ? `[${body}]` : `{${body}}`);
  }
  const space = /\s*$/.exec(text.slice(Math.max(0, sibling.from - 200), sibling.from))![0];
  const added = `,${space || ' '}${indent(entry, indentAt(text, sibling.from))}`;
  return splice(text, sibling.end, sibling.end, added);
}

/** Removes the member or item at `path`, if there is one. */
export function remove(text: string, path: Path): string {
  const parent = find(text, path.slice(0, -1));
  const all = parent?.children ?? [];
  const at = all.findIndex(({ key }) => key === path[path.length - 1]);
  if (at < 0) return text;
  if (at > 0) return splice(text, all[at - 1].end, all[at].end, '');
  return all[1] ? splice(text, all[0].from, all[1].from, '')
    : splice(text, parent!.start + 1, parent!.end - 1, '');
}

/** Sets the value at `path`; undefined removes it. */
export function set(text: string, path: Path, value: unknown): string {
  if (value === undefined) return remove(text, path);
  const long = JSON.stringify(value, null, 2);
  const short = long.replace(/,\n\s*/g, ', ').replace(/\n\s*/g, '');
  return setRaw(text, path, short.length <= LINE_MAX ? short : long);
}

/** Renames the member at `path`, which keeps its position. */
export function renameKey(text: string, path: Path, name: string): string {
  const value = find(text, path);
  return value ? splice(text, value.from, value.keyEnd, JSON.stringify(name)) : text;
}

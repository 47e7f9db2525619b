// The operations of the editor. Each takes the text of a definition and returns the new text.
import { get, keysOf, Path, remove, renameKey, set } from './source';

export const NEW_DEFINITION = `{
  "StartAt": "Done",
  "States": {
    "Done": {"Type": "Succeed"}
  }
}
`;

export const TYPES = {
  Task: 'Wait for a worker, an HTTP request or a function',
  Approval: 'Wait for a person to approve or reject',
  Choice: 'Select the next state from the data',
  Wait: 'Pause for a number of seconds',
  Pass: 'Add or transform data',
  Parallel: 'Run several branches at the same time',
  Map: 'Run the same states for each item of a list',
  Succeed: 'End successfully',
  Fail: 'End with an error',
};
export type StateType = keyof typeof TYPES;

/** Returns the path of each state by its name, including the states of branches and Map states. */
export function statePaths(text: string): Map<string, Path> {
  const paths = new Map<string, Path>();
  const machines: Path[] = [[]];
  for (const machine of machines) {
    for (const name of keysOf(text, [...machine, 'States'])) {
      const path = [...machine, 'States', name];
      if (!paths.has(name)) paths.set(name, path);
      const inner = keysOf(text, path).filter((key) => ['ItemProcessor', 'Iterator'].includes(key));
      machines.push(...inner.map((key) => [...path, key]));
      machines.push(...keysOf(text, [...path, 'Branches']).map((at) => [...path, 'Branches', at]));
    }
  }
  return paths;
}

export const machineOf = (state: Path) => state.slice(0, -2);
export const siblingsOf = (text: string, state: Path) => keysOf(text, state.slice(0, -1));

/** Returns the fields that lead to the state at `path`. */
export function referencesTo(text: string, path: Path): Path[] {
  const fields: Path[] = [[...machineOf(path), 'StartAt']];
  for (const name of siblingsOf(text, path)) {
    const state = [...path.slice(0, -1), name];
    fields.push([...state, 'Next'], [...state, 'Default']);
    for (const list of ['Choices', 'Catch']) {
      fields.push(...keysOf(text, [...state, list]).map((at) => [...state, list, at, 'Next']));
    }
  }
  return fields.filter((field) => get(text, field) === path[path.length - 1]);
}

function unusedName(text: string, base: string): string {
  const paths = statePaths(text);
  let name = base;
  for (let n = 2; paths.has(name); n++) name = `${base} ${n}`;
  return name;
}

/** Sets a field that names a state. An empty `target` makes a state's Next the end. */
export function setTarget(text: string, field: Path, target: string): string {
  const end = [...field.slice(0, -1), 'End'];
  const isOwn = field[field.length - 1] === 'Next' && field[field.length - 3] === 'States';
  if (!isOwn) return set(text, field, target || undefined);
  const [from, to] = target ? [end, field] : [field, end];
  const isNew = get(text, to) === undefined;
  const renamed = isNew ? renameKey(text, from, target ? 'Next' : 'End') : text;
  return set(remove(renamed, from), to, target || true);
}

function machineWith(text: string, base: string) {
  const name = unusedName(text, base);
  return { StartAt: name, States: { [name]: { Type: 'Pass', End: true } } };
}

export function addBranch(text: string, state: Path): string {
  const count = keysOf(text, [...state, 'Branches']).length;
  return set(text, [...state, 'Branches', count], machineWith(text, `Branch ${count + 1}`));
}

function template(text: string, type: StateType, name: string, target?: string): object {
  const next = target ? { Next: target } : { End: true };
  const Choices = [{ Variable: '$.total', NumericGreaterThan: 1000, Next: target }];
  const Branches = [1, 2].map((n) => machineWith(text, `Branch ${n}`));
  return {
    Task: { Type: type, Resource: 'worker', ...next },
    Approval: {
      Type: 'Task', Resource: 'approval', Parameters: { title: name, 'data.$': '$' },
      ResultPath: '$.approval', ...next,
    },
    Choice: { Type: type, Choices, Default: target },
    Wait: { Type: type, Seconds: 5, ...next },
    Pass: { Type: type, ...next },
    Parallel: { Type: type, Branches, ...next },
    Map: { Type: type, ItemsPath: '$.items', ItemProcessor: machineWith(text, 'Item'), ...next },
    Succeed: { Type: type },
    Fail: { Type: type, Error: 'Failed' },
  }[type];
}

/** A place for a new state: the fields that will lead to it, which now have the same target. */
export interface Slot {
  machine: Path;
  fields: Path[];
}

/** Inserts a state, and returns the new text and the state's name. */
export function insertState(source: string, slot: Slot, type: StateType): [string, string] {
  const name = unusedName(source, type);
  let text = source;
  let target = slot.fields.length ? get(text, slot.fields[0]) : undefined;
  if (type === 'Choice' && !target) {
    target = unusedName(text, 'Done');
    text = set(text, [...slot.machine, 'States', target], { Type: 'Succeed' });
  }
  text = set(text, [...slot.machine, 'States', name], template(text, type, name, target));
  return [slot.fields.reduce((all, field) => setTarget(all, field, name), text), name];
}

export function renameState(text: string, path: Path, name: string): string {
  const linked = referencesTo(text, path).reduce((all, field) => set(all, field, name), text);
  return renameKey(linked, path, name);
}

/** Removes an item of Retry, Catch, Choices or Branches, and the list with its last item. */
export function removeRule(text: string, rule: Path): string {
  const list = rule.slice(0, -1);
  return remove(text, keysOf(text, list).length > 1 ? rule : list);
}

/** Deletes a state. Transitions to it lead to its successor instead, or are removed. */
export function deleteState(text: string, path: Path): string {
  const next = get(text, [...path, 'Next']) ?? get(text, [...path, 'Default']);
  const successor = next === path[path.length - 1] ? undefined : next;
  const unlink = (all: string, field: Path) =>
    (!successor && typeof field[field.length - 2] === 'number' && field.includes('Next', -1)
      ? removeRule(all, field.slice(0, -1)) : setTarget(all, field, successor ?? ''));
  return remove(referencesTo(text, path).reduceRight(unlink, text), path);
}

/** Adds a catcher that leads to a Fail state, which it creates if there is none. */
export function addCatcher(source: string, state: Path): string {
  const states = state.slice(0, -1);
  const isFail = (name: string) => get(source, [...states, name, 'Type']) === 'Fail';
  const existing = siblingsOf(source, state).find(isFail);
  const Next = existing ?? unusedName(source, 'Fail');
  const text = existing ? source : set(source, [...states, Next], template(source, 'Fail', Next));
  const count = keysOf(text, [...state, 'Catch']).length;
  return set(text, [...state, 'Catch', count], { ErrorEquals: ['States.ALL'], Next });
}

import { useRef } from 'react';

const STEPS_MAX = 100;

/** Records the changes to a text. `undo` and `redo` are undefined while they are not possible. */
export function useUndo(text: string, setText: (text: string) => void) {
  const steps = useRef({ past: [] as string[], future: [] as string[], group: '' }).current;
  const change = (next: string, group = '') => {
    if (next === text) return;
    if (!group || group !== steps.group) steps.past = [...steps.past.slice(-STEPS_MAX), text];
    Object.assign(steps, { future: [], group });
    setText(next);
  };
  const move = (from: string[], to: string[]) => (!from.length ? undefined : () => {
    to.push(text);
    steps.group = '';
    setText(from.pop()!);
  });
  return { change, undo: move(steps.past, steps.future), redo: move(steps.future, steps.past) };
}

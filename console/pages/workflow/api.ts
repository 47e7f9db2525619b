// The documents of the workflow views, and the paths of workflow objects.
import { objectPath, State } from '../../api';
import { objectUrl } from '../../app/router';
import { shellQuote } from '../../ui';

export const GROUP = 'workflow.tutti.dev';

export interface Outcome {
  /** NotEntered, Running, Waiting, Succeeded, Caught, Failed or Aborted. */
  status: string;
  state: State;
}

export interface StateNode extends Outcome {
  name: string;
  type: string;
  resource?: string;
  parent?: string;
  start: boolean;
  end: boolean;
  runs: number;
  failures: number;
}

export interface Transition {
  from: string;
  to: string;
  type: 'next' | 'choice' | 'default' | 'catch';
  index: number;
  label?: string;
  taken: boolean;
}

export interface Flow {
  nodes: StateNode[];
  edges: Transition[];
  graphTruncated: boolean;
}

/** Times are relative to the start of the execution. */
export interface Attempt extends Outcome {
  startMs: number;
  endMs?: number;
  error?: string;
}

export interface Span extends Attempt {
  id: number;
  exitId?: number;
  name: string;
  depth: number;
  item?: number;
  approver?: string;
  attempts?: Attempt[];
}

export interface SpanData extends Span {
  cause?: string;
  input?: unknown;
  output?: unknown;
  added?: unknown;
  variables?: unknown;
}

export interface Timeline extends Flow {
  status: string;
  startTimeMs: number;
  lastEventMs: number;
  eventCount: number;
  droppedEvents: number;
  spans: Span[];
}

export interface Validation extends Flow {
  valid: boolean;
  diagnostics: { line: number; path: string; message: string }[];
}

export interface HistoryEvent {
  id: number;
  timeMs: number;
  type: string;
  details?: Record<string, unknown>;
}

export interface TestRun extends Timeline {
  valid: boolean;
  events: HistoryEvent[];
  output?: unknown;
  error?: string;
  cause?: string;
  missingMock?: string;
}

const refOf = (plural: string, namespace: string | undefined, name: string) =>
  ({ group: GROUP, version: 'v1', plural, namespace, name });

export const pathOf = (plural: string, namespace?: string, name = '') =>
  objectPath(refOf(plural, namespace, name));

export const urlOf = (plural: string, namespace: string | undefined, name: string) =>
  objectUrl(refOf(plural, namespace, name));

export const editorUrl = (namespace: string, name: string) =>
  `/editor?${new URLSearchParams({ namespace, name })}`;

/** Returns a `tuttictl workflow` command for an object. */
export const commandOf = (verb: string, object: { name: string; namespace?: string }) =>
  `tuttictl workflow ${verb} ${shellQuote(object.name)} -n ${shellQuote(object.namespace ?? '')}`;

export const pretty = (value: unknown) => JSON.stringify(value, null, 2);

/** Returns why `text` is not JSON, or '' if it is. */
export function jsonError(text: string): string {
  try {
    JSON.parse(text);
    return '';
  } catch (error) {
    return (error as Error).message;
  }
}

// Draws the states of a definition, and the path of an execution through them.
import { useMemo } from 'react';
import { GraphEdge, GraphNode, GraphView, GraphViewProps } from '../../graph';
import { IconName, plural } from '../../ui';
import { Flow, StateNode, Transition } from './api';
import './workflow.css';

const PREFIX = 'state/';
const ICONS = new Map<string, IconName>([
  ['Task', 'bolt'], ['Approval', 'user'], ['Choice', 'diamond'], ['Wait', 'clock'],
  ['Pass', 'arrowRight'], ['Parallel', 'fork'], ['Map', 'layers'], ['Succeed', 'check'],
  ['Fail', 'stop'],
]);

export const idOf = (name: string) => PREFIX + name;
export const nameOf = (id = '') => (id.startsWith(PREFIX) ? id.slice(PREFIX.length) : '');
export const wordOf = (status: string) => (status === 'NotEntered' ? 'Not entered' : status);

export function iconOf(node?: { type: string; resource?: string }): IconName {
  return ICONS.get(node?.resource === 'approval' ? 'Approval' : node?.type ?? '') ?? 'box';
}

function drawNode(node: StateNode, hasRun: boolean): GraphNode {
  const kind = node.resource?.replace(/^arn:aws:(states:::|.*:(function|activity):)/, '');
  const runs = node.failures ? `${node.failures} of ${node.runs} failed` : plural(node.runs, 'run');
  const isNotable = ['Caught', 'Aborted', 'Waiting'].includes(node.status);
  const state = node.status === 'Waiting' ? 'progressing' : node.state;
  return {
    id: idOf(node.name),
    label: node.name,
    detail: node.runs > 1 ? runs : isNotable ? node.status : kind || node.type,
    category: node.type,
    icon: iconOf(node),
    group: node.parent === undefined ? undefined : idOf(node.parent),
    ...(hasRun && { state, stateLabel: wordOf(node.status) }),
  };
}

export function drawEdge(transition: Transition, hasRun: boolean): GraphEdge {
  const { from, to, type, label, taken } = transition;
  const isCatch = type === 'catch';
  return {
    from: idOf(from),
    to: idOf(to),
    label,
    relation: [type, type !== 'default' && label, taken && '(taken)'].filter(Boolean).join(' '),
    line: isCatch ? 'dashed' : 'solid',
    state: !hasRun ? undefined : !taken ? 'waiting' : isCatch ? 'warning' : 'ready',
  };
}

/** Draws rules with the same target as one edge: the history does not tell them apart. */
function mergeEdges(transitions: Transition[], hasRun: boolean): GraphEdge[] {
  const merged = new Map<string, Transition>();
  for (const one of transitions) {
    const id = JSON.stringify([one.from, one.to, one.type === 'catch']);
    const first = merged.get(id);
    merged.set(id, first ? { ...first, label: `${first.label} or ${one.label}` } : one);
  }
  return [...merged].map(([id, one]) => ({ ...drawEdge(one, hasRun), id }));
}

export function drawStates(flow: Flow, hasRun: boolean) {
  const parents = new Set(flow.nodes.map((node) => node.parent));
  const draw = (isFrame: boolean) => flow.nodes
    .filter((node) => parents.has(node.name) === isFrame).map((node) => drawNode(node, hasRun));
  return { nodes: draw(false), groups: draw(true) };
}

export function Legend({ flow, hasRun }: { flow: Flow; hasRun: boolean }) {
  return (
    <>
      {hasRun && <span className="wf-key taken">Path taken</span>}
      <span className="wf-key">{hasRun ? 'Not taken' : 'Transition'}</span>
      <span className="wf-key catch">On error</span>
      {flow.graphTruncated && <span>Only the first states are shown.</span>}
    </>
  );
}

interface Props extends Pick<GraphViewProps, 'selected' | 'onSelect'> {
  flow: Flow;
  hasRun: boolean;
}

/** `selected` and `onSelect` use the names of states. */
export function StateGraph({ flow, hasRun, selected, onSelect }: Props) {
  const drawn = useMemo(
    () => ({ ...drawStates(flow, hasRun), edges: mergeEdges(flow.edges, hasRun) }), [flow, hasRun],
  );
  return (
    <GraphView {...drawn} label="States" legend={<Legend flow={flow} hasRun={hasRun} />}
      selected={selected ? idOf(selected) : undefined} onSelect={(id) => onSelect?.(nameOf(id))} />
  );
}

// The graph of the editor: each edge has a button that inserts a state.
import { useMemo } from 'react';
import { GraphEdge, GraphNode, GraphView } from '../../../graph';
import { Dialog, IconTile } from '../../../ui';
import { Flow } from '../api';
import { drawEdge, drawStates, iconOf, idOf, Legend, nameOf } from '../StateGraph';
import { machineOf, Slot, statePaths, StateType, TYPES } from './edits';
import { Path } from './source';

const START: GraphNode = { id: 'start', label: 'Start', icon: 'play' };
const END: GraphNode = { id: 'end', label: 'End', icon: 'check' };

/** An edge's identifier is the state that it leaves, followed by the path of its field. */
function draw(flow: Flow, hasRun: boolean) {
  const { nodes, groups } = drawStates(flow, hasRun);
  const top = flow.nodes.filter((node) => node.parent === undefined);
  const ends = top.filter((node) => node.end);
  const taken = (is: boolean) => (is ? 'ready' as const : undefined);
  const edges: GraphEdge[] = [
    ...top.filter((node) => node.start).map(({ name }) =>
      ({ from: START.id, to: idOf(name), id: '[]', state: taken(hasRun) })),
    ...flow.edges.map((edge) => {
      const field = {
        next: ['Next'], default: ['Default'],
        choice: ['Choices', edge.index, 'Next'], catch: ['Catch', edge.index, 'Next'],
      }[edge.type];
      return { ...drawEdge(edge, hasRun), id: JSON.stringify([edge.from, ...field]) };
    }),
    ...ends.map(({ name, status }) => ({
      from: idOf(name), to: END.id, id: JSON.stringify([name, 'Next']),
      state: taken(status === 'Succeeded'),
    })),
  ];
  return { nodes: [START, ...nodes, ...(ends.length ? [END] : [])], groups, edges };
}

function slotOf(text: string, edge: GraphEdge): Slot | undefined {
  const [name, ...field] = JSON.parse(edge.id!) as Path;
  if (name === undefined) return { machine: [], fields: [['StartAt']] };
  const state = statePaths(text).get(`${name}`);
  return state && { machine: machineOf(state), fields: [[...state, ...field]] };
}

interface Props {
  flow: Flow;
  hasRun: boolean;
  /** The definition, or '' while it is not JSON. */
  text: string;
  selected: string;
  select: (name: string) => void;
  onInsert: (slot?: Slot) => void;
}

export function EditorGraph({ flow, hasRun, text, selected, select, onInsert }: Props) {
  const drawn = useMemo(() => draw(flow, hasRun), [flow, hasRun]);
  const title = (id: string) => nameOf(id) || `the ${id}`;
  const edgeAction = {
    label: ({ from, to, label, id }: GraphEdge) => (!text || !id ? undefined
      : `Insert a state between ${title(from)} and ${title(to)}${label ? ` (${label})` : ''}`),
    onActivate: (edge: GraphEdge) => onInsert(slotOf(text, edge)),
  };
  return (
    <GraphView {...drawn} label="States" edgeAction={edgeAction}
      legend={<Legend flow={flow} hasRun={hasRun} />}
      selected={selected ? idOf(selected) : undefined} onSelect={(id) => select(nameOf(id))} />
  );
}

export function TypeDialog(props: { onPick: (type: StateType) => void; onClose: () => void }) {
  return (
    <Dialog title="Insert a state" onClose={props.onClose}>
      <div className="wf-types">
        {Object.entries(TYPES).map(([type, description], index) => (
          <button key={type} type="button" data-autofocus={index === 0 || undefined}
            onClick={() => props.onPick(type as StateType)}>
            <IconTile name={iconOf({ type })} />
            <span><strong>{type}</strong> <span className="muted small">{description}</span></span>
          </button>
        ))}
      </div>
    </Dialog>
  );
}

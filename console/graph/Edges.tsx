// The arrows of a drawing, and the labels and buttons on them.
import { useId } from 'react';
import { Icon } from '../ui';
import { DrawnEdge, pathOf } from './layout';
import { GraphEdge, STATES } from './types';
import { Drawing } from './useDrawing';

/** A button on each edge, such as "insert a state". */
export interface EdgeAction {
  /** Returns the accessible name of the button, or undefined for an edge without one. */
  label: (edge: GraphEdge) => string | undefined;
  onActivate: (edge: GraphEdge) => void;
}

const TONES = [...STATES, 'plain', 'adjacent'];

export function Edges({ drawing, selected }: { drawing: Drawing; selected?: string }) {
  const { layout, edges } = drawing;
  const prefix = useId();
  const toneOf = ({ from, to, edge }: DrawnEdge) =>
    edge.state ?? (from === selected || to === selected ? 'adjacent' : 'plain');
  return (
    <svg className="graph-edges" width={layout.width} height={layout.height} aria-hidden="true">
      {TONES.map((tone) => (
        <marker
          key={tone}
          id={prefix + tone}
          className={`is-${tone}`}
          markerUnits="userSpaceOnUse"
          markerWidth="8"
          markerHeight="8"
          refX="6"
          refY="4"
          orient="auto"
        >
          <path d="M0 0.5L7 4L0 7.5z" />
        </marker>
      ))}
      {edges.map((drawn) => (
        <path
          key={drawn.key}
          d={pathOf(layout.routes.get(drawn.key)!)}
          className={`is-${toneOf(drawn)}`}
          data-line={drawn.edge.line}
          markerEnd={`url(#${prefix}${toneOf(drawn)})`}
        />
      ))}
    </svg>
  );
}

export function EdgeLabels({ drawing, action }: { drawing: Drawing; action?: EdgeAction }) {
  const labels = drawing.edges.map(({ key, edge }) => {
    const name = action?.label(edge);
    if (!edge.label && !name) return null;
    const { x, y } = drawing.layout.routes.get(key)!.label;
    return (
      <div key={key} className="graph-edge-label" style={{ left: x, top: y }}>
        {edge.label && <span title={edge.label}>{edge.label}</span>}
        {name && (
          <button type="button" aria-label={name} onClick={() => action!.onActivate(edge)}>
            <Icon name="plus" />
          </button>
        )}
      </div>
    );
  });
  return <>{labels}</>;
}

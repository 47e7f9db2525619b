// The nodes, frames and notes of a drawing. The canvas handles their events.
import { memo } from 'react';
import { Icon, IconName, IconTile, StateIcon } from '../ui';
import { isCluster } from './collapse';
import { NotePlace } from './geometry';
import { Box, GraphNode } from './types';

interface NodeProps extends GraphNode {
  box: Box;
  shape: 'node' | 'frame' | 'collapsed';
  isSelected: boolean;
  isTabStop: boolean;
  isDimmed: boolean;
}

const styleOf = ({ x, y, width, height }: Box) => ({ left: x, top: y, width, height });

/** Shortens a long generated name in the middle, because only its end tells it from others. */
function keepSuffix(label: string) {
  const [, stem, suffix] = /^(.{12,})(-\w{1,5}|\[\w{1,4}\])$/.exec(label) ?? [];
  return stem ? <><span className="graph-stem">{stem}</span>{suffix}</> : label;
}

export const Node = memo(function Node(props: NodeProps) {
  const { id, label, detail, state, shape } = props;
  const isSummary = isCluster(id);
  const isExpanded = shape === 'frame';
  return (
    <div
      className={`graph-${isExpanded ? 'frame' : 'node'}`}
      style={styleOf(props.box)}
      data-state={state}
      data-collapsed={shape === 'collapsed' || undefined}
      data-selected={props.isSelected || undefined}
      data-dimmed={props.isDimmed || undefined}
    >
      <button
        type="button"
        data-node={id}
        title={detail ? `${label}\n${detail}` : label}
        tabIndex={props.isTabStop ? 0 : -1}
        aria-pressed={isSummary ? undefined : props.isSelected}
        aria-expanded={isSummary ? isExpanded : undefined}
      >
        <IconTile name={(props.icon ?? 'box') as IconName} />
        <span className="graph-text">
          <b>{isExpanded ? label : keepSuffix(label)}</b> <span>{detail}</span>
        </span>
        {state && <StateIcon state={state} isDecorative />}
        <span className="sr-only">
          {props.stateLabel ?? state} {props.note}
        </span>
      </button>
      {shape !== 'node' && !isSummary && (
        <button
          type="button"
          className="graph-toggle"
          data-toggle={id}
          tabIndex={props.isTabStop ? 0 : -1}
          aria-expanded={isExpanded}
          aria-label={`${isExpanded ? 'Collapse' : 'Expand'} ${label}`}
        >
          <Icon name={isExpanded ? 'minus' : 'plus'} />
        </button>
      )}
    </div>
  );
});

/** Shows a node's note. Screen readers get the text as part of the node. */
export function Note({ node, place }: { node: GraphNode; place: NotePlace }) {
  return (
    <div className="graph-note" style={styleOf(place)} data-side={place.side} aria-hidden="true">
      <p className={node.state === 'failed' ? 'is-failed' : 'is-warning'}>
        <span>{node.note}</span>
      </p>
    </div>
  );
}

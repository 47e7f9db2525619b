// The scrolling picture. It is one tab stop: arrow keys move between nodes, and Enter selects one.
import { KeyboardEvent, MouseEvent, useEffect, useMemo, useState } from 'react';
import { isCluster } from './collapse';
import { EdgeAction, EdgeLabels, Edges } from './Edges';
import { findNeighbour, placeNotes } from './geometry';
import { Node, Note } from './Nodes';
import { GraphNode, urgency } from './types';
import { Drawing } from './useDrawing';
import { PADDING, Viewport } from './useViewport';

const NOTES_MAX = 8;

interface CanvasProps {
  drawing: Drawing;
  viewport: Viewport;
  isHidden: boolean;
  selected?: string;
  onSelect?: (id: string | undefined) => void;
  matches?: (node: GraphNode) => boolean;
  edgeAction?: EdgeAction;
}

function findButton(viewport: Viewport, id?: string) {
  const selector = `[data-node="${CSS.escape(id ?? '')}"]`;
  return viewport.element.current?.querySelector<HTMLElement>(selector);
}

/** Scrolls the viewport, and not the page, to a node that is outside it. */
function reveal(viewport: Viewport, id?: string): void {
  const node = findButton(viewport, id)?.getBoundingClientRect();
  const view = viewport.element.current!.getBoundingClientRect();
  if (!node) return;
  const isInside = node.left >= view.left && node.right <= view.right;
  if (isInside && node.top >= view.top && node.bottom <= view.bottom) return;
  const x = node.x + node.width / 2 - view.x - view.width / 2;
  viewport.element.current!.scrollBy(x, node.y - view.y - view.height / 2);
}

function handlersOf({ drawing, viewport, selected, onSelect }: CanvasProps) {
  const onClick = (event: MouseEvent) => {
    const { node, toggle } = (event.target as Element).closest('button')?.dataset ?? {};
    if (toggle !== undefined) drawing.toggle(toggle);
    else if (node !== undefined) (isCluster(node) ? drawing.toggle : onSelect)?.(node);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const { key } = event;
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (key.startsWith('Arrow')) {
      const id = (event.target as HTMLElement).dataset.node ?? '';
      findButton(viewport, findNeighbour(drawing.layout, drawing.edges, id, key))?.focus();
    } else if (key === '+' || key === '=' || key === '-') viewport.zoomBy(key === '-' ? 0.8 : 1.25);
    else if (key === '0') viewport.fit();
    else if (key === 'Escape' && selected !== undefined) onSelect?.(undefined);
    else return;
    event.preventDefault();
  };
  return { onClick, onKeyDown };
}

export function Canvas(props: CanvasProps) {
  const { drawing, viewport, selected, matches } = props;
  const { graph, layout } = drawing;
  const { zoom, width, height } = viewport;
  const [focused, setFocused] = useState<string>();
  const frames = new Set(graph.groups.map((group) => group.id));
  const byId = new Map([...graph.nodes, ...graph.groups].map((node) => [node.id, node]));
  const noted = graph.nodes.filter((node) => node.note).sort((a, b) => urgency(a) - urgency(b));
  const notes = useMemo(
    () => placeNotes(layout, noted.slice(0, NOTES_MAX).map((node) => node.id), viewport.margin),
    [graph, layout, viewport.margin],
  );
  const candidates = [focused, selected, noted[0]?.id, ...layout.boxes.keys()];
  const tabStop = candidates.find((id) => id !== undefined && byId.has(id));
  const isSelectionShown = byId.has(selected ?? '');
  useEffect(() => reveal(viewport, tabStop), [viewport.isMeasured, drawing.collapsed.size]);
  useEffect(() => reveal(viewport, selected), [selected, isSelectionShown]);
  return (
    <div
      ref={viewport.element}
      className="graph-viewport"
      hidden={props.isHidden}
      onFocus={(event) => setFocused((event.target as HTMLElement).dataset.node ?? focused)}
      {...handlersOf(props)}
      {...viewport.panning}
    >
      <div className="graph-extent" style={{ width: width * zoom, height: height * zoom }}>
        <div
          className="graph-plane"
          style={{ transform: `scale(${zoom}) translate(${PADDING}px, ${PADDING}px)` }}
        >
          <Edges drawing={drawing} selected={selected} />
          {[...layout.boxes].map(([id, box]) => (
            <Node
              key={id}
              {...byId.get(id)!}
              box={box}
              shape={frames.has(id) ? 'frame' : drawing.collapsed.has(id) ? 'collapsed' : 'node'}
              isSelected={id === selected}
              isTabStop={id === tabStop}
              isDimmed={matches !== undefined && !matches(byId.get(id)!)}
            />
          ))}
          <EdgeLabels drawing={drawing} action={props.edgeAction} />
          {[...notes].map(([id, place]) => (
            <Note key={id} node={byId.get(id)!} place={place} />
          ))}
        </div>
      </div>
    </div>
  );
}

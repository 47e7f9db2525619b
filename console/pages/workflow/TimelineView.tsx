// The spans of an execution as rows with bars. Only the visible rows are rendered.
import { KeyboardEvent, useEffect, useId, useLayoutEffect, useMemo, useRef, useState } from 'react';
import { formatDuration, StateIcon } from '../../ui';
import { Span, Timeline } from './api';
import { Axis, makeAxis } from './axis';
import './workflow.css';

const ROW_PX = 36;
const ATTEMPTS_MAX = 50;

export const titleOf = (span: Span) => (span.item === undefined ? span.name : `Item ${span.item}`);

/** Returns the time at which the axis ends. It advances each second during an execution. */
function useEndMs({ status, startTimeMs, lastEventMs }: Timeline, isLive: boolean): number {
  const [now, setNow] = useState(Date.now);
  const isRunning = isLive && status === 'RUNNING';
  useEffect(() => {
    const timer = isRunning ? setInterval(() => document.hidden || setNow(Date.now()), 1000) : 0;
    return () => clearInterval(timer);
  }, [isRunning]);
  return isRunning ? Math.max(lastEventMs, now - startTimeMs) : lastEventMs;
}

function Bars(props: { span: Span; axis: Axis; endMs: number; isFrame: boolean }) {
  const { span, axis, endMs, isFrame } = props;
  const bars = (span.attempts ?? [span]).slice(-ATTEMPTS_MAX).map((part, index) => {
    const left = axis.at(part.startMs);
    const width = axis.at(part.endMs ?? endMs) - left;
    const text = part.error ?? (span.approver ? `by ${span.approver}` : '');
    return (
      <span key={index} className={`wf-bar is-${part.state} ${isFrame ? 'frame' : ''}`}
        style={{ left: `${left}%`, width: `${width}%` }} title={text || undefined}>
        {width > 9 && !isFrame && text}
      </span>
    );
  });
  return <span className="wf-track" aria-hidden>{bars}</span>;
}

function Scale({ axis }: { axis: Axis }) {
  return (
    <span className="wf-track wf-scale" aria-hidden>
      {axis.folds.map(({ from, to }) => (
        <i key={from} title={`${formatDuration(to - from)} without events, folded`}
          style={{ left: `${axis.at(from)}%`, width: `${axis.at(to) - axis.at(from)}%` }} />
      ))}
      {axis.ticks.map((ms) => (
        <span key={ms} style={{ left: `${axis.at(ms)}%` }}>{ms ? formatDuration(ms) : '0'}</span>
      ))}
    </span>
  );
}

/** Returns the range of rows to render, and scrolls the row `current` into view. */
function useWindow(current: number) {
  const list = useRef<HTMLDivElement>(null);
  const [top, setTop] = useState(0);
  useLayoutEffect(() => {
    const box = list.current!;
    const least = (current + 1) * ROW_PX - box.clientHeight;
    if (current >= 0) box.scrollTop = Math.min(Math.max(box.scrollTop, least), current * ROW_PX);
    setTop(box.scrollTop);
  }, [current]);
  const first = Math.max(0, Math.floor(top / ROW_PX) - 4);
  const last = first + Math.ceil(innerHeight / ROW_PX) + 8;
  return { list, first, last, onScroll: () => setTop(list.current!.scrollTop) };
}

interface Props {
  timeline: Timeline;
  /** The spans to list, if not all. */
  spans?: Span[];
  isLive?: boolean;
  selected?: number;
  onSelect: (span: Span) => void;
}

export function TimelineView(props: Props) {
  const { timeline, spans = timeline.spans, selected, onSelect } = props;
  const endMs = useEndMs(timeline, !!props.isLive);
  const axis = useMemo(() => makeAxis(timeline.spans, endMs), [timeline, endMs]);
  const current = useMemo(() => spans.findIndex(({ id }) => id === selected), [spans, selected]);
  const { list, first, last, onScroll } = useWindow(current);
  const prefix = useId();
  const move = (event: KeyboardEvent) => {
    const steps: Record<string, number> = {
      ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, End: Infinity, Home: -Infinity,
    };
    if (!(event.key in steps) || !spans.length) return;
    event.preventDefault();
    onSelect(spans[Math.min(Math.max(current + steps[event.key], 0), spans.length - 1)]);
  };
  const rows = spans.slice(first, last).map((span, index) => (
    <div key={span.id} id={prefix + span.id} role="option" aria-selected={span.id === selected}
      aria-posinset={first + index + 1} aria-setsize={spans.length} className="wf-row"
      style={{ top: (first + index) * ROW_PX }} onClick={() => onSelect(span)}>
      <span className="row" style={{ paddingLeft: Math.min(span.depth, 5) * 14 }}>
        <StateIcon state={span.state} isDecorative />
        <span className="truncate" title={span.name}>{titleOf(span)}</span>
        <span className="sr-only"> {span.status} {span.error}</span>
      </span>
      <Bars {...{ span, axis, endMs }} isFrame={spans[first + index + 1]?.depth > span.depth} />
      <span className="muted small end">
        {formatDuration((span.endMs ?? endMs) - span.startMs)}
      </span>
    </div>
  ));
  return (
    <div className="wf-timeline">
      <div className="wf-row wf-head">
        <span className="muted small">State</span><Scale axis={axis} />
      </div>
      <div ref={list} className="wf-rows" role={spans.length ? 'listbox' : 'group'} tabIndex={0}
        aria-label="Timeline" onScroll={onScroll} onKeyDown={move}
        aria-activedescendant={current >= first && current < last ? prefix + selected : undefined}>
        <div role="presentation" style={{ height: spans.length * ROW_PX }}>{rows}</div>
      </div>
      {!spans.length && <p className="muted wf-none">No state to show.</p>}
    </div>
  );
}

// The editable week: 7 days by 48 half-hours. Dragging, or Shift with the arrow keys, changes a
// rectangle of cells to the opposite of its first cell.
import { KeyboardEvent, PointerEvent, useId, useRef, useState } from 'react';
import { Cell, DAY_MINUTES, DAY_NAMES, DAYS, formatClock, isOpen, paint } from './week';
import { periodsOf, SLOT_MINUTES, SLOTS, Week } from './week';
import './schedules.css';

const SLOT_LIST = Array.from({ length: SLOTS }, (_, slot) => slot);
const LABELLED_MINUTES = 180; // a shorter period has no room for its times

const share = (minutes: number) => `${(minutes / DAY_MINUTES) * 100}%`;
const clamp = (value: number, count: number) => Math.max(0, Math.min(Math.floor(value), count - 1));
const timeOf = (slot: number) => formatClock(slot * SLOT_MINUTES);

function Periods({ week, day }: { week: Week; day: number }) {
  return (
    <div className="week-periods" aria-hidden>
      {periodsOf(week, day).map(([from, to]) => (
        <span key={from} style={{ left: share(from), width: share(to - from) }}>
          {to - from >= LABELLED_MINUTES && `${formatClock(from)}–${formatClock(to)}`}
        </span>
      ))}
    </div>
  );
}

/** Draws a week in the height of a table row. */
export function WeekThumbnail({ week }: { week: Week }) {
  return (
    <svg className="week-thumbnail" viewBox="0 0 96 28" width={96} height={28} aria-hidden>
      {DAYS.map((name, day) => (
        <g key={name} transform={`translate(0 ${day * 4})`}>
          <rect width={96} height={3} />
          {periodsOf(week, day).map(([from, to]) => (
            <rect key={from} className="open" x={share(from)} width={share(to - from)} height={3} />
          ))}
        </g>
      ))}
    </svg>
  );
}

function moved({ day, slot }: Cell, key: string): Cell | undefined {
  const to = ({
    ArrowLeft: [day, slot - 1], ArrowRight: [day, slot + 1], ArrowUp: [day - 1, slot],
    ArrowDown: [day + 1, slot], Home: [day, 0], End: [day, SLOTS], PageUp: [day, slot - 8],
    PageDown: [day, slot + 8],
  } as Record<string, number[]>)[key];
  return to && { day: clamp(to[0], 7), slot: clamp(to[1], SLOTS) };
}

function cellAt(event: PointerEvent): Cell {
  const box = event.currentTarget.getBoundingClientRect();
  return {
    day: clamp(((event.clientY - box.top) / box.height) * 7, 7),
    slot: clamp(((event.clientX - box.left) / box.width) * SLOTS, SLOTS),
  };
}

/** Returns the current cell and the event handlers of the grid. */
function usePainting(week: Week, onChange?: (week: Week) => void) {
  const [cursor, setCursor] = useState<Cell>({ day: 0, slot: 16 });
  const stroke = useRef<{ before: Week; from: Cell }>();
  const extend = (from: Cell, to: Cell) => {
    const { before, from: first } = (stroke.current ??= { before: week, from });
    setCursor(to);
    onChange?.(paint(before, first, to, !isOpen(before, first)));
  };
  const finish = () => void (stroke.current = undefined);
  const onKeyDown = (event: KeyboardEvent) => {
    const to = moved(cursor, event.key);
    if (!to && event.key !== ' ' && event.key !== 'Enter') return;
    event.preventDefault();
    if (to && event.shiftKey) return extend(cursor, to);
    finish();
    if (to) return setCursor(to);
    extend(cursor, cursor);
    finish();
  };
  const onPointerDown = (event: PointerEvent) => {
    if (event.button !== 0) return;
    event.currentTarget.setPointerCapture(event.pointerId);
    finish();
    extend(cellAt(event), cellAt(event));
  };
  const onPointerMove = (event: PointerEvent) => {
    const to = cellAt(event);
    const isDragging = event.currentTarget.hasPointerCapture(event.pointerId);
    if (isDragging && (to.day !== cursor.day || to.slot !== cursor.slot)) extend(cursor, to);
  };
  const handlers = { onKeyDown, onPointerDown, onPointerMove, onLostPointerCapture: finish };
  return { cursor, handlers: { ...handlers, onBlur: finish } };
}

/** Renders the week. Without `onChange`, it is read-only. */
export function WeekGrid({ week, onChange }: { week: Week; onChange?: (week: Week) => void }) {
  const id = useId();
  const { cursor, handlers } = usePainting(week, onChange);
  const cell = (day: number, slot: number) => (
    <div key={slot} id={`${id}-${day}-${slot}`} role="gridcell"
      aria-label={`${DAY_NAMES[day]} ${timeOf(slot)}`} aria-selected={isOpen(week, { day, slot })}
      className={day === cursor.day && slot === cursor.slot ? 'cursor' : undefined} />
  );
  return (
    <div className="week">
      <div className="week-hours" aria-hidden>
        {[0, 6, 12, 18, 24, 30, 36, 42].map((slot) => <span key={slot}>{timeOf(slot)}</span>)}
      </div>
      <div className="week-days" aria-hidden>{DAYS.map((day) => <span key={day}>{day}</span>)}</div>
      <div className="week-grid" role="grid" tabIndex={0} aria-label="Running times"
        aria-multiselectable aria-readonly={!onChange} aria-describedby={onChange && `${id}-help`}
        aria-activedescendant={`${id}-${cursor.day}-${cursor.slot}`} {...handlers}>
        {DAYS.map((name, day) => (
          <div key={name} role="row">
            <Periods week={week} day={day} />{SLOT_LIST.map((slot) => cell(day, slot))}
          </div>
        ))}
      </div>
      {onChange && (
        <p id={`${id}-help`} className="week-help muted small">
          Drag to add or remove running time, or use the arrow keys with <kbd>Space</kbd> or{' '}
          <kbd>Shift</kbd>. The targets are stopped at all other times.
        </p>
      )}
    </div>
  );
}

// Renders only the rows that are in view, between two spacers that stand for the others.
import {KeyboardEvent, memo, RefObject, useEffect, useLayoutEffect, useRef, useState} from 'react';
import {flushSync} from 'react-dom';
import type {Ref, Row} from '../../api';
import {Link, objectUrl} from '../../app/router';
import {formatAgo, Icon, StateLabel} from '../../ui';
import type {Field} from './fields';

const ROW_PX = 36;
const OVERSCAN = 4;
const CLOCK_MS = 10000;
/** The number of rows whose text determines the widths of the columns. */
const SAMPLE = 100;

interface RowProps {
  row: Row;
  index: number;
  fields: Field[];
  resource: Ref;
  now: number;
}

function cellOf(field: Field, {row, resource, now}: RowProps) {
  const text = field.text(row);
  const time = row.timestamps?.[field.cell ?? -1];
  if (time) return <td key={field.id} className="muted" title={time}>{formatAgo(time, now)}</td>;
  if (field.id === 'state') return <td key="state">{text && <StateLabel state={row.state} />}</td>;
  if (field.id === 'name') {
    const to = objectUrl({...resource, namespace: row.object.metadata.namespace, name: text});
    return <td key="name" title={text}><Link to={to}>{text}</Link></td>;
  }
  const isAbsent = text === '<none>';
  const className = isAbsent || field.cell === undefined ? 'muted' : undefined;
  return <td key={field.id} className={className} title={text}>{isAbsent ? '–' : text}</td>;
}

const ListRow = memo((props: RowProps) => (
  <tr aria-rowindex={props.index + 2}>{props.fields.map((field) => cellOf(field, props))}</tr>
));

interface TableProps {
  label: string;
  rows: Row[];
  /** All rows, so that filtering does not change the widths of the columns. */
  sample: Row[];
  fields: Field[];
  resource: Ref;
  order: string;
  onOrder: (order: string) => void;
}

function widthOf(field: Field, sample: Row[]): number {
  if (field.id === 'state') return 132;
  let length = field.label.length + 3;
  for (const row of sample) {
    length = Math.max(length, row.timestamps?.[field.cell ?? -1] ? 11 : field.text(row).length);
  }
  return Math.ceil(Math.min(length, field.id === 'details' ? 24 : 48) * 7.2 + 30);
}

function Head({fields, sample, order, onOrder}: TableProps) {
  const first = sample.slice(0, SAMPLE);
  const header = (field: Field) => {
    const {id, label, description} = field;
    const sort = order === id ? 'ascending' : order === `-${id}` ? 'descending' : undefined;
    const next = !sort ? id : sort === 'ascending' ? `-${id}` : '';
    const width = widthOf(field, first) * (id === 'details' ? 1.6 : 1);
    return (
      <th key={id} aria-sort={sort} style={{width}}>
        <button type="button" title={description} onClick={() => onOrder(next)}>
          {label}
          {sort && <Icon name={sort === 'ascending' ? 'chevronUp' : 'chevronDown'} />}
        </button>
      </th>
    );
  };
  return <thead><tr aria-rowindex={1}>{fields.map(header)}</tr></thead>;
}

/** Returns the first row in view and the number of rows that fit, and a function to update them. */
function useViewport(scroller: RefObject<HTMLElement>) {
  const [top, setTop] = useState(0);
  const [count, setCount] = useState(Math.ceil(innerHeight / ROW_PX));
  const measure = () => {
    if (!scroller.current) return;
    setTop(Math.floor(scroller.current.scrollTop / ROW_PX));
    setCount(Math.ceil(Math.min(scroller.current.clientHeight, innerHeight) / ROW_PX));
  };
  useLayoutEffect(() => {
    const observer = new ResizeObserver(measure);
    observer.observe(scroller.current!);
    return () => observer.disconnect();
  }, []);
  return {top, count, measure};
}

function useClock(): number {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), CLOCK_MS);
    return () => clearInterval(timer);
  }, []);
  return now;
}

export function VirtualTable(props: TableProps) {
  const {label, rows, fields, resource} = props;
  const scroller = useRef<HTMLDivElement>(null);
  const {top, count, measure} = useViewport(scroller);
  const now = useClock();
  const first = Math.max(0, Math.min(top, rows.length - count) - OVERSCAN);
  const shown = rows.slice(first, first + count + 2 * OVERSCAN);
  const onKeyDown = (event: KeyboardEvent) => {
    const element = scroller.current!;
    const row = (event.target as Element).closest('tbody tr');
    const at = row ? Number(row.getAttribute('aria-rowindex')) - 2 : top - 1;
    const page = count - 2;
    const targets: Record<string, number> = {
      ArrowDown: at + 1, ArrowUp: at - 1, PageDown: at + page, PageUp: at - page,
      Home: 0, End: rows.length,
    };
    if (!(event.key in targets) || event.altKey) return;
    event.preventDefault();
    const index = Math.max(0, Math.min(targets[event.key], rows.length - 1));
    const lowest = (index + 2) * ROW_PX - element.clientHeight; // the head takes one row
    element.scrollTop = Math.max(lowest, Math.min(element.scrollTop, index * ROW_PX));
    flushSync(measure);
    element.querySelector<HTMLElement>(`[aria-rowindex="${index + 2}"] a`)?.focus();
  };
  const spacer = (size: number) =>
    size > 0 && <tr aria-hidden style={{height: size * ROW_PX}} className="list-spacer" />;
  return (
    <div ref={scroller} className="table-scroll list-scroll" tabIndex={0} role="group"
      aria-label={label} onScroll={() => flushSync(measure)} onKeyDown={onKeyDown}>
      <table className="table list-table" aria-label={label} aria-rowcount={rows.length + 1}>
        <Head {...props} />
        <tbody>
          {spacer(first)}
          {shown.map((row, at) => (
            <ListRow key={row.key} {...{row, fields, resource, now}} index={first + at} />
          ))}
          {spacer(rows.length - first - shown.length)}
        </tbody>
      </table>
    </div>
  );
}

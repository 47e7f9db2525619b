// Turns the columns of a Table into those of the list, and filters and sorts its rows.
import type {Column, Row} from '../../api';
import {STATES} from '../../ui';

export interface Field {
  /** The value of ?sort=. */
  id: string;
  label: string;
  description?: string;
  /** The index of the row's cell, for the kind's own columns. */
  cell?: number;
  text: (row: Row) => string;
}

const NAME: Field = {id: 'name', label: 'Name', text: (row) => row.object.metadata.name};
const STATE: Field = {id: 'state', label: 'State', text: (row) => row.state ?? ''};
const NAMESPACE: Field = {
  id: 'namespace',
  label: 'Namespace',
  text: (row) => row.object.metadata.namespace ?? '',
};
export const DETAILS: Field = {id: 'details', label: 'Details', text: (row) => row.message ?? ''};

export function fieldsOf(columns: Column[], hasNamespace: boolean, isWide: boolean): Field[] {
  const own = columns.flatMap(({name, description, priority}, cell): Field[] => {
    const id = name.toLowerCase();
    if (id === 'name' || (priority > 0 && !isWide)) return [];
    const isTaken = [STATE, NAMESPACE, DETAILS].some((field) => field.id === id);
    const text = (row: Row) => String(row.cells[cell] ?? '');
    return [{id: isTaken ? `${id}-${cell}` : id, label: name, description, cell, text}];
  });
  return [NAME, ...(hasNamespace ? [NAMESPACE] : []), STATE, ...own];
}

/** Returns a function that computes a value once for each row. A changed row is a new object. */
function cached(compute: (row: Row) => string): (row: Row) => string {
  const values = new WeakMap<Row, string>();
  return (row) => {
    let value = values.get(row);
    if (value === undefined) values.set(row, (value = compute(row)));
    return value;
  };
}

const searchText = cached((row) => {
  let text = `${row.key} ${row.state} ${row.message ?? ''}`;
  row.cells.forEach((cell, index) => row.timestamps?.[index] || (text += ` ${cell}`));
  const labels = row.object.metadata.labels;
  for (const name in labels) text += ` ${name}=${labels[name]}`;
  return text.toLowerCase();
});

/** Returns the rows that contain every word of `filter` in a cell, a label or their message. */
export function filterRows(rows: Row[], filter: string): Row[] {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return rows;
  return rows.filter((row) => {
    const text = searchText(row);
    return words.every((word) => text.includes(word));
  });
}

/** Returns text that sorts as the field does: worst state and lowest age first, 9 before 10. */
function sortKey(field: Field, row: Row): string {
  if (field === STATE) return String(STATES.indexOf(row.state));
  const time = row.timestamps?.[field.cell ?? -1];
  const text = time ? String(1e14 - Date.parse(time)) : field.text(row);
  return text.toLowerCase().replace(/\d+/g, (digits) => digits.padStart(16, '0'));
}

/** Returns a function that sorts rows by `order`: the id of a field, after a "-" to descend. */
export function sorter(fields: Field[], order: string): (rows: Row[]) => Row[] {
  const sign = order.startsWith('-') ? -1 : 1;
  const field = [...fields, DETAILS].find(({id}) => id === order.replace(/^-/, ''));
  if (!field) return (rows) => rows;
  const keyOf = cached((row) => sortKey(field, row));
  return (rows) =>
    rows
      .map((row) => ({row, key: keyOf(row)}))
      .sort((a, b) => (a.key < b.key ? -sign : a.key > b.key ? sign : 0))
      .map(({row}) => row);
}

// Keeps a whole collection current: a short first page, long further pages, and then a watch from
// the list's revision. An expired revision starts a new list, which replaces the old one when it
// is complete.
import {setStale} from './connection';
import {apiPath, withQuery} from './paths';
import {ApiError, request} from './request';
import {Sink, useShared} from './shared';
import type {ApiObject, Column, Result, Row, Scope, Table} from './types';
import {cannotWatch, keepCurrent, pause, POLL_MS, stream, TABLE, watchEvents} from './watch';

const FIRST_PAGE = 100;
const PAGE = 5000;
const ROWS_MAX = 50000;

interface List {
  columns: Column[];
  rows: Row[];
  /** Where the watch continues. */
  revision: string;
  isTruncated: boolean;
}

/** Returns the index of the first row whose key is not below `key`. */
function search(rows: Row[], key: string): number {
  let [low, high] = [0, rows.length];
  if (high === 0 || rows[high - 1].key < key) return high;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows[middle].key < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

function apply(rows: Row[], row: Row, isDeleted = false) {
  const metadata = row.object.metadata;
  if ('managedFields' in metadata) Object.assign(metadata, {managedFields: undefined}); // large
  row.key = metadata.namespace ? `${metadata.namespace}/${metadata.name}` : metadata.name;
  const at = search(rows, row.key);
  const exists = rows[at]?.key === row.key;
  if (isDeleted) rows.splice(at, exists ? 1 : 0);
  else if (exists) rows[at] = row;
  else rows.splice(at, 0, row);
}

function publish(sink: Sink<Table>, {columns, rows, isTruncated}: List, isComplete = true) {
  sink.set({columns, rows: rows.slice(), isComplete, isTruncated});
}

async function loadList(path: string, sink: Sink<Table>): Promise<List> {
  const options = {site: '', signal: sink.signal, headers: {Accept: TABLE}};
  const isFirst = !sink.hasData();
  const list: List = {columns: [], rows: [], revision: '', isTruncated: false};
  let page = await request('GET', withQuery(path, {limit: isFirst ? FIRST_PAGE : PAGE}), options);
  for (;;) {
    const {continue: token, remainingItemCount = 0, resourceVersion} = page.metadata;
    list.isTruncated = list.rows.length + page.rows.length + remainingItemCount > ROWS_MAX;
    const next =
      token && !list.isTruncated
        ? request('GET', withQuery(path, {limit: PAGE, continue: token}), options)
        : undefined;
    list.columns = page.columnDefinitions;
    list.revision = resourceVersion;
    for (const row of page.rows) apply(list.rows, row);
    if (isFirst || !next) publish(sink, list, !next);
    if (!next) return list;
    page = await next;
  }
}

function watchList(path: string, sink: Sink<Table>, list: List, onOpen: () => void) {
  let frame = 0;
  const render = () => {
    frame = 0;
    publish(sink, list);
  };
  const onText = watchEvents((type, table) => {
    list.revision = table.metadata.resourceVersion;
    if (type === 'BOOKMARK') return;
    for (const row of table.rows) apply(list.rows, row, type === 'DELETED');
    if (list.rows.length > ROWS_MAX) throw new ApiError({code: 410});
    frame ||= requestAnimationFrame(render);
  });
  const query = {watch: true, allowWatchBookmarks: true, resourceVersion: list.revision};
  return stream(withQuery(path, query), TABLE, sink.signal, {onOpen, onText}).finally(() => {
    cancelAnimationFrame(frame);
    if (frame) render();
  });
}

function followTable(path: string, sink: Sink<Table>) {
  let list: List | undefined;
  keepCurrent(path, sink, async (onCurrent) => {
    try {
      list ??= await loadList(path, sink);
      if (list.isTruncated) return true;
      await watchList(path, sink, list, onCurrent);
    } catch (error) {
      if (list && cannotWatch(error)) {
        onCurrent();
        await pause(sink.signal, POLL_MS);
      } else if (error instanceof ApiError && error.code === 410) {
        setStale(sink);
      } else {
        throw error;
      }
      list = undefined;
    }
    return false;
  });
}

/** Returns a live collection. The path may have selectors, and includeObject=Object. */
export function useTable<T = ApiObject>(path: string | null, scope?: Scope): Result<Table<T>> {
  const full = apiPath(path ?? '', scope);
  return useShared<Table<any>>(path && `table ${full}`, (sink) => followTable(full, sink));
}

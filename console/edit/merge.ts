// Turns an edit into the object to write, without reverting what others changed meanwhile.
import type {ApiObject} from '../api';

export const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';
const SYSTEM_METADATA = ['uid', 'resourceVersion', 'generation', 'creationTimestamp',
  'deletionTimestamp', 'deletionGracePeriodSeconds', 'managedFields', 'selfLink', 'finalizers'];
const LAST_APPLIED_SIZE_MAX = 128 << 10;

export const isMap = (value: unknown): value is Record<string, any> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const omit = (map: object | undefined, keys: string[]): Record<string, any> =>
  Object.fromEntries(Object.entries(map ?? {}).filter(([key]) => !keys.includes(key)));

export function isEqual(a: any, b: any): boolean {
  if (!a || !b || typeof a !== 'object' || typeof b !== 'object') return a === b;
  const keys = Object.keys(a).filter((key) => a[key] !== undefined);
  return Array.isArray(a) === Array.isArray(b) &&
    keys.length === Object.keys(b).filter((key) => b[key] !== undefined).length &&
    keys.every((key) => isEqual(a[key], b[key]));
}

/** Returns the object without its status and the metadata that the system manages. */
export function editable(object: ApiObject): ApiObject {
  const metadata = omit(object.metadata, SYSTEM_METADATA);
  metadata.annotations = omit(metadata.annotations, [LAST_APPLIED]);
  if (Object.keys(metadata.annotations).length === 0) delete metadata.annotations;
  const {apiVersion, kind} = object;
  const rest = omit(object, ['apiVersion', 'kind', 'metadata', 'status']);
  return {apiVersion, kind, metadata, ...rest} as ApiObject;
}

const own = (map: any, key: string) =>
  isMap(map) && Object.prototype.hasOwnProperty.call(map, key) ? map[key] : undefined;
const namesOf = (list: any): string[] | undefined =>
  Array.isArray(list) && list.every((item) => typeof item?.name === 'string')
    ? list.map((item) => item.name)
    : undefined;

/**
 * Applies the difference between `base` and `next` to `live`. If `forces` is set, the fields of
 * `next` also win where they equal `base`, as in `tuttictl apply`. Lists are merged by item if all
 * three have the same names in the same order, and replaced otherwise.
 */
export function merge(base: any, next: any, live: any, forces: boolean): any {
  if (next === undefined ? base === undefined : !forces && isEqual(base, next)) return live;
  if (next === null && forces) return undefined;
  if (isMap(next) && isMap(live)) {
    const keys = [...new Set([...Object.keys(live), ...Object.keys(next)])];
    const field = (key: string) => merge(own(base, key), own(next, key), own(live, key), forces);
    return Object.fromEntries(keys.map((k) => [k, field(k)]).filter(([, v]) => v !== undefined));
  }
  const names = namesOf(next);
  if (names && isEqual(names, namesOf(live)) && isEqual(names, namesOf(base))) {
    return names.map((_, i) => merge(base[i], next[i], live[i], forces));
  }
  return next;
}

function lastApplied(live: ApiObject | undefined): unknown {
  try {
    return JSON.parse(live?.metadata.annotations?.[LAST_APPLIED] ?? '{}');
  } catch {
    return {}; // any client can write the annotation
  }
}

/** Returns the body of the write. Without `base`, `next` is a manifest, as for `tuttictl apply`. */
export function desired(base: ApiObject | undefined, next: ApiObject, live?: ApiObject): ApiObject {
  const manifest = editable(next);
  const last = base ? editable(base) : lastApplied(live);
  const merged = live ? merge(last, manifest, editable(live), !base) : manifest;
  const text = JSON.stringify(manifest) + '\n';
  const kept = live?.metadata.annotations?.[LAST_APPLIED];
  const isRecorded = !base && next.kind !== 'Secret' && text.length <= LAST_APPLIED_SIZE_MAX &&
    !(live && isEqual(merged, editable(live)));
  const applied = isRecorded ? text : kept;
  const metadata = {
    ...omit(live?.metadata, ['labels', 'annotations', 'ownerReferences']),
    ...merged.metadata,
  };
  // A plan does not list finalizers, so an edit never removes one.
  const added = [next.metadata.finalizers ?? []].flat();
  if (added.length) metadata.finalizers = [...new Set([...metadata.finalizers ?? [], ...added])];
  if (applied) metadata.annotations = {...metadata.annotations, [LAST_APPLIED]: applied};
  return {...merged, metadata, status: live?.status};
}

/** Reports whether the value has an integer that JavaScript may have rounded. */
export const hasRoundedInteger = (value: unknown): boolean =>
  typeof value === 'number'
    ? Number.isInteger(value) && !Number.isSafeInteger(value)
    : typeof value === 'object' && Object.values(value ?? {}).some(hasRoundedInteger);

/** Reports whether YAML or JSON may contain a secret, which must not reach browser storage. */
export const mayHoldSecret = (text: string): boolean =>
  /kind\W+Secret\b|sensitive\W+true/.test(text);

// Hands a proposed change to the Plan page. It survives a reload unless it may contain a secret.
import {ApiObject, currentSite} from '../api';
import {navigate} from '../app/router';
import {mayHoldSecret} from './merge';

export interface Edit {
  /** The object when the edit began. Without it, `next` is a manifest, as for `tuttictl apply`. */
  base?: ApiObject;
  next: ApiObject;
}

export interface PlanOptions {
  /** Describes the change, such as "Roll back shop to revision 3". */
  title?: string;
  /** For objects that name none. */
  namespace?: string;
  /** The key of a draft to discard once the change has been applied. */
  draftKey?: string;
  /** The URL to open then. The default is the page of the last object. */
  next?: string;
}

export interface Proposal extends PlanOptions {
  id: string;
  edits: Edit[];
  site: string;
  /** The URL at which the change was made. */
  origin: string;
}

const KEY = 'tutti:proposal';
let latest: Proposal | undefined;

export function forgetProposal() {
  latest = undefined;
  sessionStorage.removeItem(KEY);
}

export function findProposal(id: string): Proposal | undefined {
  latest ??= JSON.parse(sessionStorage.getItem(KEY) ?? 'null') ?? undefined;
  return latest?.id === id && latest.site === currentSite() ? latest : undefined;
}

function propose(edits: Edit[], options: PlanOptions) {
  forgetProposal();
  const origin = location.pathname + location.search;
  const namespace = options.namespace || edits[0].next.metadata.namespace || 'default';
  latest = {...options, id: Date.now().toString(36), edits, site: currentSite(), origin, namespace};
  const text = JSON.stringify(latest);
  try {
    if (!mayHoldSecret(text)) sessionStorage.setItem(KEY, text);
  } catch {
    // The storage is full, so the proposal lasts until the next reload.
  }
  navigate(`/plan/${latest.id}`);
}

/** Opens the plan of applying manifests, which create their objects or are merged into them. */
export function openPlan(objects: ApiObject[], options: PlanOptions = {}) {
  propose(objects.map((next) => ({next})), options);
}

/** Opens the plan of changing the stored object `base` to `next`. Other changes to it are kept. */
export function openEdit(base: ApiObject, next: ApiObject, options: PlanOptions = {}) {
  propose([{base, next}], options);
}

/** Returns the Stack with a revision's spec. The annotation makes the API check its identity. */
export function restoreStack(stack: ApiObject, revision: ApiObject): ApiObject {
  const id = `${revision.metadata.uid}/${revision.generation}`;
  const annotations = {...stack.metadata.annotations, 'tutti.dev/restore-revision': id};
  return {...stack, metadata: {...stack.metadata, annotations}, spec: revision.spec};
}

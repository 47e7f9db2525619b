// Requests the plan of a proposal, and applies it only while it is the plan that was reviewed.
import {ApiError, ApiObject, objectPath, Ref, request} from '../../api';
import {desired, hasRoundedInteger, isEqual, omit} from '../../edit/merge';
import type {Edit, Proposal} from '../../edit/proposal';

export type Action = 'create' | 'update' | 'replace' | 'delete' | 'release' | 'refuse';
export interface Field {
  path: string;
  before?: unknown;
  after?: unknown;
  unknown?: string;
  isSecret?: boolean;
}
export interface Change {
  action: Action;
  /** The index of the object that causes the change. */
  object: number;
  kind: string;
  name: string;
  namespace?: string;
  stack?: string;
  resource?: string;
  resourceVersion?: string;
  why?: string;
  successor?: string;
  fields?: Field[];
  moreFields?: number;
}
export interface Plan {
  revision: number;
  summary: Record<Action | 'unchanged', number>;
  changes: Change[];
  violations?: {policy: string; stack: string; action: string; message: string}[];
  cost?: {
    currency: string;
    monthlyChange: number;
    changes: {kind: string; name: string; before?: number; after?: number}[];
  };
}

/** The request that applies an edit. */
export interface Write {
  ref: Ref;
  live?: ApiObject;
  body: ApiObject;
}
export interface Review {
  plan: Plan;
  writes: Write[];
}

/** The plan is no longer the one that was reviewed. */
export class StalePlan extends Error {}

/** Status updates cause conflicts too, so a write is verified and tried again. */
const TRIES_MAX = 20;

const orMissing = (error: ApiError) => (error.code === 404 ? undefined : Promise.reject(error));

async function findRef(object: ApiObject, proposal: Proposal): Promise<Ref> {
  const [version, group = ''] = object.apiVersion.split('/').map(encodeURIComponent).reverse();
  const path = group ? `/apis/${group}/${version}` : `/api/${version}`;
  const list = await request<any>('GET', path, {site: proposal.site}).catch(orMissing);
  const found = list?.resources.find((r: any) => r.kind === object.kind && !r.name.includes('/'));
  if (!found) {
    throw new Error(`The server has no kind ${object.kind} in ${object.apiVersion}. Check the ` +
      'spelling, or first apply the CustomResourceDefinition or Provider that defines it.');
  }
  const namespace = found.namespaced ? object.metadata.namespace || proposal.namespace : undefined;
  return {group, version, plural: found.name, namespace, name: object.metadata.name};
}

async function prepare({base, next}: Edit, proposal: Proposal): Promise<Write> {
  const ref = await findRef(next, proposal);
  const live =
    await request<ApiObject>('GET', objectPath(ref), {site: proposal.site}).catch(orMissing);
  const title = `${next.kind} ${next.metadata.name}`;
  if (base && live?.metadata.uid !== base.metadata.uid) {
    throw new Error(`${title} has been deleted since this edit began. Copy the edit, discard it, ` +
      'and apply it as a new manifest.');
  }
  const body = desired(base, next, live);
  if (hasRoundedInteger({...body, status: undefined})) {
    throw new Error(`${title} has an integer that a browser cannot represent. Use tuttictl.`);
  }
  return {ref, live, body};
}

/** Plans the first `count` edits against the current objects. */
export async function fetchReview(proposal: Proposal, count?: number): Promise<Review> {
  const writes = await Promise.all(proposal.edits.slice(0, count).map((e) => prepare(e, proposal)));
  const objects = writes.map(({body}) =>
    ({...body, metadata: omit(body.metadata, ['resourceVersion'])}));
  const body = {namespace: proposal.namespace, objects, replace: true};
  return {writes, plan: await request<Plan>('POST', '/tutti/v1/plan', {body, site: proposal.site})};
}

/** Returns what must stay the same. A hidden value is represented by its object's version. */
export const essence = (changes: Change[]) =>
  changes.map((change) =>
    change.fields?.some((field) => field.isSecret) ? change : omit(change, ['resourceVersion']));

function verify(reviewed: Plan, current: Plan, isRelevant: (change: Change) => boolean) {
  const [a, b] = [reviewed, current].map((plan) => essence(plan.changes.filter(isRelevant)));
  if (!isEqual(a, b)) throw new StalePlan();
}

function send({ref, live, body}: Write, revision: number, site: string) {
  const path = objectPath(live ? ref : {...ref, name: undefined});
  const query = `?fieldManager=tutti-console&fieldValidation=Strict&plannedAt=${revision}`;
  return request(live ? 'PUT' : 'POST', path + query, {body, site});
}

async function applyOne(proposal: Proposal, reviewed: Plan, index: number): Promise<Ref> {
  for (let tries = 1; ; tries++) {
    const {plan, writes} = await fetchReview(proposal, index + 1);
    verify(reviewed, plan, (change) => change.object === index);
    try {
      await send(writes[index], plan.revision, proposal.site);
      return writes[index].ref;
    } catch (error) {
      if ((error as ApiError).code !== 409 || tries === TRIES_MAX) throw error;
    }
  }
}

/** Writes the changed objects in order, and reports each. Throws StalePlan before a stale write. */
export async function apply(proposal: Proposal, reviewed: Plan, onApplied: (ref: Ref) => void) {
  const {plan} = await fetchReview(proposal);
  verify(reviewed, plan, () => true);
  if (!isEqual(reviewed.violations, plan.violations)) throw new StalePlan();
  for (let index = 0; index < proposal.edits.length; index++) {
    if (reviewed.changes.some((change) => change.object === index && !change.stack)) {
      onApplied(await applyOne(proposal, reviewed, index));
    }
  }
}

// Writes manual overrides. They have the names that `tuttictl wake` and `sleep` use, so that either
// client replaces or clears the other's.
import { ApiObject, findKind, Kind, objectPath, refOf, request } from '../api';

export const BOUNDS = { group: 'cost.tutti.dev', version: 'v1', plural: 'scalingbounds' };

export interface TargetRef {
  kind: string;
  name: string;
  apiVersion?: string;
  region?: string;
  secretName?: string;
}

export interface Override {
  namespace: string;
  target: TargetRef;
  spec: { min?: number; max?: number; reason: string; expires?: string };
  /** The owner for an AWS instance. Other overrides belong to their target. */
  schedule?: ApiObject;
}

/** Returns the group of a kind that a ScalingBound or an IdlePolicy names without one. */
export function groupOf(kind: string): string {
  const groups: Record<string, string> = {
    Deployment: 'apps', StatefulSet: 'apps', CronJob: 'batch', PersistentVolumeClaim: '',
  };
  return groups[kind] ?? 'infra.tutti.dev';
}

export function overrideName({ kind, name, region }: TargetRef): string {
  return `override-${kind.toLowerCase()}-${name}${region ? `.${region}` : ''}`;
}

export async function applyOverride(kinds: Kind[] | undefined, override: Override) {
  const { namespace, target, spec, schedule } = override;
  const group = target.apiVersion?.split('/')[0] ?? groupOf(target.kind);
  const found = findKind(kinds, { group, kind: target.kind });
  const owner: ApiObject | undefined = target.region ? schedule
    : found && (await request('GET', objectPath(refOf(found, namespace, target.name))));
  if (!owner) throw new Error(`The server does not serve the kind ${target.kind}.`);
  const { apiVersion, kind, metadata: { name, uid } } = owner;
  const ownerReferences = [{ apiVersion, kind, name, uid }];
  const metadata = { name: overrideName(target), ownerReferences };
  const path = objectPath({ ...BOUNDS, namespace, name: metadata.name });
  await request('PATCH', `${path}?fieldManager=tuttictl&force=true`, {
    headers: { 'Content-Type': 'application/apply-patch+yaml' },
    body: {
      apiVersion: 'cost.tutti.dev/v1', kind: 'ScalingBound', metadata,
      spec: { ...spec, targetRef: target, source: 'Override' },
    },
  });
}

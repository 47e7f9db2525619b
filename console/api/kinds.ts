// Discovers the kinds that the server serves, including custom ones.
import {load} from './documents';
import {apiPath} from './paths';
import {request} from './request';
import {useShared} from './shared';
import type {Kind, Ref, Result, Scope} from './types';

const AGGREGATED = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList';
const REFRESH_MS = 60000;

/** Returns each kind of a group once. The server lists the preferred version first. */
function kindsOf(group: any): Kind[] {
  const kinds = new Map<string, Kind>();
  for (const {version, resources} of group.versions ?? []) {
    for (const resource of resources ?? []) {
      if (kinds.has(resource.resource)) continue;
      kinds.set(resource.resource, {
        group: group.metadata?.name ?? '',
        version,
        plural: resource.resource,
        kind: resource.responseKind.kind,
        singular: resource.singularResource,
        namespaced: resource.scope === 'Namespaced',
        verbs: resource.verbs ?? [],
        shortNames: resource.shortNames ?? [],
        subresources: (resource.subresources ?? []).map((sub: any) => sub.subresource),
      });
    }
  }
  return [...kinds.values()];
}

export function useKinds(scope?: Scope): Result<Kind[]> {
  const prefix = apiPath('', scope);
  return useShared<Kind[]>(`kinds ${prefix}`, (sink) => {
    const options = {site: '', signal: sink.signal, headers: {Accept: AGGREGATED}};
    const get = async (path: string) => (await request('GET', prefix + path, options)).items;
    const getAll = async () => (await Promise.all([get('/api'), get('/apis')])).flat();
    load(`${prefix}/api`, sink, async () => (await getAll()).flatMap(kindsOf), REFRESH_MS);
  });
}

/** Finds a kind by its plural or its name, in a group or in the group of an apiVersion. */
export function findKind(
  kinds: Kind[] | undefined,
  by: {group?: string; apiVersion?: string; plural?: string; kind?: string},
): Kind | undefined {
  const group = by.group?.replace(/^core$/, '') ?? by.apiVersion?.replace(/\/?[^/]*$/, '');
  return kinds?.find(
    (kind) =>
      (group === undefined || kind.group === group) &&
      (kind.plural === by.plural || kind.kind === by.kind),
  );
}

/** Returns the reference to an object or a collection of a kind. */
export function refOf(kind: Kind, namespace?: string, name?: string): Ref {
  const {group, version, plural} = kind;
  return {group, version, plural, namespace: kind.namespaced ? namespace : undefined, name};
}

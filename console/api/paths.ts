// Builds paths of the API and URLs of pages.
import type {Ref, Scope} from './types';

export const SITES = '/apis/site.tutti.dev/v1/sites/';

/** Returns the site that the page shows, or '' for the cluster that serves the console. */
export function currentSite(): string {
  return new URLSearchParams(location.search).get('site') ?? '';
}

/** Returns the path to request, with the prefix of the site's proxy if the scope has a site. */
export function apiPath(path: string, scope: Scope = {}): string {
  const site = scope.site ?? currentSite();
  return site ? `${SITES}${encodeURIComponent(site)}/proxy${path}` : path;
}

/** Sets query parameters of a path. Skips those that are undefined or empty. */
export function withQuery(
  path: string,
  params: Record<string, string | number | boolean | undefined>,
): string {
  const at = path.indexOf('?');
  const query = new URLSearchParams(at < 0 ? '' : path.slice(at));
  for (const [name, value] of Object.entries(params)) {
    if (value !== undefined && value !== '') query.set(name, String(value));
  }
  const text = query.toString();
  return (at < 0 ? path : path.slice(0, at)) + (text && `?${text}`);
}

export function isCore(ref: Ref): boolean {
  return ref.group === '' || ref.group === 'core';
}

function join(segments: (string | undefined)[]): string {
  return segments.map((segment) => (segment ? `/${encodeURIComponent(segment)}` : '')).join('');
}

/** Returns the API path of a collection, an object or its subresource, without a site's prefix. */
export function objectPath(ref: Ref, subresource?: string): string {
  const root = isCore(ref) ? ['api'] : ['apis', ref.group];
  const namespace = ref.namespace && ref.namespace !== '_' ? ['namespaces', ref.namespace] : [];
  return join([...root, ref.version, ...namespace, ref.plural, ref.name, subresource]);
}

/** Returns the URL of the page of a collection or an object, at the current site. */
export function objectUrl(ref: Ref, tab?: string): string {
  const list = join(['objects', ref.group || 'core', ref.version, ref.plural]);
  const site = currentSite();
  return ref.name
    ? withQuery(list + join([ref.namespace || '_', ref.name, tab]), {site})
    : withQuery(list, {namespace: ref.namespace === '_' ? '' : ref.namespace, site});
}

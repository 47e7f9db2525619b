// Keeps the view in the URL. Links stay on the selected site unless they name one themselves;
// `?site=` without a value returns to the hub.
import { AnchorHTMLAttributes, MouseEvent, useCallback, useMemo } from 'react';
import { useSyncExternalStore } from 'react';

const NAVIGATED = 'tutti:navigate';

function subscribe(listener: () => void) {
  addEventListener('popstate', listener);
  addEventListener(NAVIGATED, listener);
  return () => {
    removeEventListener('popstate', listener);
    removeEventListener(NAVIGATED, listener);
  };
}

/** Returns the URL to which `to` leads. A URL of another origin leads to the overview. */
export function resolve(to: string): string {
  const url = new URL(to, location.href);
  if (url.origin !== location.origin || url.pathname.startsWith('//')) return '/';
  const site = url.searchParams.get('site') ?? new URLSearchParams(location.search).get('site');
  if (site) url.searchParams.set('site', site);
  else url.searchParams.delete('site');
  return url.pathname + url.search + url.hash;
}

export function navigate(to: string, { replace = false } = {}) {
  history[replace ? 'replaceState' : 'pushState']({ isPushed: true }, '', resolve(to));
  dispatchEvent(new Event(NAVIGATED));
}

/** Sets query parameters of the current URL without a history entry; '' removes one. */
export function setQuery(values: Record<string, string>) {
  const query = new URLSearchParams(location.search);
  for (const [name, value] of Object.entries(values)) {
    if (value || name === 'site') query.set(name, value);
    else query.delete(name);
  }
  navigate(`${location.pathname}?${query}`, { replace: true });
}

export function usePath(): string {
  return useSyncExternalStore(subscribe, () => location.pathname);
}

export function useLocation(): { path: string; query: URLSearchParams } {
  const search = useSyncExternalStore(subscribe, () => location.search);
  return { path: usePath(), query: useMemo(() => new URLSearchParams(search), [search]) };
}

/** Works like useState for a query parameter: a filter, a selection or a range. */
export function useQuery(name: string, fallback = ''): [string, (value: string) => void] {
  const value = useSyncExternalStore(
    subscribe, () => new URLSearchParams(location.search).get(name),
  );
  const set = useCallback(
    (next: string) => setQuery({ [name]: next === fallback ? '' : next }), [name, fallback],
  );
  return [value ?? fallback, set];
}

/** Returns the parameters of `pattern` in `path`, or null if the path does not match. */
export function matchPath(pattern: string, path: string): Record<string, string> | null {
  const expected = pattern.split('/').filter(Boolean);
  const actual = path.split('/').filter(Boolean);
  if (actual.length > expected.length) return null;
  const params: Record<string, string> = {};
  for (const [index, part] of expected.entries()) {
    const value = actual[index] ?? '';
    if (part[0] !== ':' ? part !== value : !value && !part.endsWith('?')) return null;
    try {
      if (part[0] === ':') params[part.replace(/[:?]/g, '')] = decodeURIComponent(value);
    } catch {
      return null; // invalid percent-encoding
    }
  }
  return params;
}

interface Resource {
  group: string;
  version: string;
  plural: string;
  namespace?: string;
}

function resourceUrl({ group, version, plural }: Resource): string {
  return `/objects/${[group || 'core', version, plural].map(encodeURIComponent).join('/')}`;
}

/** Returns the URL of the list of a kind. */
export function listUrl(resource: Resource): string {
  const { namespace } = resource;
  return resourceUrl(resource) + (namespace ? `?namespace=${encodeURIComponent(namespace)}` : '');
}

/** Returns the URL of an object's page, or of one of its tabs. */
export function objectUrl(ref: Resource & { name?: string }, tab = ''): string {
  const parts = [ref.namespace || '_', ref.name ?? '', tab].filter(Boolean).map(encodeURIComponent);
  return `${resourceUrl(ref)}/${parts.join('/')}`;
}

export interface LinkProps extends AnchorHTMLAttributes<HTMLAnchorElement> {
  to: string;
  replace?: boolean;
}

export function Link({ to, replace, onClick, ...rest }: LinkProps) {
  useQuery('site'); // the address depends on it
  const follow = (event: MouseEvent<HTMLAnchorElement>) => {
    onClick?.(event);
    const isModified = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
    if (event.defaultPrevented || event.button !== 0 || isModified) return;
    event.preventDefault();
    navigate(to, { replace });
  };
  return <a {...rest} href={resolve(to)} onClick={follow} />;
}

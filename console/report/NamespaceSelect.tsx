import { useEffect } from 'react';
import { useCan, useGet } from '../api';
import { useQuery } from '../app/router';
import { shellQuote } from '../ui';

/** Returns the namespaces to which the user has access. */
export function useNamespaces(): string[] {
  return useGet<{ namespaces: string[] }>('/tutti/v1/summary').data?.namespaces ?? [];
}

export function scopeFlag(namespace: string): string {
  return namespace ? `-n ${shellQuote(namespace)}` : '-A';
}

interface Props {
  /** The permission for all namespaces. A user who lacks it starts in one of their own. */
  needs?: [verb: string, resource: string];
  /** The namespace that applies while the URL has none, if the page needs exactly one. */
  fallback?: string;
}

/** Renders the choice of the URL's `namespace`. */
export function NamespaceSelect({ needs, fallback }: Props) {
  const [chosen, choose] = useQuery('namespace');
  const namespaces = useNamespaces();
  const isConfined = useCan(needs?.[0] ?? '', needs?.[1] ?? null).data === false;
  const value = chosen || fallback || '';
  const first = isConfined && !value ? namespaces[0] : undefined;
  useEffect(() => void (first && choose(first)), [first]);
  const hasAll = !value || !(fallback || isConfined);
  return (
    <select aria-label="Namespace" value={value} onChange={(event) => choose(event.target.value)}>
      {hasAll && <option value="">All namespaces</option>}
      {[...new Set([...namespaces, value])].map((one) => one && <option key={one}>{one}</option>)}
    </select>
  );
}

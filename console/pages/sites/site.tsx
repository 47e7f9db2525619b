import { objectPath, Row, useTable } from '../../api';
import { LinkButton, State } from '../../ui';

export const GROUP = { group: 'site.tutti.dev', version: 'v1' };

export function useSiteObjects(plural: string, namespace?: string) {
  return useTable(`${objectPath({ ...GROUP, plural, namespace })}?includeObject=Object`);
}

/** Returns the state of a Site and its word. */
export function stateOf({ state, object }: Row): [State, string] {
  if (state === 'ready') return [state, 'Ready'];
  return object.status?.lastHeartbeatTime ? ['warning', 'Unreachable'] : ['waiting', 'Not joined'];
}

/** Opens the console for a site. Every page then goes through the site's proxy. */
export function OpenSite({ name, size }: { name: string; size?: 'small' }) {
  return (
    <LinkButton size={size} to={`/?site=${encodeURIComponent(name)}`} aria-label={`Open ${name}`}
      onClick={(event) => event.stopPropagation()}>Open</LinkButton>
  );
}

/** Returns a memory quantity, which sites report in bytes or KiB, in GiB. */
export function formatMemory(quantity = ''): string {
  const [, count, unit] = /^(\d+)(|Ki|Mi|Gi|Ti)$/.exec(quantity) ?? [];
  const power = ['', 'Ki', 'Mi', 'Gi', 'Ti'].indexOf(unit);
  return count ? `${+(Number(count) * 1024 ** (power - 3)).toFixed(1)} GiB` : quantity;
}

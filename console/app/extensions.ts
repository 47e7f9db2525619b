// Selects the tabs and actions that the areas contribute to the page of an object.
import type { KindAction, KindTab } from './area';
import { areas } from './areas';

interface Resource {
  group: string;
  plural: string;
}

function select<T extends KindAction>(all: T[], { group, plural }: Resource): T[] {
  const own = all.filter((one) => one.kinds.includes(`${group || 'core'}/${plural}`));
  const generic = all.filter(
    (one) => one.kinds.includes('*') && !own.some((other) => other.id === one.id),
  );
  return [...own, ...generic].sort((a, b) => a.order - b.order);
}

export function tabsFor(resource: Resource): KindTab[] {
  return select(areas.flatMap((area) => area.tabs ?? []), resource);
}

export function actionsFor(resource: Resource): KindAction[] {
  return select(areas.flatMap((area) => area.actions ?? []), resource);
}

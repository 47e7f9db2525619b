// The declaration that each folder of pages/ default-exports from its index.ts. The declarations
// are part of the first load, so their components must be lazy: `lazy(() => import('./Page'))`.
import type { ComponentType } from 'react';
import type { ApiObject, Ref } from '../api';
import type { IconName } from '../ui';

export interface RouteProps {
  /** The decoded values of the pattern's parameters; an absent optional one is ''. */
  params: Record<string, string>;
}

export interface Route {
  /** A pattern such as `/schedules/:namespace/:name/:tab?`. The first route that matches wins. */
  path: string;
  component: ComponentType<RouteProps>;
}

/** An entry of the navigation. It replaces one of an earlier area that has the same label. */
export interface NavEntry {
  /** Entries without a section are at the top. */
  section?: 'Run' | 'Save' | 'Govern' | 'Browse';
  label: string;
  icon: IconName;
  to: string;
  /** The position within the section, lowest first. */
  order: number;
  /** Further path prefixes for which the entry is highlighted. */
  also?: string[];
  /** Related pages, listed below the entry while it is highlighted. */
  children?: { label: string; to: string }[];
  /** Rendered after the label, usually a `<Count>`. */
  badge?: ComponentType;
}

/** An action that only the search dialog offers, such as "Create a workflow". */
export interface PaletteEntry {
  label: string;
  icon: IconName;
  to: string;
}

/** What the object page passes to tabs and actions. */
export interface ObjectProps {
  objectRef: Ref & { name: string };
  /** The live object. */
  object: ApiObject;
}

interface KindExtension {
  /** Resources as `GROUP/PLURAL`, such as `core/pods` or `apps/deployments`, or `*` for all. */
  kinds: string[];
  /** For a tab, the last segment of its URL. A kind's own entry replaces a `*` with its id. */
  id: string;
  /** The position, lowest first. The first tab is the default. */
  order: number;
  component: ComponentType<ObjectProps>;
}

export interface KindTab extends KindExtension {
  label: string;
  /** The equivalent tuttictl command, if it takes the object's name without its type. */
  command?: string;
}

/** A button, with its dialog if it has one, in the header of the object page. */
export type KindAction = KindExtension;

export interface Area {
  routes?: Route[];
  nav?: NavEntry[];
  palette?: PaletteEntry[];
  tabs?: KindTab[];
  actions?: KindAction[];
}

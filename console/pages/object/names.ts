// Names an object in permissions and commands.
import {ApiObject, findKind, Ref, useCan, useKinds} from '../../api';
import {shellQuote} from '../../ui';

/** Returns "pods" or "stacks.infra.tutti.dev". */
export const resourceOf = ({group, plural}: Ref) => (group ? `${plural}.${group}` : plural);

/** Returns a command such as "tuttictl describe pods/web -n shop". */
export function commandFor(verb: string, ref: Ref): string {
  const namespace = ref.namespace ? ` -n ${shellQuote(ref.namespace)}` : '';
  return `tuttictl ${verb} ${shellQuote(`${resourceOf(ref)}/${ref.name}`)}${namespace}`;
}

export const isSecret = (object: ApiObject) =>
  object.apiVersion === 'v1' && object.kind === 'Secret';

/** Returns why the user cannot update or delete the object, or false. */
export function useForbidden(verb: 'update' | 'delete', ref: Ref): string | false {
  const kind = findKind(useKinds().data, ref);
  const isAllowed = useCan(verb, resourceOf(ref), ref.namespace, {name: ref.name}).data;
  if (kind && !kind.verbs.includes(verb)) return `The system manages this ${kind.kind}`;
  const scope = ref.namespace ? `namespace ${ref.namespace}` : 'this cluster';
  return isAllowed === false && `Requires the permission to ${verb} ${resourceOf(ref)} in ${scope}`;
}

// Asks the server what the user may do.
import {load} from './documents';
import {apiPath} from './paths';
import {request} from './request';
import {useShared} from './shared';
import type {Result, Scope} from './types';

const REVIEWS = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews';

/**
 * Reports whether the user has a permission. `resource` is PLURAL[.GROUP][/SUBRESOURCE], as in
 * "pods/exec" or "stacks.infra.tutti.dev". `options.name` narrows the question to one object.
 */
export function useCan(
  verb: string,
  resource: string | null,
  namespace = '',
  options: Scope & {name?: string} = {},
): Result<boolean> {
  const path = apiPath(REVIEWS, options);
  const {name} = options;
  const key = resource && `${path} ${verb} ${resource} ${namespace} ${name}`;
  return useShared<boolean>(key, (sink) => {
    const [qualified, subresource] = resource!.split('/');
    const [plural, ...group] = qualified.split('.');
    const resourceAttributes = {
      verb,
      group: group.join('.').replace(/^core$/, ''),
      resource: plural,
      subresource,
      namespace: namespace === '_' ? '' : namespace,
      name,
    };
    const kind = {apiVersion: 'authorization.k8s.io/v1', kind: 'SelfSubjectAccessReview'};
    const sent = {site: '', signal: sink.signal, body: {...kind, spec: {resourceAttributes}}};
    load(path, sink, async () => !!(await request('POST', path, sent)).status.allowed);
  });
}

// Describes where the kinds that keep revisions store them, and how each is restored.
import type {ApiObject, Ref} from '../../api';
import {omit} from '../../edit/merge';
import {restoreStack} from '../../edit/proposal';

export interface RevisionSource {
  collection: Ref;
  /** Returns the number of a stored revision. */
  number: (source: ApiObject) => number;
  /** Returns the part of the spec that a stored revision has, in the form that `current` has. */
  content: (source: ApiObject) => object;
  current: (object: ApiObject) => object;
  /** Returns the object after a rollback. By default, `content` is merged into the spec. */
  restore?: (object: ApiObject, source: ApiObject) => ApiObject;
}

/** Returns a pod template without what the controllers add to their copy. */
function templateOf({spec: {template}}: any) {
  const labels = omit(template.metadata?.labels, ['pod-template-hash']);
  return {template: {...omit(template, ['$patch']), metadata: {...template.metadata, labels}}};
}

const CONTROLLER_REVISIONS: RevisionSource = {
  collection: {group: 'apps', version: 'v1', plural: 'controllerrevisions'},
  number: (source) => source.revision,
  content: (source) => templateOf(source.data),
  current: templateOf,
};

const definitionOf = ({spec}: ApiObject) => ({definition: spec.definition});

export const REVISION_SOURCES: Record<string, RevisionSource | undefined> = {
  'stacks.infra.tutti.dev': {
    collection: {group: 'infra.tutti.dev', version: 'v1', plural: 'stackrevisions'},
    number: (source) => source.generation,
    content: (source) => source.spec,
    current: (object) => object.spec,
    restore: restoreStack,
  },
  'deployments.apps': {
    collection: {group: 'apps', version: 'v1', plural: 'replicasets'},
    number: (source) => Number(source.metadata.annotations?.['deployment.kubernetes.io/revision']),
    content: templateOf,
    current: templateOf,
  },
  'statefulsets.apps': CONTROLLER_REVISIONS,
  'daemonsets.apps': CONTROLLER_REVISIONS,
  'statemachines.workflow.tutti.dev': {
    collection: {group: 'workflow.tutti.dev', version: 'v1', plural: 'statemachineversions'},
    number: (source) => source.spec.version,
    content: definitionOf,
    current: definitionOf,
  },
};

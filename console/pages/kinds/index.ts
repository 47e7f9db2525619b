// The catalogue of kinds, and the navigation entries that lead to lists of built-in kinds.
import { lazy } from 'react';
import type { Area, NavEntry } from '../../app/area';

const INFRA = 'infra.tutti.dev/v1';
const WORKFLOW = 'workflow.tutti.dev/v1';
const RBAC = 'rbac.authorization.k8s.io/v1';

/** Returns the links of an entry for several kinds, given as [GROUP/VERSION, label]. */
function lists(...kinds: [string, string][]): Pick<NavEntry, 'to' | 'children'> {
  const children = kinds.map(([api, label]) =>
    ({ label, to: `/objects/${api}/${label.toLowerCase().replace(/ /g, '')}` }));
  return { to: children[0].to, children };
}

const area: Area = {
  routes: [{ path: '/objects', component: lazy(() => import('./Kinds')) }],
  nav: [
    { section: 'Run', order: 10, label: 'Stacks', icon: 'layers', to: `/objects/${INFRA}/stacks` },
    {
      section: 'Run', order: 15, label: 'Git repositories', icon: 'fork',
      to: '/objects/delivery.tutti.dev/v1/gitrepositories',
    },
    {
      section: 'Run', order: 20, label: 'Workloads', icon: 'box',
      ...lists(['apps/v1', 'Deployments'], ['apps/v1', 'StatefulSets'], ['batch/v1', 'Jobs'],
        ['core/v1', 'Pods'], ['core/v1', 'Services']),
    },
    {
      section: 'Run', order: 30, label: 'Workflows', icon: 'workflow',
      ...lists([WORKFLOW, 'State machines'], [WORKFLOW, 'Executions']),
    },
    {
      section: 'Run', order: 40, label: 'Servers', icon: 'server',
      ...lists([INFRA, 'Servers'], [INFRA, 'Server pools'], ['core/v1', 'Nodes']),
    },
    {
      section: 'Govern', order: 20, label: 'Access', icon: 'lock',
      ...lists([RBAC, 'Role bindings'], [RBAC, 'Roles'], [RBAC, 'Cluster role bindings'],
        [RBAC, 'Cluster roles']),
    },
    { section: 'Browse', order: 10, label: 'All kinds', icon: 'list', to: '/objects' },
  ],
};

export default area;

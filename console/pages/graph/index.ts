// The Graph tab of every kind, and the tabs and actions of a Stack.
import { lazy } from 'react';
import type { Area } from '../../app/area';

const STACKS = ['infra.tutti.dev/stacks'];
// These kinds have another graph, of their states.
const WORKFLOWS = ['workflow.tutti.dev/executions', 'workflow.tutti.dev/statemachines'];
const graph = { id: 'graph', label: 'Graph', component: lazy(() => import('./GraphTab')) };

const area: Area = {
  tabs: [
    { ...graph, kinds: ['*'], order: 25 },
    { ...graph, kinds: STACKS, order: -2 },
    { ...graph, kinds: WORKFLOWS, order: 25, label: 'Related objects' },
    {
      kinds: STACKS, id: 'resources', label: 'Resources', order: -1,
      component: lazy(() => import('./ResourcesTab')),
    },
    {
      kinds: STACKS, id: 'drift', label: 'Drift', order: 30,
      component: lazy(() => import('./DriftTab')),
    },
  ],
  actions: [
    { kinds: STACKS, id: 'edit', order: 0, component: lazy(() => import('./StackActions')) },
  ],
};

export default area;

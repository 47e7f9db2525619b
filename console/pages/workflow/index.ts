import { lazy } from 'react';
import type { Area } from '../../app/area';

const executions = ['workflow.tutti.dev/executions'];
const machines = ['workflow.tutti.dev/statemachines'];

const area: Area = {
  routes: [
    { path: '/approvals', component: lazy(() => import('./ApprovalsPage')) },
    { path: '/editor', component: lazy(() => import('./editor/EditorPage')) },
  ],
  nav: [{
    label: 'Approvals', icon: 'inbox', to: '/approvals', order: 20,
    badge: lazy(() => import('./ApprovalCount')),
  }, { section: 'Run', label: 'Workflow editor', icon: 'edit', to: '/editor', order: 35 }],
  palette: [{ label: 'Create a workflow', icon: 'workflow', to: '/editor' }],
  tabs: [
    {
      kinds: executions, id: 'timeline', label: 'Graph and timeline', order: -30,
      command: 'workflow graph -e',
      component: lazy(() => import('./TimelineTab')),
    },
    {
      kinds: executions, id: 'steps', label: 'Execution events', order: -20,
      command: 'workflow history',
      component: lazy(() => import('./EventsTab')),
    },
    {
      kinds: executions, id: 'data', label: 'Input and output', order: -10,
      command: 'workflow show',
      component: lazy(() => import('./DataTab')),
    },
    {
      kinds: machines, id: 'definition', label: 'Definition', order: -10,
      command: 'workflow graph',
      component: lazy(() => import('./DefinitionTab')),
    },
  ],
  actions: [
    {
      kinds: executions, id: 'edit', order: 9, component: lazy(() => import('./ExecutionActions')),
    },
    { kinds: machines, id: 'edit', order: 9, component: lazy(() => import('./MachineActions')) },
  ],
};
export default area;

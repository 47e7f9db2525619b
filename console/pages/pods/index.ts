import {lazy} from 'react';
import type {Area} from '../../app/area';

const pods = ['core/pods'];
const workloads = ['deployments', 'statefulsets', 'daemonsets', 'replicasets'];
const kinds = [...pods, 'batch/jobs', ...workloads.map((plural) => `apps/${plural}`)];

const area: Area = {
  tabs: [
    {kinds, id: 'logs', label: 'Logs', order: 40, component: lazy(() => import('./Logs'))},
    {kinds: pods, id: 'terminal', label: 'Terminal', order: 45,
      component: lazy(() => import('./Terminal'))},
  ],
};
export default area;

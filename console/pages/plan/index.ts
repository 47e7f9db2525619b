import {lazy} from 'react';
import type {Area} from '../../app/area';

const area: Area = {
  routes: [
    {path: '/plan', component: lazy(() => import('./ManifestPage'))},
    {path: '/plan/:id', component: lazy(() => import('./PlanPage'))},
  ],
  nav: [{section: 'Browse', label: 'Apply a manifest', icon: 'plus', to: '/plan', order: 90}],
};
export default area;

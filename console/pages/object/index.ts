import {lazy} from 'react';
import type {Area} from '../../app/area';

const kinds = ['*'];

const area: Area = {
  routes: [{
    path: '/objects/:group/:version/:plural/:namespace/:name/:tab?',
    component: lazy(() => import('./ObjectPage')),
  }],
  tabs: [
    {kinds, id: 'overview', label: 'Overview', order: 10,
      component: lazy(() => import('./Overview'))},
    {kinds, id: 'events', label: 'Events', order: 60, component: lazy(() => import('./Events'))},
    {kinds, id: 'history', label: 'History', order: 70, component: lazy(() => import('./History'))},
    {kinds, id: 'yaml', label: 'YAML', order: 80, component: lazy(() => import('./Yaml'))},
  ],
  actions: [
    {kinds, id: 'delete', order: -10, component: lazy(() => import('./Delete'))},
    {kinds, id: 'edit', order: -5, component: lazy(() => import('./Edit'))},
  ],
};
export default area;

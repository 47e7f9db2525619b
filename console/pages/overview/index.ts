// The first page: what needs attention, indicators, and the state of the cluster.
import { lazy } from 'react';
import type { Area } from '../../app/area';

const area: Area = {
  routes: [{ path: '/', component: lazy(() => import('./Overview')) }],
  nav: [{ order: 0, label: 'Overview', icon: 'activity', to: '/' }],
};

export default area;

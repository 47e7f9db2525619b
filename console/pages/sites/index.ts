import { lazy } from 'react';
import type { Area } from '../../app/area';

const area: Area = {
  routes: [{ path: '/sites', component: lazy(() => import('./Sites')) }],
  nav: [{
    section: 'Run', label: 'Sites', icon: 'globe', to: '/sites?site=', order: 50,
    also: ['/objects/site.tutti.dev'],
  }],
};
export default area;

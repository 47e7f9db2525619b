import { lazy } from 'react';
import type { Area } from '../../app/area';

const area: Area = {
  routes: [{ path: '/compliance/:tab?', component: lazy(() => import('./Compliance')) }],
  nav: [{ section: 'Govern', label: 'Compliance', icon: 'shield', to: '/compliance', order: 10 }],
};
export default area;

import { lazy } from 'react';
import type { Area } from '../../app/area';

const area: Area = {
  routes: [{ path: '/audit', component: lazy(() => import('./Audit')) }],
  nav: [{ section: 'Govern', label: 'Audit', icon: 'file', to: '/audit', order: 30 }],
};
export default area;

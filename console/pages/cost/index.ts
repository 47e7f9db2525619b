import { lazy } from 'react';
import type { Area } from '../../app/area';

const area: Area = {
  routes: [{ path: '/cost/:tab?', component: lazy(() => import('./Cost')) }],
  nav: [{ section: 'Save', label: 'Cost', icon: 'chart', to: '/cost', order: 20 }],
  palette: [
    { label: 'Savings', icon: 'chart', to: '/cost/savings' },
    { label: 'Budget forecast', icon: 'chart', to: '/cost/budgets' },
    { label: 'Waste: idle and orphaned resources', icon: 'chart', to: '/cost/waste' },
  ],
};
export default area;

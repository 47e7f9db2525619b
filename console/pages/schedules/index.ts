import { lazy } from 'react';
import type { Area } from '../../app/area';

const kinds = ['cost.tutti.dev/schedules'];

const area: Area = {
  routes: [
    { path: '/schedules', component: lazy(() => import('./Schedules')) },
    { path: '/schedules/new', component: lazy(() => import('./NewSchedule')) },
  ],
  nav: [{
    section: 'Save', label: 'Schedules', icon: 'clock', to: '/schedules', order: 10,
    also: ['/objects/cost.tutti.dev/v1/schedules'],
  }],
  palette: [{ label: 'Create a schedule', icon: 'clock', to: '/schedules/new' }],
  tabs: [
    { kinds, id: 'week', label: 'Week', order: 0, component: lazy(() => import('./WeekTab')) },
  ],
  actions: [{ kinds, id: 'wake', order: 0, component: lazy(() => import('./Wake')) }],
};
export default area;

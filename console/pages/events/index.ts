import { lazy } from 'react';
import type { Area } from '../../app/area';

const area: Area = {
  routes: [{ path: '/events/:tab?', component: lazy(() => import('./Events')) }],
  nav: [{
    section: 'Run', label: 'Events', icon: 'bolt', to: '/events', order: 37,
    also: ['/objects/events.tutti.dev'],
  }],
  tabs: [
    {
      kinds: ['events.tutti.dev/topics'], id: 'stored', label: 'Stored events', order: -10,
      command: 'events tail', component: lazy(() => import('./TopicTab')),
    },
    {
      kinds: ['events.tutti.dev/subscriptions'], id: 'dead-letters', label: 'Dead letters',
      order: 15, command: 'events dead-letters', component: lazy(() => import('./DeadLettersTab')),
    },
  ],
};
export default area;

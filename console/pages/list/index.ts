// The live list of any kind.
import {lazy} from 'react';
import type {Area} from '../../app/area';

const area: Area = {
  routes: [{path: '/objects/:group/:version/:plural', component: lazy(() => import('./ListPage'))}],
};

export default area;

// Registers the areas of the console: one import and one entry for each folder of pages/.
import type { Area } from './area';
import kinds from '../pages/kinds';
import list from '../pages/list';
import object from '../pages/object';
import overview from '../pages/overview';
import plan from '../pages/plan';
import pods from '../pages/pods';

export const areas: Area[] = [
  kinds,
  list,
  object,
  overview,
  plan,
  pods,
];

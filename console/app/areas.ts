// Registers the areas of the console: one import and one entry for each folder of pages/.
import type { Area } from './area';
import graph from '../pages/graph';
import kinds from '../pages/kinds';
import list from '../pages/list';
import object from '../pages/object';
import overview from '../pages/overview';
import plan from '../pages/plan';
import pods from '../pages/pods';
import schedules from '../pages/schedules';
import cost from '../pages/cost';
import compliance from '../pages/compliance';
import audit from '../pages/audit';
import sites from '../pages/sites';
import workflow from '../pages/workflow';
import events from '../pages/events';

export const areas: Area[] = [
  graph,
  kinds,
  list,
  object,
  overview,
  plan,
  pods,
  schedules,
  cost,
  compliance,
  audit,
  sites,
  workflow,
  events,
];

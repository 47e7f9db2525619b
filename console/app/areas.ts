// Registers the areas of the console: one import and one entry for each folder of pages/.
import type { Area } from './area';
import kinds from '../pages/kinds';

export const areas: Area[] = [
  kinds,
];

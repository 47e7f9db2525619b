// What pages need to show and edit objects as text, and to hand a change to the Plan page.
export {CodeEditor} from './CodeEditor';
export {Diff} from './Diff';
export {openEdit, openPlan} from './proposal';
export {parseManifest, toYaml} from './yaml';

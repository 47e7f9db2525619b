export { GraphView } from './GraphView';
export type { GraphViewProps } from './GraphView';
export type { GraphEdge, GraphGroup, GraphNode, GraphState } from './types';

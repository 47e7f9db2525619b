// Lists the objects that the graph view relates to an object.
import {objectPath, Ref, State, useLive} from '../../api';
import type {ObjectProps} from '../../app/area';
import {Link, objectUrl} from '../../app/router';
import {Async, Card, Empty, StateLabel, Table} from '../../ui';

interface Node {
  id: string;
  apiVersion: string;
  resource?: string;
  namespace?: string;
  kind: string;
  name: string;
  role: string;
  exists?: boolean;
  state?: State;
}
interface Graph {
  nodes: Node[];
  edges: {from: string; type: string; to: string}[];
  forbidden: string[];
}

const ROWS_MAX = 100;
/** The name of each relation from the object, and to it. */
const RELATIONS: Record<string, [string, string]> = {
  needs: ['Needs', 'Needed by'],
  owns: ['Owns', 'Owned by'],
  selects: ['Selects', 'Selected by'],
  runsOn: ['Runs on', 'Runs'],
  placedAt: ['Placed at', 'Hosts'],
};

export const useGraph = (ref: Ref) => useLive<Graph>(objectPath(ref, 'graph'));

/** Returns the existing objects that the root owns, directly or not. */
export function ownedBy(graph?: Graph): Node[] {
  const ids = new Set([graph?.nodes[0].id]);
  for (const id of ids) {
    graph?.edges.forEach(({from, type, to}) => from === id && type === 'owns' && ids.add(to));
  }
  return graph?.nodes.slice(1).filter((node) => ids.has(node.id) && node.exists) ?? [];
}

function urlOf({apiVersion, resource, namespace, name}: Node) {
  const [version, group = ''] = apiVersion.split('/').reverse();
  return objectUrl({group, version, plural: resource!, namespace, name});
}

function relationsOf(graph: Graph) {
  const names = new Map(ownedBy(graph).map(({id}) => [id, 'Owns']));
  for (const {from, type, to} of graph.edges) {
    if (from === graph.nodes[0].id) names.set(to, RELATIONS[type][0]);
    if (to === graph.nodes[0].id) names.set(from, RELATIONS[type][1]);
  }
  return graph.nodes.slice(1).map((node) => ({
    ...node, relation: names.get(node.id) ?? (node.role === 'resource' ? 'Manages' : 'Indirect'),
  }));
}

function Relations({graph}: {graph: Graph}) {
  const rows = relationsOf(graph);
  const notes = [
    rows.length > ROWS_MAX && `The Graph tab has ${rows.length - ROWS_MAX} more.`,
    graph.forbidden.length > 0 && `You may not read: ${graph.forbidden.join(', ')}.`,
  ].filter(Boolean);
  const empty = (
    <Empty icon="fork" title="No related objects">Owners and dependencies appear here.</Empty>
  );
  return <>
    <Table label="Related objects" rows={rows.slice(0, ROWS_MAX)} rowKey={(row) => row.id}
      empty={empty} columns={[
        {header: 'Name', cell: (row) => row.resource && row.exists !== false
          ? <Link to={urlOf(row)}>{row.name}</Link> : row.name},
        {header: 'Kind', cell: (row) => row.kind},
        {header: 'Relation', cell: (row) => row.relation},
        {header: 'State', cell: (row) => row.state && <StateLabel state={row.state} />},
      ]} />
    {notes.length > 0 && <p className="section muted small">{notes.join(' ')}</p>}
  </>;
}

export function Related({objectRef}: ObjectProps) {
  return (
    <Card flush title="Related objects">
      <Async of={useGraph(objectRef)} what="the related objects">
        {(graph) => <Relations graph={graph} />}
      </Async>
    </Card>
  );
}

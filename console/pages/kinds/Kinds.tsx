// Lists every kind that the server serves, by API group.
import './kinds.css';
import { Kind, useKinds } from '../../api';
import { Link, listUrl, useQuery } from '../../app/router';
import { Async, Card, Empty, Filter, Icon, kindIcon, Page } from '../../ui';

const FIRST = ['infra.tutti.dev', 'workflow.tutti.dev', '', 'apps', 'batch'];

function Groups({ kinds, filter }: { kinds: Kind[]; filter: string }) {
  const text = (kind: Kind) => [kind.kind, kind.plural, kind.group, ...kind.shortNames].join(' ');
  const shown = kinds
    .filter((kind) => kind.verbs.includes('list') && text(kind).toLowerCase().includes(filter))
    .sort((a, b) => a.kind.localeCompare(b.kind));
  const present = shown.map((kind) => kind.group).sort();
  const groups = [...new Set([...FIRST.filter((group) => present.includes(group)), ...present])];
  if (!groups.length) {
    return (
      <Card><Empty icon="search" title="No kind matches">Change or clear the filter.</Empty></Card>
    );
  }
  return (
    <Card flush>
      {groups.map((group) => (
        <div className="kinds-group" key={group}>
          <h2>{group || 'core'}</h2>
          <div className="kinds-links">
            {shown.filter((kind) => kind.group === group).map((kind) => (
              <Link key={kind.plural} to={listUrl(kind)} title={kind.kind}>
                <Icon name={kindIcon(kind.kind)} /><span className="truncate">{kind.kind}</span>
              </Link>
            ))}
          </div>
        </div>
      ))}
    </Card>
  );
}

export default function Kinds() {
  const [filter, setFilter] = useQuery('filter');
  return (
    <Page title="All kinds" summary="Every kind of object in this cluster, including custom kinds."
      command="tuttictl api-resources"
      actions={<Filter label="Filter kinds" value={filter} onChange={setFilter} />}>
      <Async of={useKinds()} what="the kinds">
        {(kinds) => <Groups kinds={kinds} filter={filter.trim().toLowerCase()} />}
      </Async>
    </Page>
  );
}

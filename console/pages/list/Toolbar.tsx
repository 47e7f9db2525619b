// The controls that narrow a list. The namespace and the selector apply at the server, and the
// filter and the state in the browser.
import {useEffect, useMemo} from 'react';
import {Row, useGet} from '../../api';
import {useQuery} from '../../app/router';
import {Checkbox, Filter, formatNumber, StateIcon, STATES, stateWord} from '../../ui';

const NAMES = 'application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io';

/** Returns the namespaces, or those in which the user has a role if they may not list them. */
function useNamespaces(): {names: string[]; isConfined: boolean} {
  const all = useGet('/api/v1/namespaces', {accept: NAMES});
  const isConfined = all.error?.code === 403;
  const own = useGet(isConfined ? '/tutti/v1/summary' : null).data?.namespaces;
  return {names: all.data?.items.map((item: any) => item.metadata.name) ?? own ?? [], isConfined};
}

function NamespaceSelect({isForbidden}: {isForbidden: boolean}) {
  const [namespace, setNamespace] = useQuery('namespace');
  const {names, isConfined} = useNamespaces();
  const fallback = isForbidden && isConfined && !namespace ? names[0] : undefined;
  useEffect(() => void (fallback && setNamespace(fallback)), [fallback]);
  const options = namespace && !names.includes(namespace) ? [namespace, ...names] : names;
  return (
    <select aria-label="Namespace" value={namespace} onChange={(e) => setNamespace(e.target.value)}>
      <option value="">All namespaces</option>
      {options.map((name) => <option key={name}>{name}</option>)}
    </select>
  );
}

function SelectorInput() {
  const [selector, setSelector] = useQuery('selector');
  return (
    <input key={selector} className="list-selector" aria-label="Label selector" spellCheck={false}
      placeholder="Labels, such as app=web" defaultValue={selector}
      onBlur={(event) => setSelector(event.target.value.trim())}
      onKeyDown={(event) => event.key === 'Enter' && setSelector(event.currentTarget.value.trim())}
    />
  );
}

/** Shows how many rows are in each state. Pressing a state hides the rows in the others. */
export function StateButtons({rows}: {rows: Row[]}) {
  const [chosen, choose] = useQuery('state');
  const counts = useMemo(() => {
    const result: Record<string, number> = {};
    for (const {state} of rows) result[state] = (result[state] ?? 0) + 1;
    return result;
  }, [rows]);
  return (
    <div className="list-states" role="group" aria-label="Show one state">
      {STATES.filter((state) => counts[state] || state === chosen).map((state) => (
        <button key={state} type="button" aria-pressed={state === chosen}
          onClick={() => choose(state === chosen ? '' : state)}>
          <StateIcon state={state} isDecorative />
          {stateWord(state)} <span className="muted">{formatNumber(counts[state] ?? 0)}</span>
        </button>
      ))}
    </div>
  );
}

interface ToolbarProps {
  isNamespaced: boolean;
  isForbidden: boolean;
  hasWide: boolean;
}

export function Toolbar({isNamespaced, isForbidden, hasWide}: ToolbarProps) {
  const [filter, setFilter] = useQuery('filter');
  const [wide, setWide] = useQuery('wide');
  return (
    <div className="row wrap list-toolbar">
      <Filter value={filter} onChange={setFilter} />
      {isNamespaced && <NamespaceSelect isForbidden={isForbidden} />}
      <SelectorInput />
      {hasWide && (
        <Checkbox label="All columns" checked={!!wide} onChange={(on) => setWide(on ? '1' : '')} />
      )}
    </div>
  );
}

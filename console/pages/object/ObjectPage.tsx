// The page of an object of any kind. The areas contribute its tabs and actions.
import {useMemo} from 'react';
import {findKind, useKinds, useObject} from '../../api';
import type {RouteProps} from '../../app/area';
import {actionsFor, tabsFor} from '../../app/extensions';
import {listUrl, objectUrl} from '../../app/router';
import {Ago, Async, Page, shellQuote} from '../../ui';
import {commandFor} from './names';
import './object.css';

/** The command for each tab that does not correspond to `describe`. */
const VERBS: Record<string, string> = {
  graph: 'graph', history: 'history', yaml: 'edit', logs: 'logs -f', terminal: 'exec -it',
};

export default function ObjectPage({params}: RouteProps) {
  const {group, version, plural, namespace, name} = params;
  const ref = useMemo(() => ({
    group: group === 'core' ? '' : group, version, plural, name,
    namespace: namespace === '_' ? undefined : namespace,
  }), [group, version, plural, namespace, name]);
  const result = useObject(ref);
  const object = result.data;
  const kind = findKind(useKinds().data, ref)?.kind ?? '';
  const tabs = tabsFor(ref);
  const tab = tabs.find(({id}) => id === params.tab) ?? tabs[0];
  const label = kind.toLowerCase() === plural ? kind
    : kind.slice(0, -1) + plural.slice(Math.max(0, kind.length - 1));
  const crumbs = [
    {label, to: listUrl({...ref, namespace: undefined})},
    ...(ref.namespace ? [{label: ref.namespace, to: listUrl(ref)}] : []),
  ];
  const summary = object && <>
    {object.kind} ·{' '}
    {result.message || <>created <Ago time={object.metadata.creationTimestamp} /></>}
  </>;
  const command = tab.command
    ? `tuttictl ${tab.command} ${shellQuote(name)} -n ${shellQuote(namespace)}`
    : commandFor(VERBS[tab.id] ?? 'describe', ref);
  return (
    <Page fill title={name} crumbs={crumbs} state={result.state} summary={summary} tab={tab.id}
      stateLabel={object?.metadata.deletionTimestamp ? 'Deleting'
        : plural === 'executions' ? object?.status?.phase : undefined}
      command={tab.id === 'terminal' ? `${command} -- sh` : command}
      tabs={object && tabs.map(({id, label}) => ({id, label, to: objectUrl(ref, id)}))}
      actions={object && actionsFor(ref).map((action) => (
        <action.component key={action.id + object.metadata.uid} objectRef={ref} object={object} />
      ))}>
      <Async of={result} what={kind ? `this ${kind}` : 'this object'}>
        {(found) => (
          <div className="object-tab stack" key={found.metadata.uid}>
            <tab.component objectRef={ref} object={found} />
          </div>
        )}
      </Async>
    </Page>
  );
}

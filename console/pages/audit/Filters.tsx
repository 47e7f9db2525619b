// The filters of the audit log. The URL holds them under the names of the API's parameters.
import { useEffect, useState } from 'react';
import { useKinds } from '../../api';
import { setQuery } from '../../app/router';
import { NamespaceSelect } from '../../report';
import { Checkbox, Filter, shellQuote } from '../../ui';

const NAMES = [
  'name', 'user', 'verb', 'group', 'resource', 'namespace', 'since', 'until', 'failed', 'system',
] as const;
const VERBS = ['create', 'update', 'patch', 'delete', 'get', 'list', 'watch'];
const PERIODS = {
  '1h': 'Last hour', '24h': 'Last 24 hours', '7d': 'Last 7 days', '30d': 'Last 30 days',
};
const TYPING_MS = 250;

export type Search = Record<typeof NAMES[number], string>;

export function searchOf(query: URLSearchParams): Search {
  return Object.fromEntries(NAMES.map((name) => [name, query.get(name) ?? ''])) as Search;
}

/** Changes filters, and returns to the newest records. */
export function refine(values: Partial<Search>) {
  setQuery({ ...values, before: '', record: '' } as Record<string, string>);
}

export function commandOf(search: Search): string {
  const { resource, group, name, failed, system } = search;
  const type = [resource, group].filter(Boolean).join('.');
  const flags = (['namespace', 'user', 'verb', 'since', 'until'] as const)
    .flatMap((flag) => (search[flag] ? [`--${flag}`, search[flag]] : []));
  const words = [type && name ? `${type}/${name}` : type, ...flags, failed && '--denied',
    system && '--system'];
  const grep = name && !type ? ` | grep -F ${shellQuote(`/${name}`)}` : '';
  return ['tuttictl audit', ...words.filter(Boolean).map(shellQuote)].join(' ') + grep;
}

/** Works like useState for a text filter, which applies once the user pauses. */
function useTyped(name: 'name' | 'user', applied: string): [string, (text: string) => void] {
  const [typed, setTyped] = useState<string>();
  useEffect(() => {
    if (typed === undefined) return;
    const timer = setTimeout(() => {
      refine({ [name]: typed });
      setTyped(undefined);
    }, TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  return [typed ?? applied, setTyped];
}

interface ChoiceProps {
  label: string;
  any: string;
  value: string;
  options: string[][];
  onChange: (value: string) => void;
}

/** Renders a select, which also offers a value that only the URL has. */
function Choice({ label, any, value, options, onChange }: ChoiceProps) {
  const all = new Map([[value, value], ...(options as [string, string][]), ['', any]]);
  const ids = new Set(['', ...options.map(([id]) => id), value]);
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.target.value)}>
      {[...ids].map((id) => <option key={id} value={id}>{all.get(id)}</option>)}
    </select>
  );
}

export function Filters({ search }: { search: Search }) {
  const [name, setName] = useTyped('name', search.name);
  const [user, setUser] = useTyped('user', search.user);
  const kinds = (useKinds().data ?? [])
    .map(({ plural, group, kind }) => [`${plural}/${group}`, kind])
    .sort((a, b) => a[1].localeCompare(b[1]));
  const setKind = (value: string) => {
    const [resource, group = ''] = value.split('/');
    refine({ resource, group });
  };
  const flag = (key: 'failed' | 'system', label: string) => (
    <Checkbox label={label} checked={!!search[key]}
      onChange={(isOn) => refine({ [key]: isOn ? 'true' : '' })} />
  );
  return (
    <div className="toolbar audit-filters">
      <Filter label="Object name" value={name} onChange={setName} />
      <input type="search" aria-label="User" placeholder="User" value={user} spellCheck={false}
        onChange={(event) => setUser(event.target.value)} />
      <Choice label="Kind" any="All kinds" options={kinds} onChange={setKind}
        value={search.resource && `${search.resource}/${search.group}`} />
      <NamespaceSelect needs={['list', 'auditrecords.audit.tutti.dev']} />
      <Choice label="Verb" any="All verbs" value={search.verb}
        options={VERBS.map((verb) => [verb, verb])} onChange={(verb) => refine({ verb })} />
      <Choice label="Period" any="Any time" value={search.since} options={Object.entries(PERIODS)}
        onChange={(since) => refine({ since })} />
      {flag('failed', 'Denied only')}
      {flag('system', 'Include controllers')}
    </div>
  );
}

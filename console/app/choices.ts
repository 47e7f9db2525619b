// Finds what the search dialog offers for a text.
import { useEffect, useState } from 'react';
import { useGet, useKinds, withQuery } from '../api';
import { IconName, kindIcon } from '../ui';
import { areas } from './areas';
import { navEntries } from './Navigation';
import { listUrl, navigate, objectUrl } from './router';
import type { Overlay } from './Shell';
import { setTheme } from './theme';

const SHOWN_MAX = 20;
const TYPING_PAUSE_MS = 80;

export interface Choice {
  label: string;
  detail: string;
  icon: IconName;
  /** Further words that find the choice. */
  aliases?: string[];
  run: () => void;
}

function link(detail: string, entry: { label: string; icon: IconName; to: string }): Choice {
  return { label: entry.label, icon: entry.icon, detail, run: () => navigate(entry.to) };
}

function fixedChoices(open: (overlay: Overlay) => void): Choice[] {
  const action = (label: string, icon: IconName, run: () => void) =>
    ({ label, icon, detail: 'Action', run });
  return [
    ...navEntries().map((entry) => link('Page', entry)),
    ...areas.flatMap((area) => area.palette ?? []).map((entry) => link('Action', entry)),
    action('Use the light theme', 'sun', () => setTheme('light')),
    action('Use the dark theme', 'moon', () => setTheme('dark')),
    action('Use the theme of the system', 'monitor', () => setTheme('system')),
    action('Show the keyboard shortcuts', 'keyboard', () => open('keys')),
  ];
}

/** Returns 0 for an exact match, 1 for a prefix, 2 if all words occur, and 3 otherwise. */
function distance(choice: Choice, text: string): number {
  const names = [choice.label, ...choice.aliases ?? []].map((name) => name.toLowerCase());
  if (names.includes(text)) return 0;
  if (names.some((name) => name.startsWith(text))) return 1;
  return text.split(/[\s/]+/).every((word) => names.join(' ').includes(word)) ? 2 : 3;
}

interface Found {
  items: { apiVersion: string; kind: string; resource: string; namespace?: string; name: string }[];
  truncated: boolean;
}

function objectChoice({ apiVersion, kind, resource, namespace, name }: Found['items'][0]): Choice {
  const [version, group = ''] = apiVersion.split('/').reverse();
  return {
    label: name, detail: namespace ? `${kind} · ${namespace}` : kind, icon: kindIcon(kind),
    run: () => navigate(objectUrl({ group, version, plural: resource, namespace, name })),
  };
}

/** Asks the server for the objects whose names match, once the user pauses. */
function useObjects(text: string) {
  const [q, setQ] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setQ(text), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  const { data, error, isLoading } =
    useGet<Found>(/[^\s/]/.test(q) ? withQuery('/tutti/v1/search', { q }) : null);
  const isCurrent = q === text && !isLoading;
  let note = isCurrent ? '' : 'Searching…';
  if (error) note = `Cannot search for objects: ${error.message}`;
  if (data?.truncated) note = 'Not all objects were searched. Filter the list of a kind instead.';
  return { objects: (isCurrent && data?.items.map(objectChoice)) || [], note };
}

export function useChoices(input: string, open: (overlay: Overlay) => void) {
  const text = input.trim().toLowerCase();
  const kinds = (useKinds().data ?? []).filter((kind) => text && kind.verbs.includes('list'));
  const { objects, note } = useObjects(text);
  const local = [
    ...fixedChoices(open),
    ...kinds.map((kind): Choice => ({
      label: kind.kind, detail: `Kind · ${kind.group || 'core'}`, icon: kindIcon(kind.kind),
      aliases: [kind.plural, ...kind.shortNames], run: () => navigate(listUrl(kind)),
    })),
  ].filter((choice) => distance(choice, text) < 3)
    .sort((a, b) => distance(a, text) - distance(b, text)).slice(0, SHOWN_MAX);
  // Objects arrive later, so they come last, where they do not move the highlighted choice.
  const choices = [...local, ...objects];
  const hint = choices.length ? '↑ ↓ to move, Enter to open, Esc to close' : 'Nothing matches.';
  return { choices, note: note || hint };
}

import {useState} from 'react';
import {currentSite, useDraft} from '../api';
import {mayHoldSecret} from './merge';

/** The drafts that must not be stored. They last until the tab is reloaded. */
const unsaved = new Map<string, unknown>();

/** Works like useDraft, but a draft with a secret survives a visit to the Plan page too. */
export function useEditDraft<T>(key: string): [T | undefined, (value: T | undefined) => void] {
  const [saved, save] = useDraft<T>(key);
  const [, render] = useState({});
  const name = `${currentSite()} ${key}`;
  const set = (value: T | undefined) => {
    const isSecret = value !== undefined && mayHoldSecret(JSON.stringify(value));
    if (isSecret) unsaved.set(name, value);
    else unsaved.delete(name);
    save(isSecret ? undefined : value);
    render({});
  };
  return [(unsaved.get(name) as T) ?? saved, set];
}

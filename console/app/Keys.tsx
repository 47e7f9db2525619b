// The keys that work on every page, and the dialog that lists them.
import { useEffect, useState } from 'react';
import { Checkbox, Dialog } from '../ui';
import type { Overlay } from './Shell';

const DISABLED = 'tutti.characterKeysDisabled';

const KEYS = [
  ['Go to any object, page or action', 'Ctrl K'],
  ['Filter the page', '/'],
  ['Move in a list, or along the edges of a graph', '↑', '↓', '←', '→'],
  ['Open or select', 'Enter'],
  ['Close a dialog or a panel', 'Esc'],
  ['Leave the code editor', 'Esc', 'Tab'],
  ['Show this list', '?'],
];

function acceptsCharacter(event: KeyboardEvent): boolean {
  const isTyping = (event.target as Element).closest?.('input, textarea, select, dialog');
  return !isTyping && !event.ctrlKey && !event.metaKey && !localStorage.getItem(DISABLED);
}

export function useKeys(open: (overlay: Overlay) => void) {
  useEffect(() => {
    const handle = (event: KeyboardEvent) => {
      if (event.defaultPrevented) return;
      if (event.key === 'Escape') return open('');
      if (event.key === 'k' && (event.ctrlKey || event.metaKey)) {
        open('search');
      } else if (event.key === '?' && acceptsCharacter(event)) {
        open('keys');
      } else if (event.key === '/' && acceptsCharacter(event)) {
        const filter = document.querySelector<HTMLElement>('[data-filter], main [type=search]');
        filter ? filter.focus() : open('search');
      } else {
        return;
      }
      event.preventDefault();
    };
    addEventListener('keydown', handle);
    return () => removeEventListener('keydown', handle);
  }, []);
}

export function KeysDialog({ onClose }: { onClose: () => void }) {
  // WCAG 2.1.4 requires a way to turn off shortcuts that consist of one character.
  const [isEnabled, setEnabled] = useState(!localStorage.getItem(DISABLED));
  const change = (value: boolean) => {
    localStorage.setItem(DISABLED, value ? '' : 'true');
    setEnabled(value);
  };
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose}>
      <dl className="keys">
        {KEYS.map(([action, ...keys]) => (
          <div className="row" key={action}>
            <dt className="grow">{action}</dt>
            <dd className="row">{keys.map((key) => <kbd key={key}>{key}</kbd>)}</dd>
          </div>
        ))}
      </dl>
      <Checkbox label="Enable the shortcuts / and ?" checked={isEnabled} onChange={change} />
    </Dialog>
  );
}

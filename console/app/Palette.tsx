// The search dialog (Ctrl-K): a combobox over pages, actions, kinds and objects.
import { KeyboardEvent, useEffect, useState } from 'react';
import { Icon, Modal } from '../ui';
import { Choice, useChoices } from './choices';
import type { Overlay } from './Shell';

interface PaletteProps {
  onClose: () => void;
  open: (overlay: Overlay) => void;
}

export function Palette({ onClose, open }: PaletteProps) {
  const [text, setText] = useState('');
  const [position, setPosition] = useState(0);
  const { choices, note } = useChoices(text, open);
  const active = Math.min(position, choices.length - 1);
  const choose = (choice: Choice) => {
    onClose();
    choice.run();
  };
  const handleKey = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!choices.length || (!step && event.key !== 'Enter')) return;
    event.preventDefault();
    if (step) setPosition((active + step + choices.length) % choices.length);
    else choose(choices[active]);
  };
  useEffect(() => {
    document.getElementById(`choice-${active}`)?.scrollIntoView({ block: 'nearest' });
  }, [active]);
  return (
    <Modal className="palette" label="Go to anything" onClose={onClose}>
      <div className="palette-input">
        <Icon name="search" />
        <input role="combobox" aria-label="Search" aria-controls="choices" aria-autocomplete="list"
          aria-expanded={active >= 0} spellCheck={false} maxLength={200}
          aria-activedescendant={active >= 0 ? `choice-${active}` : undefined}
          placeholder="Search for an object, a kind, a page or an action" value={text}
          onKeyDown={handleKey} onChange={(event) => {
            setText(event.target.value);
            setPosition(0);
          }} />
        <button className="button ghost small" onClick={onClose}>Close</button>
      </div>
      <div id="choices" role="listbox" aria-label="Results" hidden={active < 0}>
        {choices.map((choice, index) => (
          <div key={index} id={`choice-${index}`} role="option" aria-selected={index === active}
            onClick={() => choose(choice)} onMouseMove={() => setPosition(index)}>
            <Icon name={choice.icon} /><span className="grow truncate">{choice.label}</span>
            <span className="muted small truncate">{choice.detail}</span>
          </div>
        ))}
      </div>
      <div className="palette-note muted small" role="status">{note}</div>
    </Modal>
  );
}

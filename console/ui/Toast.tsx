// Brief reports of an action's result. Failures stay until the user dismisses them.
import { useEffect, useState } from 'react';
import { Icon } from './Icon';
import { State, StateIcon } from './State';

const SHOWN_MS = 6000;
const SHOWN_MAX = 4;
const RAISED = 'tutti:toast';

interface Message {
  text: string;
  state: State;
}

export function toast(text: string, state: State = 'ready') {
  dispatchEvent(new CustomEvent(RAISED, { detail: { text, state } }));
}

export function Toasts() {
  const [messages, setMessages] = useState<Message[]>([]);
  const dismiss = (one: Message) => setMessages((all) => all.filter((other) => other !== one));
  useEffect(() => {
    const add = (event: Event) => {
      const one: Message = (event as CustomEvent).detail;
      setMessages((all) => [...all.filter(({ text }) => text !== one.text), one].slice(-SHOWN_MAX));
      if (one.state !== 'failed') setTimeout(() => dismiss(one), SHOWN_MS);
    };
    addEventListener(RAISED, add);
    return () => removeEventListener(RAISED, add);
  }, []);
  return (
    <div className="toasts" role="status">
      {messages.map((one) => (
        <div className="toast" key={one.text}>
          <StateIcon state={one.state} />
          <span className="grow">{one.text}</span>
          <button className="button ghost small icon-only" aria-label="Dismiss"
            onClick={() => dismiss(one)}><Icon name="close" /></button>
        </div>
      ))}
    </div>
  );
}

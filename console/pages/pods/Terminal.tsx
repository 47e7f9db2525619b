// A shell in a container, over the exec protocol of Kubernetes (v4.channel.k8s.io), in which the
// first byte of each message names its stream.
import {useEffect, useRef, useState} from 'react';
import {objectPath, openSocket} from '../../api';
import type {ObjectProps} from '../../app/area';
import {useQuery} from '../../app/router';
import {ActionButton, Button, Card, Empty, Notice} from '../../ui';
import './pods.css';

const [STDIN, STATUS, RESIZE] = [0, 3, 4];
/** Prefers bash, for its line editing. */
const SHELL = ['sh', '-c',
  'export TERM=xterm-256color; command -v bash >/dev/null && exec bash; exec sh'];

/** Connects the frame's port to a new shell, and returns the function that ends it. */
function connect(path: string, port: MessagePort, onEnd: (reason: string) => void) {
  const socket = openSocket(path, ['v4.channel.k8s.io']);
  const send = (stream: number, text: string) =>
    socket.send(new TextEncoder().encode(String.fromCharCode(stream) + text));
  let reason = 'Cannot connect. The container or its node may be down, or a policy may forbid it.';
  socket.onopen = () => {
    reason = 'The connection was closed.';
    port.onmessage = ({data: {input, size}}) => {
      if (socket.readyState !== WebSocket.OPEN) return;
      if (size) send(RESIZE, JSON.stringify(size));
      else send(STDIN, input);
    };
  };
  socket.onmessage = ({data}) => {
    const bytes = new Uint8Array(data);
    if (bytes.length < 2) return;
    if (bytes[0] !== STATUS) return port.postMessage(bytes.slice(1));
    const status = JSON.parse(new TextDecoder().decode(bytes.slice(1)));
    reason = status.message ?? 'The shell has exited.';
  };
  socket.onclose = () => onEnd(reason);
  return () => {
    socket.onclose = null;
    socket.close();
    port.close();
  };
}

function Session({path, onEnd}: {path: string; onEnd: (reason: string) => void}) {
  const end = useRef<() => void>();
  useEffect(() => () => end.current?.(), []);
  const start = (frame: HTMLIFrameElement) => {
    const {port1, port2} = new MessageChannel();
    const font = getComputedStyle(frame).getPropertyValue('--mono');
    frame.contentWindow!.postMessage(font, location.origin, [port2]);
    end.current?.();
    end.current = connect(path, port1, onEnd);
  };
  return (
    <iframe className="terminal-frame" title="Terminal" src="/assets/terminal.html"
      onLoad={(event) => start(event.currentTarget)} />
  );
}

export default function Terminal({objectRef, object}: ObjectProps) {
  const running: string[] = (object.status?.containerStatuses ?? [])
    .filter((status: any) => status.state?.running).map((status: any) => status.name);
  const [requested, setContainer] = useQuery('container');
  const container = running.includes(requested) ? requested : running[0];
  const [session, setSession] = useState<{id: number; path: string; ended?: string}>();
  const start = () => {
    const query = new URLSearchParams({container, stdin: 'true', stdout: 'true', tty: 'true'});
    SHELL.forEach((word) => query.append('command', word));
    setSession({id: Date.now(), path: `${objectPath(objectRef, 'exec')}?${query}`});
  };
  const isOpen = session && !session.ended;
  return <>
    <div className="toolbar">
      {container && (
        <select aria-label="Container" value={container} disabled={isOpen}
          onChange={(event) => setContainer(event.target.value)}>
          {running.map((name) => <option key={name}>{name}</option>)}
        </select>
      )}
      <span className="grow muted small">{isOpen && 'Press Shift Tab to leave the terminal.'}</span>
      {isOpen ? <Button icon="stop" onClick={() => setSession(undefined)}>Disconnect</Button> : (
        <ActionButton variant="primary" icon="terminal" onClick={start}
          needs={['create', 'pods/exec', objectRef.namespace, {name: objectRef.name}]}
          disabledReason={!container && 'No container is running'}>Start shell</ActionButton>
      )}
    </div>
    {session?.ended && <Notice state="waiting">{session.ended}</Notice>}
    <Card flush className="fill">
      {session ? (
        <Session key={session.id} path={session.path}
          onEnd={(ended) => setSession({...session, ended})} />
      ) : (
        <Empty icon="terminal" title="Run commands in a container">
          The image must contain sh. The audit log records the start of each shell.
        </Empty>
      )}
    </Card>
  </>;
}

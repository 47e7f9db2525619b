// The tab's one WebSocket, which carries GET requests as numbered channels (see
// docs/reference/stream.md).
//
// The socket is open while the tab is visible, and reconnects with backoff. A heartbeat detects a
// connection that has died silently, and a server that has lost contact with its cluster.
import {useEffect} from 'react';
import {linkState, setLink, useConnectionState} from './connection';
import {ApiError, errorOf, request, unreachable} from './request';
import {openSocket, SESSION_KEY} from './session';

const PATH = '/tutti/v1/stream';
const HEARTBEAT_MS = 5000;
const TIMEOUT_MS = 10000;
const WINDOW = 1 << 20;
const [STATUS, DATA, END] = [0, 1, 2];

export interface ChannelEvents {
  /** The server has accepted the request. */
  onOpen?: () => void;
  onText?: (text: string) => void;
  /** The last event. Without an error, the response is complete. */
  onEnd: (error?: ApiError) => void;
}

interface Channel {
  events: ChannelEvents;
  decoder: TextDecoder;
  code: number;
  /** The body of a failed request. */
  failure: string;
  /** Bytes received since the last grant of credit. */
  used: number;
}

const channels = new Map<number, Channel>();
let socket: WebSocket | undefined;
let lastId = 0;
let failures = 0;
let timer = 0;
let isStarted = false;

function send(line: string) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(`${line}\n`);
}

/** Starts a GET on the open socket, and returns a function that cancels it. */
export function openChannel(path: string, accept: string, events: ChannelEvents): () => void {
  const id = ++lastId;
  channels.set(id, {events, decoder: new TextDecoder(), code: 0, failure: '', used: 0});
  const url = new URL(path, location.origin); // encodes spaces and line breaks
  send(`open ${id} ${WINDOW} ${url.pathname}${url.search} ${accept}`);
  return () => void (channels.delete(id) && send(`close ${id}`));
}

function receiveData(id: number, channel: Channel, bytes: Uint8Array) {
  channel.used += bytes.length;
  if (channel.used >= WINDOW / 2) {
    send(`credit ${id} ${channel.used}`);
    channel.used = 0;
  }
  const text = channel.decoder.decode(bytes, {stream: true});
  if (channel.code === 200) channel.events.onText?.(text);
  else channel.failure += text;
}

function receive(message: ArrayBuffer) {
  const view = new DataView(message);
  const type = view.getUint8(0);
  const id = view.getUint32(1);
  const channel = channels.get(id);
  if (!channel) return;
  if (type === STATUS) {
    channel.code = view.getUint16(5);
    if (channel.code === 200) channel.events.onOpen?.();
  } else if (type === DATA) {
    receiveData(id, channel, new Uint8Array(message, 5));
  } else {
    channels.delete(id);
    const {code, failure, events} = channel;
    if (type !== END) events.onEnd(new ApiError({code: 0, message: 'The response was cut off.'}));
    else events.onEnd(code === 200 ? undefined : errorOf(code, failure));
  }
}

function schedule(action: () => void, delayMs: number) {
  clearTimeout(timer);
  timer = window.setTimeout(action, delayMs);
}

function disconnect(state: 'connecting' | 'disconnected' | 'signedOut', message?: string) {
  clearTimeout(timer);
  if (socket) {
    socket.onopen = socket.onmessage = socket.onclose = null;
    socket.close();
    socket = undefined;
  }
  const lost = [...channels.values()];
  channels.clear();
  setLink(state, message);
  for (const channel of lost) channel.events.onEnd(unreachable());
}

function fail(error: ApiError) {
  const isSignedOut = error.code === 401 || linkState() === 'signedOut';
  disconnect(isSignedOut ? 'signedOut' : 'disconnected', error.message);
  const delayMs = Math.min(250 * 2 ** failures++, 5000) * (0.75 + Math.random() / 2);
  if (!isSignedOut) schedule(connect, delayMs);
}

/** Requests the stream's own path, which responds once the server has confirmed its leader. */
function heartbeat() {
  const own = socket;
  schedule(() => fail(unreachable()), TIMEOUT_MS);
  openChannel(PATH, 'application/json', {
    onEnd(error) {
      if (socket !== own) return;
      if (error && error.code !== 429) return fail(error);
      failures = 0;
      setLink('live');
      schedule(heartbeat, HEARTBEAT_MS);
    },
  });
}

function connect() {
  const own = (socket = openSocket(PATH, ['v1.stream.tutti.dev'], {site: ''}));
  schedule(() => fail(unreachable()), TIMEOUT_MS);
  own.onopen = heartbeat;
  own.onmessage = (event) => receive(event.data);
  own.onclose = () => {
    fail(unreachable());
    // A browser hides why a WebSocket was refused. This request notices an ended session.
    request('GET', PATH, {site: ''}).catch(() => undefined);
  };
}

function reconnect() {
  const state = linkState();
  disconnect(state === 'live' ? 'connecting' : state);
  failures = 0;
  if (!document.hidden) connect();
}

/** Connects, unless that has happened already. */
export function startStream() {
  if (isStarted) return;
  isStarted = true;
  document.addEventListener('visibilitychange', reconnect);
  addEventListener('online', reconnect);
  addEventListener('storage', (event) => event.key === SESSION_KEY && reconnect());
  reconnect();
}

/** Returns the state of the connection. `reload` reconnects at once. */
export function useConnection() {
  useEffect(startStream, []);
  return useConnectionState(reconnect);
}

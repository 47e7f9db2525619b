// The terminal emulator. It runs in a frame because it needs inline styles, and exchanges bytes
// with the page through a MessagePort. The page owns the connection.
import {Terminal} from 'xterm';
import {FitAddon} from 'xterm-addon-fit';
import 'xterm/css/xterm.css';
import './frame.css';

function start(port: MessagePort, fontFamily: string) {
  const terminal = new Terminal({
    fontFamily, fontSize: 13, lineHeight: 1.2, scrollback: 5000, screenReaderMode: true,
    minimumContrastRatio: 4.5, theme: {background: '#0e1015', foreground: '#e8eaf0'},
  });
  const fit = new FitAddon();
  const root = document.getElementById('root')!;
  const sendSize = () => port.postMessage({size: {Width: terminal.cols, Height: terminal.rows}});
  terminal.loadAddon(fit);
  terminal.open(root);
  terminal.onData((input) => port.postMessage({input}));
  terminal.onResize(sendSize);
  // The shell needs Tab and Escape, so Shift-Tab moves the focus out.
  terminal.attachCustomKeyEventHandler(({key, shiftKey}) => !(key === 'Tab' && shiftKey));
  port.onmessage = ({data}) => terminal.write(data);
  new ResizeObserver(() => fit.fit()).observe(root);
  fit.fit();
  sendSize();
  terminal.focus();
}

addEventListener('message', ({origin, source, data, ports}) => {
  if (origin === location.origin && source === parent) start(ports[0], data);
});

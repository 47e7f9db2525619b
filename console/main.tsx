// The entry point of the console.
import './ui/theme.css';
import './ui/base.css';
import './ui/controls.css';
import './ui/components.css';
import './app/shell.css';
import './session/session.css';
import { createRoot } from 'react-dom/client';
import { Shell } from './app/Shell';
import { followTheme } from './app/theme';
import { SessionGate } from './session/SessionGate';

followTheme();
createRoot(document.getElementById('root')!).render(<SessionGate><Shell /></SessionGate>);

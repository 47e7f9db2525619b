// An editor for YAML and JSON. It fills the height of its parent.
import {lazy, Suspense} from 'react';
import './edit.css';

export interface CodeEditorProps {
  value: string;
  /** The accessible name. */
  label: string;
  /** The default is YAML. */
  language?: 'yaml' | 'json';
  /** Without it, the editor is read-only. */
  onChange?: (value: string) => void;
  /** Called on Ctrl-Enter. */
  onSubmit?: () => void;
  /** Messages to show below their lines, which start at 1. */
  problems?: {line: number; message: string}[];
}

const Editor = lazy(() => import('./CodeMirrorEditor'));

export function CodeEditor(props: CodeEditorProps) {
  return (
    <div className="code-editor">
      <Suspense fallback={<div className="code-host" />}><Editor {...props} /></Suspense>
      {props.onChange && <p className="code-hint">Press Esc and then Tab to leave the editor.</p>}
    </div>
  );
}

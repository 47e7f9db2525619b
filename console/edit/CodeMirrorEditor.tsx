// The implementation of <CodeEditor>, which is loaded on demand.
import CodeMirror from 'codemirror';
import 'codemirror/lib/codemirror.css';
import 'codemirror/mode/javascript/javascript';
import 'codemirror/mode/yaml/yaml';
import {useEffect, useRef} from 'react';
import type {CodeEditorProps} from './CodeEditor';

/** Tab indents. On arrival by keyboard and after Escape, it moves the focus instead. */
function bindKeys(editor: CodeMirror.Editor, submit: () => void) {
  let isLeaving = true;
  editor.getInputField().addEventListener('blur', () => (isLeaving = true));
  editor.on('mousedown', () => (isLeaving = false));
  editor.on('keydown', (_, event) => {
    if (event.key === 'Tab' && !isLeaving && !editor.getOption('readOnly')) {
      event.preventDefault();
      const indent = editor.somethingSelected() ? 'indentMore' : 'insertSoftTab';
      editor.execCommand(event.shiftKey ? 'indentLess' : indent);
    }
    if (event.key !== 'Shift' && event.key !== 'Tab') isLeaving = event.key === 'Escape';
  });
  editor.setOption('extraKeys', {
    'Tab': false, 'Shift-Tab': false, 'Ctrl-Enter': submit, 'Cmd-Enter': submit,
  });
}

function useProblems(editor: {current?: CodeMirror.Editor}, problems: CodeEditorProps['problems']) {
  useEffect(() => {
    const cm = editor.current!;
    const widgets = (problems ?? []).map(({line, message}) => {
      const node = document.createElement('div');
      node.className = 'code-problem';
      node.textContent = message;
      return cm.addLineWidget(Math.max(0, Math.min(line, cm.lineCount()) - 1), node);
    });
    if (problems?.length && !cm.hasFocus()) {
      cm.scrollIntoView({line: Math.max(0, problems[0].line - 1), ch: 0}, 80);
    }
    return () => widgets.forEach((widget) => widget.clear());
  }, [JSON.stringify(problems)]);
}

export default function CodeMirrorEditor(props: CodeEditorProps) {
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<CodeMirror.Editor>();
  const latest = useRef(props);
  latest.current = props;
  useEffect(() => {
    const cm = (editor.current = CodeMirror(host.current!, {
      value: props.value, lineNumbers: true, lineWrapping: true, tabSize: 2, theme: 'tutti',
      cursorBlinkRate: 0, inputStyle: 'contenteditable', screenReaderLabel: props.label,
    }));
    bindKeys(cm, () => latest.current.onSubmit?.());
    cm.getInputField().setAttribute('role', 'textbox');
    cm.getInputField().setAttribute('aria-multiline', 'true');
    cm.getInputField().tabIndex = 0;
    cm.on('change', (_, change) => {
      if (change.origin !== 'setValue') latest.current.onChange?.(cm.getValue());
    });
    return () => cm.getWrapperElement().remove();
  }, []);
  useEffect(() => {
    const cm = editor.current!;
    cm.setOption('mode', props.language === 'json' ? 'application/json' : 'yaml');
    cm.setOption('readOnly', !props.onChange);
  }, [props.language, !props.onChange]);
  useEffect(() => {
    const cm = editor.current!;
    if (cm.getValue() === props.value) return;
    const [cursor, {left, top}] = [cm.getCursor(), cm.getScrollInfo()];
    cm.setValue(props.value);
    cm.setCursor(cursor, undefined, {scroll: false});
    cm.scrollTo(left, top);
  }, [props.value]);
  useProblems(editor, props.problems);
  return <div ref={host} className="code-host" />;
}

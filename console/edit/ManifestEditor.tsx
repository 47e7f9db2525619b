// Edits a manifest as YAML or in a form. The text is the only state, so both views agree.
import {ReactNode, useEffect, useState} from 'react';
import type {ApiObject} from '../api';
import {useQuery} from '../app/router';
import {Async, Button, Card, Empty, Loading, Notice, Segmented} from '../ui';
import {CodeEditor} from './CodeEditor';
import {Diff} from './Diff';
import {mayHoldSecret} from './merge';
import {useSchema} from './schema';
import {SchemaForm} from './SchemaForm';
import {parseManifest, parseYaml, toYaml} from './yaml';

interface Props {
  text: string;
  /** The text before the edit, if the object exists. */
  original?: string;
  /** A read-only view of the stored object, with its status. */
  stored?: string;
  onChange: (text: string) => void;
  /** Discards the edit. Absent while there is none. */
  onDiscard?: () => void;
  onReview: (objects: ApiObject[]) => void;
  /** Why the user cannot change the object. */
  forbidden?: string | false;
  children?: ReactNode;
}

function ObjectForm({object, onChange}: {object: ApiObject; onChange: (next: ApiObject) => void}) {
  return (
    <Async of={useSchema(object)} what="the schema">
      {(found) => <SchemaForm {...found} name={object.kind} value={object} onChange={onChange} />}
    </Async>
  );
}

function FormView({text, onChange}: Props) {
  const [parsed, setParsed] = useState<{text: string; objects: any[]; error?: string}>();
  useEffect(() => {
    if (parsed?.text === text) return;
    let isCurrent = true;
    parseYaml(text).then((objects) => ({objects}), (error) => ({objects: [], error: error.message}))
      .then((result) => isCurrent && setParsed({text, ...result}));
    return () => void (isCurrent = false);
  }, [text]);
  if (!parsed) return <Loading what="the form" />;
  const [object] = parsed.objects;
  if (parsed.objects.length !== 1 || typeof object.apiVersion !== 'string' || !object.kind) {
    return (
      <Empty icon="code" title="The form needs one object with an apiVersion and a kind">
        {parsed.error ?? 'Continue in the YAML view.'}
      </Empty>
    );
  }
  const change = (next: ApiObject) => {
    setParsed({text: toYaml(next), objects: [next]});
    onChange(toYaml(next));
  };
  return <div className="edit-scroll"><ObjectForm object={object} onChange={change} /></div>;
}

function viewsOf({original, stored, forbidden}: Props) {
  return [
    {value: 'yaml', label: 'YAML'},
    ...(forbidden ? [] : [{value: 'form', label: 'Form'}]),
    ...(forbidden || !original ? [] : [{value: 'changes', label: 'Changes'}]),
    ...(stored ? [{value: 'stored', label: 'With status'}] : []),
  ];
}

export function ManifestEditor(props: Props) {
  const {text, original = '', stored = '', forbidden, onChange, onDiscard} = props;
  const [requested, setView] = useQuery('view', 'yaml');
  const views = viewsOf(props);
  const view = views.some(({value}) => value === requested) ? requested : 'yaml';
  const [failure, setFailure] = useState({text: '', message: ''});
  const error = failure.text === text ? failure.message : '';
  const line = /^line (\d+): (.*)/s.exec(error);
  const reason = forbidden || (text.trim() === original.trim() && 'Make a change first');
  const review = async () => reason || parseManifest(text).then(props.onReview)
    .catch(({message}) => setFailure({text, message}));
  const saved = mayHoldSecret(text) ? 'Not saved, to protect secrets' : 'Saved in this browser';
  return <>
    <div className="toolbar">
      <Segmented label="View" value={view} options={views} onChange={setView} />
      {props.children}
      <span className="grow muted small end">{onDiscard && `Draft · ${saved}`}</span>
      {onDiscard && <Button onClick={onDiscard}>Discard</Button>}
      <Button variant="primary" disabledReason={reason} onClick={review}>Review plan</Button>
    </div>
    {error && <Notice state="failed">{error}</Notice>}
    <Card flush className="fill">
      {view === 'yaml' && (
        <CodeEditor label="Manifest" value={text} onChange={forbidden ? undefined : onChange}
          onSubmit={review} problems={line ? [{line: +line[1], message: line[2]}] : []} />
      )}
      {view === 'stored' && <CodeEditor label="Stored object" value={stored} />}
      {view === 'form' && <FormView {...props} />}
      {view === 'changes' && (text === original
        ? <Empty icon="edit" title="No changes">Edit the YAML or the form first.</Empty>
        : <div className="edit-scroll" tabIndex={0}>
          <Diff label="Your changes" before={original} after={text} />
        </div>)}
    </Card>
  </>;
}

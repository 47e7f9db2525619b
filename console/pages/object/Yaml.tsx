// Edits an object. The text follows the stored object until the first change, and never after it.
import {useMemo, useState} from 'react';
import {ApiObject, objectPath, request} from '../../api';
import type {ObjectProps} from '../../app/area';
import {openEdit, toYaml} from '../../edit';
import {useEditDraft} from '../../edit/draft';
import {ManifestEditor} from '../../edit/ManifestEditor';
import {editable, omit} from '../../edit/merge';
import {Button, Card, Empty, Notice} from '../../ui';
import {isSecret, useForbidden} from './names';

interface Draft {
  base: ApiObject;
  text: string;
}

const identity = ({apiVersion, kind, metadata}: ApiObject, namespace?: string) =>
  [apiVersion, kind, metadata.namespace ?? namespace, metadata.name].join('/');

function Editor({objectRef, object}: ObjectProps) {
  const draftKey = objectPath(objectRef);
  const [draft, setDraft] = useEditDraft<Draft>(draftKey);
  const forbidden = useForbidden('update', objectRef);
  const current = useMemo(() => toYaml(editable(object)), [object]);
  const stored = useMemo(() =>
    toYaml({...object, metadata: omit(object.metadata, ['managedFields'])}), [object]);
  const base: ApiObject = draft?.base ?? object;
  const original = useMemo(() => toYaml(editable(base)), [base]);
  const review = (objects: ApiObject[]) => {
    if (objects.length > 1 || identity(objects[0], objectRef.namespace) !== identity(base)) {
      throw new Error('An edit must remain one object with the same apiVersion, kind, namespace ' +
        'and name. To create objects, use "Apply a manifest".');
    }
    openEdit(base, objects[0], {draftKey, namespace: objectRef.namespace});
  };
  const manager = object.metadata.annotations?.['infra.tutti.dev/stack'];
  return <>
    {draft && manager && (
      <Notice state="warning">
        The Stack {manager} manages this object and may revert your edit. Edit the Stack instead.
      </Notice>
    )}
    {original !== current && (
      <Notice state="warning">
        This object has changed since your edit began. The plan applies only the fields that you
        changed, to the current object.
      </Notice>
    )}
    <ManifestEditor text={draft?.text ?? current} original={original} stored={stored}
      forbidden={forbidden} onReview={review} onDiscard={draft && (() => setDraft(undefined))}
      onChange={(text) => setDraft(text === original ? undefined : {base, text})} />
  </>;
}

function SecretEditor({objectRef, object}: ObjectProps) {
  const [secret, setSecret] = useState<ApiObject>();
  const [draft] = useEditDraft<Draft>(objectPath(objectRef));
  const reveal = () => request('GET', objectPath(objectRef)).then(setSecret);
  const shown = secret ?? draft?.base;
  return shown ? <Editor objectRef={objectRef} object={shown} /> : (
    <Card>
      <Empty icon="lock" title={`The YAML of ${object.metadata.name} contains its values`}
        action={<Button onClick={reveal}>Reveal YAML</Button>}>
        The audit log records that you read them.
      </Empty>
    </Card>
  );
}

export default function Yaml(props: ObjectProps) {
  return isSecret(props.object) ? <SecretEditor {...props} /> : <Editor {...props} />;
}

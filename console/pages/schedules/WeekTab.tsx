import { useEffect } from 'react';
import { ApiObject, useCan, useDraft } from '../../api';
import type { ObjectProps } from '../../app/area';
import { openEdit } from '../../edit';
import { editable, isEqual, merge } from '../../edit/merge';
import { ActionButton, Button } from '../../ui';
import { Editor } from './Editor';
import { usePreview } from './preview';
import type { Spec } from './schedule';
import { Woken } from './Wake';

/** An edit and the spec from which it began, so that the changes of other users are kept. */
interface Draft {
  base: Spec;
  spec: Spec;
}

export default function WeekTab({ object }: ObjectProps) {
  const { namespace = '', uid } = object.metadata;
  const needs: [string, string, string] = ['update', 'schedules.cost.tutti.dev', namespace];
  const mayEdit = useCan(...needs).data !== false;
  const [draft, setDraft] = useDraft<Draft>(`schedules/${uid}`);
  const spec: Spec = draft ? merge(draft.base, draft.spec, object.spec, false) : object.spec;
  const isChanged = !isEqual(spec, object.spec);
  useEffect(() => void (draft && !isChanged && setDraft(undefined)), [draft, isChanged]);
  const next: ApiObject = { ...object, spec };
  const edited = usePreview(isChanged ? next : undefined);
  const stored = { saving: object.status?.expectedSaving };
  const isRejected = !edited.isPending && !!edited.error;
  const actions = (
    <>
      <ActionButton variant="primary" needs={needs} onClick={() => openEdit(object, editable(next))}
        disabledReason={isChanged ? isRejected && 'Correct the problem above' : 'Nothing changed'}>
        Review the plan
      </ActionButton>
      {isChanged && <Button onClick={() => setDraft(undefined)}>Discard</Button>}
    </>
  );
  const change = (changed: Spec) => setDraft({ base: object.spec, spec: changed });
  return (
    <>
      <Woken object={object} />
      <Editor namespace={namespace} spec={spec} onChange={mayEdit ? change : undefined}
        preview={isChanged ? { ...stored, ...edited } : stored} actions={actions} />
    </>
  );
}

import { useDraft } from '../../api';
import { useQuery } from '../../app/router';
import { openPlan } from '../../edit';
import { NamespaceSelect, useNamespaces } from '../../report';
import { ActionButton, Button, Page } from '../../ui';
import { Editor } from './Editor';
import { usePreview } from './preview';
import { PRESETS, Spec } from './schedule';

interface Draft {
  name: string;
  spec: Spec;
}

const draftKey = 'schedules/new';
const INITIAL: Draft = {
  name: 'office-hours',
  spec: {
    timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone,
    windows: PRESETS[0][1],
    start: 'OnSchedule',
    targets: [{ selector: {} }],
  },
};

export default function NewSchedule() {
  const namespaces = useNamespaces();
  const [chosen] = useQuery('namespace');
  const namespace = chosen || (namespaces.includes('default') ? '' : namespaces[0]) || 'default';
  const [draft, setDraft] = useDraft<Draft>(draftKey);
  const { name, spec } = draft ?? INITIAL;
  const schedule = {
    apiVersion: 'cost.tutti.dev/v1', kind: 'Schedule', metadata: { name, namespace }, spec,
  };
  const preview = usePreview(schedule);
  const identity = (
    <>
      <label className="row">
        Name
        <input value={name} spellCheck={false}
          onChange={(event) => setDraft({ name: event.target.value, spec })} />
      </label>
      <NamespaceSelect fallback={namespace} />
    </>
  );
  const actions = (
    <>
      <ActionButton variant="primary" needs={['create', 'schedules.cost.tutti.dev', namespace]}
        disabledReason={!preview.isPending && !!preview.error && 'Correct the problem above'}
        onClick={() => openPlan([schedule], { draftKey })}>Review the plan</ActionButton>
      {draft && <Button onClick={() => setDraft(undefined)}>Discard</Button>}
    </>
  );
  return (
    <Page title="New schedule" crumbs={[{ label: 'Schedules', to: '/schedules' }]}
      actions={identity}
      summary="Choose when the targets run. Nothing stops until you apply the plan."
      command="tuttictl apply --dry-run=server -f schedule.yaml">
      <Editor namespace={namespace} spec={spec} preview={preview} actions={actions}
        onChange={(next) => setDraft({ name, spec: next })} />
    </Page>
  );
}

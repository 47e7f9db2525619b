// /plan: writes a manifest of new or existing objects. ?kind=GROUP/VERSION/PLURAL starts it with
// the required fields of that kind.
import {Kind, useKinds} from '../../api';
import {useQuery} from '../../app/router';
import {openPlan, toYaml} from '../../edit';
import {useEditDraft} from '../../edit/draft';
import {ManifestEditor} from '../../edit/ManifestEditor';
import {initialValue, useSchema} from '../../edit/schema';
import {Async, Page, shellQuote} from '../../ui';

const idOf = (kind: Kind) => `${kind.group || 'core'}/${kind.version}/${kind.plural}`;

function Editor({template, id}: {template: string; id: string}) {
  const [namespace] = useQuery('namespace');
  const kinds = (useKinds().data ?? [])
    .filter(({verbs}) => verbs.includes('create') && verbs.includes('get'));
  const [, setKind] = useQuery('kind');
  const draftKey = `manifest/${id}`;
  const [draft, setDraft] = useEditDraft<string>(draftKey);
  return (
    <ManifestEditor text={draft ?? template} onChange={setDraft}
      onDiscard={draft === undefined ? undefined : () => setDraft(undefined)}
      onReview={(objects) => openPlan(objects, {namespace: namespace || 'default', draftKey})}>
      <select aria-label="Start from a kind" value={id} onChange={(e) => setKind(e.target.value)}>
        <option value="">Any objects</option>
        {kinds.sort((a, b) => a.kind.localeCompare(b.kind)).map((kind) => (
          <option key={idOf(kind)} value={idOf(kind)}>{kind.kind} ({kind.group || 'core'})</option>
        ))}
      </select>
    </ManifestEditor>
  );
}

function useTemplate(kind: Kind | undefined, namespace: string) {
  const apiVersion = [kind?.group, kind?.version ?? 'v1'].filter(Boolean).join('/');
  const found = useSchema(kind && {apiVersion, kind: kind.kind}).data;
  if (!kind || !found) return '';
  const {schemas, schema} = found;
  const required = schema.properties?.spec ? ['spec', ...schema.required ?? []] : schema.required;
  const fields = initialValue(schemas, {...schema, type: 'object', required}) as object;
  const head = {apiVersion, kind: kind.kind,
    metadata: {name: '', namespace: kind.namespaced ? namespace : undefined}};
  return toYaml({...head, ...fields, ...head});
}

export default function ManifestPage() {
  const id = useQuery('kind')[0].replace(/^\//, 'core/');
  const [namespace] = useQuery('namespace', 'default');
  const kinds = useKinds();
  const kind = kinds.data?.find((one) => idOf(one) === id);
  const template = useTemplate(kind, namespace);
  return (
    <Page fill title={kind ? `Create ${kind.kind}` : 'Apply a manifest'}
      command={`tuttictl plan -f manifest.yaml -n ${shellQuote(namespace)}`}
      summary="Write or paste YAML. Nothing changes until you have reviewed and applied the plan.">
      <Async of={kinds} what="the kinds">{() => <Editor id={id} template={template} />}</Async>
    </Page>
  );
}

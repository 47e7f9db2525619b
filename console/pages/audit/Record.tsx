// One record of the audit log, in a row and in detail.
import { findKind, useKinds } from '../../api';
import { objectUrl } from '../../app/router';
import { Button, Facts, formatTime, LinkButton, Panel, Section, State } from '../../ui';
import { refine } from './Filters';

interface Change {
  path: string;
  op: 'add' | 'remove' | 'replace';
  before?: unknown;
  after?: unknown;
}

export interface AuditRecord {
  id: number;
  time: string;
  user?: string;
  impersonator?: string;
  onBehalfOf?: string;
  verb: string;
  object?: {
    resource: string; apiGroup?: string; namespace?: string; name?: string; subresource?: string;
  };
  outcome: 'Allowed' | 'Denied' | 'Failed';
  code: number;
  count?: number;
  revision?: number;
  api: string;
  source?: string;
  authorizedBy?: string;
  detail?: string;
  changes?: Change[];
}

export const OUTCOMES: Record<AuditRecord['outcome'], State> = {
  Allowed: 'ready', Denied: 'failed', Failed: 'warning',
};

/** Returns the user as `tuttictl audit` does: "A as B" impersonated, and "A for B" acted for B. */
export function who({ user = '', impersonator, onBehalfOf }: AuditRecord): string {
  const actor = impersonator ? `${impersonator} as ${user}` : user;
  return onBehalfOf ? `${actor} for ${onBehalfOf}` : actor;
}

export function what({ object }: AuditRecord): string {
  return [object?.resource, object?.name, object?.subresource].filter(Boolean).join('/');
}

function Values(change: Change) {
  const [before, after] = [change.before, change.after].map((value) => JSON.stringify(value));
  if (!before && !after) {
    const word = { add: 'Added', remove: 'Removed', replace: 'Changed' }[change.op];
    return <div className="muted">{word}; the value is not recorded.</div>;
  }
  return (
    <div className="audit-values">
      {before && <del><span className="sr-only">from </span>{before}</del>}
      {before && after && <span aria-hidden>→</span>}
      {after && <ins><span className="sr-only">to </span>{after}</ins>}
    </div>
  );
}

function Links({ object }: Required<Pick<AuditRecord, 'object'>>) {
  const { resource, apiGroup: group = '', namespace = '', name = '' } = object;
  const kind = findKind(useKinds().data, { group, plural: resource });
  return (
    <div className="row wrap">
      <Button size="small"
        onClick={() => refine({ resource, group, namespace, name, user: '', verb: '' })}>
        All records of this object
      </Button>
      {kind && (
        <LinkButton size="small" to={objectUrl({ ...kind, namespace, name }, 'history')}>
          History
        </LinkButton>
      )}
    </div>
  );
}

export function RecordPanel({ record, onClose }: { record: AuditRecord; onClose: () => void }) {
  const { object, changes, count = 1 } = record;
  return (
    <Panel title={what(record) || record.verb} subtitle={`Record ${record.id}`} onClose={onClose}
      state={OUTCOMES[record.outcome]} stateLabel={record.outcome}>
      <Section>
        <Facts items={[
          ['User', who(record)], ['Verb', record.verb], ['Time', formatTime(record.time)],
          ['Namespace', object?.namespace], ['Source', record.source], ['API', record.api],
          ['Authorized by', record.authorizedBy], ['Response', record.code],
          ['Repetitions', count > 1 && count], ['Revision', record.revision],
          ['Detail', record.detail],
        ]} />
      </Section>
      {changes && (
        <Section title="Changed fields">
          {changes.map((change, at) => (
            <div key={at} className="audit-change">
              <code>{change.path}</code><Values {...change} />
            </div>
          ))}
        </Section>
      )}
      {object?.name && <Section><Links object={object} /></Section>}
    </Panel>
  );
}

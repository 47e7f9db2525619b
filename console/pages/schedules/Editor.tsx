// The editor of a new or an existing Schedule, with the saving beside it.
import { ReactNode, useMemo } from 'react';
import { findKind, useKinds } from '../../api';
import { Link, objectUrl } from '../../app/router';
import { formatMoney, Meter } from '../../report';
import { groupOf } from '../../report/override';
import { Button, Card, Loading, Notice, plural, Section } from '../../ui';
import { CalendarFields, TargetFields, WindowFields } from './Fields';
import type { Preview } from './preview';
import { PRESETS, Saving, Spec } from './schedule';
import { toWeek, toWindows, Week } from './week';
import { WeekGrid } from './WeekGrid';

function Affected({ saving, namespace }: { saving: Saving; namespace: string }) {
  const kinds = useKinds().data ?? [];
  const { objects = [], omittedObjects = 0 } = saving;
  return (
    <Section title={plural(objects.length + omittedObjects, 'affected object')}>
      {!objects.length && <p className="muted">No object in {namespace} matches the targets.</p>}
      {objects.map(({ kind, name, monthlyAmount, unpriced }) => {
        const found = findKind(kinds, { group: groupOf(kind), kind });
        return (
          <div className="row" key={`${kind}/${name}`}>
            <div className="grow truncate">
              {found ? <Link to={objectUrl({ ...found, namespace, name })}>{name}</Link> : name}
              {' '}<span className="muted small">{kind}</span>
            </div>
            <span className="end">
              {monthlyAmount ? formatMoney(monthlyAmount) : unpriced && 'unpriced'}
            </span>
          </div>
        );
      })}
      {omittedObjects > 0 && <p className="muted">and {omittedObjects} more</p>}
    </Section>
  );
}

function Figures({ saving }: { saving: Saving }) {
  const { percent, monthlyAmount, currency } = saving;
  const amount = monthlyAmount && formatMoney(monthlyAmount, currency);
  return (
    <>
      <div className="week-percent">{percent} <span>of the running time</span></div>
      <Meter value={parseFloat(percent)} max={100} colour="ready" />
      {amount
        ? <div className="week-money">{amount} <span>a month</span></div>
        : <p className="muted">An amount needs objects with <Link to="/cost">prices</Link>.</p>}
    </>
  );
}

function Problems({ error }: Required<Pick<Preview, 'error'>>) {
  const causes = error.status?.details?.causes ?? [];
  return (
    <Notice state="warning" title="This Schedule cannot be applied">
      {causes.length
        ? causes.map(({ field, message }, at) => <p key={at}><code>{field}</code> {message}</p>)
        : error.message}
    </Notice>
  );
}

interface EditorProps {
  namespace: string;
  spec: Spec;
  /** Absent for a user who may not change the Schedule. */
  onChange?: (spec: Spec) => void;
  preview: Preview;
  /** The buttons below the saving. */
  actions: ReactNode;
}

export function Editor({ namespace, spec, onChange, preview, actions }: EditorProps) {
  const week = useMemo(() => toWeek(spec.windows), [spec.windows]);
  const draw = onChange && ((next: Week) => onChange({ ...spec, windows: toWindows(next) }));
  const fields = { spec, onChange: onChange ?? (() => {}) };
  const presets = onChange && PRESETS.map(([label, windows]) => (
    <Button key={label} size="small" onClick={() => onChange({ ...spec, windows })}>{label}</Button>
  ));
  const { saving, error, isPending } = preview;
  return (
    <div className="week-editor">
      <div className="stack">
        <Card title={`Running times in ${spec.timeZone}`} actions={presets}>
          <WeekGrid week={week} onChange={draw} />
          <fieldset disabled={!onChange}><WindowFields {...fields} /></fieldset>
        </Card>
        <fieldset disabled={!onChange} className="week-settings">
          <Card title="Calendar"><CalendarFields {...fields} /></Card>
          <Card title="Targets"><TargetFields {...fields} /></Card>
        </fieldset>
      </div>
      <Card flush className="week-saving">
        <Section title="Expected saving">
          <div className="week-figures" aria-live="polite" aria-busy={isPending}>
            {error ? <Problems error={error} /> : saving && <Figures saving={saving} />}
            {isPending && !error && !saving && <Loading what="the saving" />}
          </div>
          <p className="muted small">Without holidays and start times.</p>
          <div className="row wrap">{actions}</div>
        </Section>
        {saving && <Affected saving={saving} namespace={namespace} />}
      </Card>
    </div>
  );
}

// Shows a plan: counts, cost, policy results, and each change with the most severe first.
import {useState} from 'react';
import {Diff, toYaml} from '../../edit';
import {Button, Card, Filter, Notice, plural, Stat, State, Table, Tag} from '../../ui';
import {useQuery} from '../../app/router';
import type {Action, Change, Field, Plan} from './plan';
import './plan.css';

/** In the order of display. */
export const ACTIONS: Record<Action, {label: string; count: string; state: State}> = {
  refuse: {label: 'Impossible', count: 'Impossible', state: 'failed'},
  delete: {label: 'Destroy', count: 'To destroy', state: 'failed'},
  replace: {label: 'Replace', count: 'To replace', state: 'warning'},
  release: {label: 'Forget', count: 'To forget', state: 'waiting'},
  update: {label: 'Change', count: 'To change', state: 'progressing'},
  create: {label: 'Add', count: 'To add', state: 'ready'},
};
const ORDER = Object.keys(ACTIONS) as Action[];
const PAGE_SIZE = 100;
const OPEN_MAX = 20;

const isText = (value: unknown): value is string => typeof value === 'string';
const show = (value: unknown) => toYaml(value).trimEnd();

function Values({field: {path, before, after, unknown, isSecret}}: {field: Field}) {
  if (isSecret) return <span className="muted">(sensitive value)</span>;
  if (isText(before) && isText(after) && (before + after).includes('\n')) {
    return <Diff label={path} before={before} after={after} />;
  }
  return <>
    {before !== undefined && <><del>{show(before)}</del><span className="muted"> → </span></>}
    {after !== undefined ? <ins>{show(after)}</ins>
      : <span className="muted">{unknown ? `(known after apply: ${unknown})` : '(removed)'}</span>}
  </>;
}

function Fields({change}: {change: Change}) {
  const forcing = change.action === 'replace' ? change.why?.split(/[,;] /) ?? [] : [];
  return (
    <dl className="plan-fields">
      {change.fields?.map((field) => (
        <div key={field.path}>
          <dt>
            {field.path}{' '}
            {forcing.some((path) => field.path.startsWith(path)) &&
              <Tag state="warning">forces replacement</Tag>}
          </dt>
          <dd><Values field={field} /></dd>
        </div>
      ))}
      {change.moreFields && <div><dt>and {plural(change.moreFields, 'more field')}</dt><dd /></div>}
    </dl>
  );
}

function ChangeRow({change, startsOpen}: {change: Change; startsOpen: boolean}) {
  const {action, kind, namespace, name, stack, why, successor, fields = []} = change;
  const [isOpen, setOpen] = useState(startsOpen);
  return (
    <li className="plan-change">
      <div className="row wrap">
        <span className="plan-action">
          <Tag state={ACTIONS[action].state}>{ACTIONS[action].label}</Tag>
        </span>
        <strong>{name}{successor && ` → ${successor}`}</strong>
        <span className="grow muted">
          {kind}{stack ? ` · Stack ${stack}` : namespace && ` · ${namespace}`}
        </span>
        {fields.length > 0 && (
          <Button variant="ghost" size="small" icon={isOpen ? 'chevronUp' : 'chevronDown'}
            aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {plural(fields.length + (change.moreFields ?? 0), 'field')}
          </Button>
        )}
      </div>
      {why && <p className="plan-why">{action === 'replace' && 'Replacement forced by '}{why}</p>}
      {isOpen && fields.length > 0 && <Fields change={change} />}
    </li>
  );
}

function Changes({changes}: {changes: Change[]}) {
  const [filter, setFilter] = useQuery('filter');
  const [count, setCount] = useState(PAGE_SIZE);
  const matches = (c: Change) => `${c.kind} ${c.name}`.toLowerCase().includes(filter.toLowerCase());
  const shown = ORDER.flatMap((action) => changes.filter((c) => c.action === action && matches(c)));
  const startsOpen = ({action, fields = []}: Change, at: number) =>
    at < OPEN_MAX && (action !== 'create' || fields.length <= 6 || changes.length === 1);
  return (
    <Card flush title="Changes" actions={<Filter value={filter} onChange={setFilter} />}>
      <ul className="plan-changes">
        {shown.slice(0, count).map((c, at) => (
          <ChangeRow key={[c.action, c.kind, c.namespace, c.name, c.why].join('/')} change={c}
            startsOpen={startsOpen(c, at)} />
        ))}
        {shown.length === 0 && <li className="plan-change muted">No change matches the filter.</li>}
        {shown.length > count && (
          <li className="plan-change">
            <Button onClick={() => setCount(count + PAGE_SIZE)}>
              Show more ({shown.length - count} remaining)
            </Button>
          </li>
        )}
      </ul>
    </Card>
  );
}

const money = (amount?: number, sign = '') =>
  amount === undefined ? 'unpriced' : `${amount > 0 ? sign : ''}${Number(amount).toFixed(2)}`;

function Cost({cost}: {cost: NonNullable<Plan['cost']>}) {
  return (
    <Card flush title={`Monthly cost in ${cost.currency}`}>
      <Table label="Monthly cost" rows={cost.changes} rowKey={(_, at) => `${at}`} columns={[
        {header: 'Name', cell: (row) => row.name},
        {header: 'Kind', cell: (row) => row.kind},
        {header: 'Before', end: true, cell: (row) => money(row.before)},
        {header: 'After', end: true, cell: (row) => money(row.after)},
      ]} />
    </Card>
  );
}

export function PlanView({plan: {summary, changes, cost, violations}}: {plan: Plan}) {
  const counted = ORDER.filter((a) => summary[a] > 0 || (a !== 'refuse' && a !== 'release'));
  const unpriced = cost?.changes.filter((c) => c.before === undefined || c.after === undefined);
  const verdicts: Record<string, string> = {Deny: 'Denied by', Warn: 'Warning from'};
  return <>
    <div className="plan-counts">
      {counted.map((action) => (
        <div key={action} className={summary[action] > 0 ? `is-${ACTIONS[action].state}` : ''}>
          <Stat label={ACTIONS[action].count} value={summary[action]} />
        </div>
      ))}
      {cost && <Stat label="Monthly cost"
        value={`${money(cost.monthlyChange, '+')} ${cost.currency}`}
        hint={!!unpriced?.length && `without ${unpriced.length} unpriced`} />}
    </div>
    {violations?.map(({policy, stack, action, message}, at) => (
      <Notice key={at} state={action === 'Deny' ? 'failed' : 'warning'}
        title={`${verdicts[action] ?? 'Approval required by'} the policy ${policy}`}>
        Stack {stack}: {message}
      </Notice>
    ))}
    <Changes changes={changes} />
    {cost && <Cost cost={cost} />}
  </>;
}

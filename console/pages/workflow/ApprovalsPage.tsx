// The inbox of an approver. A narrow screen shows either the list or one request.
import { useLive } from '../../api';
import { Link, navigate, useQuery } from '../../app/router';
import { Ago, Async, Card, Empty, IconTile, LinkButton, Notice, Page, plural } from '../../ui';
import { ApprovalRequest } from './ApprovalRequest';
import './workflow.css';

interface Item {
  namespace: string;
  name: string;
  created: string;
  title?: string;
  execution?: string;
  deadline?: string;
  mine: boolean;
}

interface Inbox {
  pending: number;
  mine: number;
  items: Item[];
  incomplete?: string;
}

const keyOf = ({ namespace, name }: Item) => `${namespace}/${name}`;

function Items({ title, items, selected }: { title: string; items: Item[]; selected: string }) {
  return !items.length ? null : (
    <Card title={title} flush>
      {items.map((item) => (
        <Link key={keyOf(item)} className="wf-request" to={`/approvals?request=${keyOf(item)}`}
          aria-current={keyOf(item) === selected || undefined}>
          <IconTile name="user" />
          <span className="grow">
            <strong>{item.title ?? item.name}</strong>{' '}
            <span className="muted small">
              {item.namespace} · {item.execution ?? 'idle policy'} · <Ago time={item.created} />
              {item.deadline && <> · expires <Ago time={item.deadline} /></>}
            </span>
          </span>
        </Link>
      ))}
    </Card>
  );
}

function Requests({ inbox: { items, pending } }: { inbox: Inbox }) {
  // A request is shown only once it is selected, so that a new one never replaces it unnoticed.
  const [selected] = useQuery('request');
  const [namespace, name] = selected.split('/');
  if (!items.length && !name) {
    const editor = <LinkButton to="/editor">Create a workflow</LinkButton>;
    return (
      <Card>
        <Empty icon="check" title="No request is waiting" action={editor}>
          A request appears here when a workflow reaches an approval state in a namespace in which
          you may list approvals.
        </Empty>
      </Card>
    );
  }
  return (
    <div className={name ? 'wf-inbox has-request' : 'wf-inbox'}>
      <div className="stack wf-requests">
        <Items title="For you" items={items.filter((one) => one.mine)} selected={selected} />
        <Items title="For others" items={items.filter((one) => !one.mine)} selected={selected} />
        {pending > items.length && <p className="muted">{pending - items.length} more follow.</p>}
      </div>
      {name ? (
        <ApprovalRequest key={selected} namespace={namespace} name={name}
          isMine={items.find((item) => keyOf(item) === selected)?.mine}
          onDone={() => navigate('/approvals', { replace: true })} />
      ) : (
        <Card className="wf-unselected">
          <Empty title="Select a request">Its reason, data and progress appear here.</Empty>
        </Card>
      )}
    </div>
  );
}

export default function ApprovalsPage() {
  const inbox = useLive<Inbox>('/tutti/v1/approvals');
  const summary = inbox.data && `${plural(inbox.data.mine, 'request')} for you to decide, ` +
    `${inbox.data.pending - inbox.data.mine} for others.`;
  return (
    <Page title="Approvals" summary={summary} command="tuttictl get approvals -A">
      {inbox.data?.incomplete && (
        <Notice state="warning" title="Some requests are not shown">{inbox.data.incomplete}</Notice>
      )}
      <Async of={inbox} what="approvals">{(data) => <Requests inbox={data} />}</Async>
    </Page>
  );
}

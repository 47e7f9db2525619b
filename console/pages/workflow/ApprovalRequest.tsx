// One approval request, with what an approver needs to decide it.
import { useEffect, useRef } from 'react';
import { ApiObject, request, useDraft, useLive, useObject } from '../../api';
import { Link, navigate } from '../../app/router';
import { ActionButton, Ago, Async, Card, Code, Command, Empty, Facts, Field } from '../../ui';
import { formatTime, LinkButton, Section, toast } from '../../ui';
import { commandOf, GROUP, pathOf, pretty, Timeline, urlOf } from './api';
import { TimelineView } from './TimelineView';

/** The members of the input that the request shows as its own fields. */
const OWN_FIELDS = ['title', 'reason', 'assignees'];

interface Props {
  namespace: string;
  name: string;
  /** Undefined if the inbox does not list the request. */
  isMine?: boolean;
  onDone: () => void;
}

function Progress({ namespace, execution }: { namespace: string; execution: string }) {
  const { data, error } = useLive<Timeline>(
    `${pathOf('executions', namespace, execution)}/timeline`,
  );
  const url = urlOf('executions', namespace, execution);
  return (
    <Section title="The execution so far">
      {error && <p className="muted">{error.message}</p>}
      {data && (
        <TimelineView timeline={data} isLive onSelect={({ id }) => navigate(`${url}?span=${id}`)} />
      )}
    </Section>
  );
}

function Decision({ approval, isMine, onDone }: Props & { approval: ApiObject }) {
  const { namespace = '', name, uid } = approval.metadata;
  const [comment = '', setComment] = useDraft(`approval ${uid}`);
  const decide = async (decision: string) => {
    // The UID ensures that the decision applies to the request that the user has read.
    const body = { metadata: { uid }, status: { decision, comment: comment || undefined } };
    await request('PATCH', `${pathOf('approvals', namespace, name)}/status`, { body });
    setComment(undefined);
    toast(`${decision}: ${approval.spec.title ?? name}`);
    onDone();
  };
  const needs: [string, string, string] = ['patch', `approvals.${GROUP}/status`, namespace];
  const disabledReason = isMine === false && 'You are not an assignee of this request';
  return (
    <Section>
      <Field label="Comment" hint="Optional. It is recorded with your name.">
        <textarea rows={2} value={comment} onChange={(event) => setComment(event.target.value)} />
      </Field>
      <div className="row wf-decide">
        <ActionButton variant="primary" icon="check" {...{ needs, disabledReason }}
          onClick={() => decide('Approved')}>Approve</ActionButton>
        <ActionButton icon="close" {...{ needs, disabledReason }}
          onClick={() => decide('Rejected')}>Reject</ActionButton>
      </div>
    </Section>
  );
}

function Body(props: Props & { approval: ApiObject }) {
  const { namespace, approval: { metadata, spec } } = props;
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), []);
  const isObject = spec.input?.constructor === Object;
  const rest = isObject && Object.entries(spec.input).filter(([key]) => !OWN_FIELDS.includes(key));
  const data = !rest ? spec.input : rest.length ? Object.fromEntries(rest) : undefined;
  return (
    <>
      <Section>
        <h2 ref={heading} tabIndex={-1} className="wf-title">{spec.title ?? metadata.name}</h2>
        {spec.reason && <p className="wf-text">{spec.reason}</p>}
        <Facts items={[
          ['Execution', spec.execution &&
            <Link to={urlOf('executions', namespace, spec.execution)}>{spec.execution}</Link>],
          ['Requested', <Ago time={metadata.creationTimestamp} />],
          ['Deadline', spec.deadline ? formatTime(spec.deadline) : 'None'],
          ['Assignees', spec.assignees?.join(', ') || 'Any approver'],
        ]} />
      </Section>
      {data !== undefined && <Section title="Data"><Code>{pretty(data)}</Code></Section>}
      <Decision {...props} />
      {spec.execution && <Progress namespace={namespace} execution={spec.execution} />}
      <Section><Command>{commandOf('approve', metadata)}</Command></Section>
    </>
  );
}

export function ApprovalRequest(props: Props) {
  const { namespace, name } = props;
  const result = useObject({ group: GROUP, version: 'v1', plural: 'approvals', namespace, name });
  const back = <LinkButton to="/approvals" icon="chevronLeft">All requests</LinkButton>;
  return (
    <div className="stack wf-approval">
      <div className="wf-back">{back}</div>
      <Card flush>
        {result.error?.code === 404 ? (
          <Empty icon="check" title="This request is no longer pending">
            It has been decided, has expired, or its execution was stopped.
          </Empty>
        ) : (
          <Async of={result} what="this request">
            {(approval) => <Body key={approval.metadata.uid} {...props} approval={approval} />}
          </Async>
        )}
      </Card>
    </div>
  );
}

// /plan/ID: reviews a proposal and applies it. A plan that has become stale is shown again.
import {useEffect, useState} from 'react';
import type {Ref} from '../../api';
import type {RouteProps} from '../../app/area';
import {navigate, objectUrl} from '../../app/router';
import {useEditDraft} from '../../edit/draft';
import {findProposal, forgetProposal, Proposal} from '../../edit/proposal';
import {Button, Card, Empty, LinkButton, Loading, Notice, Page, plural} from '../../ui';
import {shellQuote, toast} from '../../ui';
import {apply, fetchReview, Review, StalePlan} from './plan';
import {PlanView} from './PlanView';

function useReview(proposal: Proposal) {
  const [review, setReview] = useState<Review>();
  const [problem, setProblem] = useState<{error: Error; applied?: number}>();
  const [, setDraft] = useEditDraft(proposal.draftKey ?? 'none');
  const load = () => fetchReview(proposal).then(setReview, (error) => {
    setReview(undefined);
    setProblem({error});
  });
  useEffect(() => void load(), []);
  const submit = async () => {
    const applied: Required<Ref>[] = [];
    try {
      await apply(proposal, review!.plan, (ref) => applied.push(ref as Required<Ref>));
    } catch (error) {
      setProblem({error: error as Error, applied: applied.length});
      return load();
    }
    setDraft(undefined);
    toast(`Applied ${plural(applied.length, 'object')}`);
    const last = applied.find((ref) => ref.plural === 'stacks') ?? applied[applied.length - 1];
    navigate(proposal.next ?? objectUrl(last), {replace: true});
    forgetProposal();
  };
  return {review, problem, submit, retry: () => (setProblem(undefined), load())};
}

function Problem({error, applied, retry}: {error: Error; applied?: number; retry: () => unknown}) {
  const done = applied ? `${plural(applied, 'object')} applied, the others not.`
    : 'Nothing was applied.';
  if (error instanceof StalePlan) {
    return (
      <Notice state="warning" title="The plan has changed since you reviewed it">
        {done} Review the current plan below, and apply it again.
      </Notice>
    );
  }
  return (
    <Notice state="failed" action={<Button size="small" onClick={retry}>Plan again</Button>}
      title={applied === undefined ? 'Cannot compute the plan' : 'Cannot apply the plan'}>
      {error.message}{!!applied && ` (${done})`}
    </Notice>
  );
}

function ReviewPage({proposal}: {proposal: Proposal}) {
  const {review, problem, submit, retry} = useReview(proposal);
  const plan = review?.plan;
  const [{next}] = proposal.edits;
  const subject = proposal.edits.length > 1 ? plural(proposal.edits.length, 'object')
    : `${next.kind} ${next.metadata.name}`;
  const destroyed = plan ? plan.summary.delete + plan.summary.replace : 0;
  const hasWrites = plan?.changes.some((change) => !change.stack);
  const reason = !plan ? 'There is no plan yet'
    : plan.summary.refuse > 0 ? 'Correct the impossible changes first'
    : !hasWrites && 'There is nothing to apply';
  return (
    <Page title="Review plan" summary={proposal.title ?? `Changes to ${subject}`}
      command={`tuttictl plan -f manifest.yaml -n ${shellQuote(proposal.namespace!)}`}
      actions={<>
        <LinkButton to={proposal.origin}>Back</LinkButton>
        <Button variant={destroyed ? 'danger' : 'primary'} disabledReason={reason} onClick={submit}>
          {destroyed ? `Apply and destroy ${plural(destroyed, 'object')}` : 'Apply'}
        </Button>
      </>}>
      {problem && <Problem {...problem} retry={retry} />}
      {!plan ? !problem && <Loading what="the plan" />
        : plan.changes.length > 0 ? <PlanView plan={plan} />
        : <Card><Empty icon="check" title="No changes">The cluster already matches.</Empty></Card>}
    </Page>
  );
}

export default function PlanPage({params}: RouteProps) {
  const proposal = findProposal(params.id);
  return proposal ? <ReviewPage key={proposal.id} proposal={proposal} /> : (
    <Page title="Review plan">
      <Empty icon="file" title="This plan is no longer available"
        action={<LinkButton to="/plan">Apply a manifest</LinkButton>}>
        A plan stays in the tab that created it until it is applied, or until a reload if it may
        contain a secret. Return to your edit and review it again.
      </Empty>
    </Page>
  );
}

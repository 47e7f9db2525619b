// Shows the indicators for which the server has data.
import { useGet, withQuery } from '../../api';
import { formatNumber, plural, Stat } from '../../ui';
import type { Summary } from './types';

const SAVINGS_REFRESH_MS = 60000;

interface Savings {
  currency: string;
  total: { saved: number; savedPercent: number; baselineCost: number; baselineSeconds: number };
}

function Saved({ namespace }: { namespace: string }) {
  const path = withQuery('/tutti/v1/cost?view=savings', { namespace });
  const { data } = useGet<Savings>(path, { refreshMs: SAVINGS_REFRESH_MS });
  if (!data?.total.baselineSeconds) return null;
  const { saved, savedPercent, baselineCost } = data.total;
  const percent = `${Math.round(savedPercent)}%`;
  const money = `${(+saved).toLocaleString('en', { maximumFractionDigits: 2 })} ${data.currency}`;
  return +baselineCost > 0
    ? <Stat label="Saved in 30 days" value={money} hint={`${percent} of the baseline cost`} />
    : <Stat label="Saved in 30 days" value={percent} hint="of the baseline running time" />;
}

export function Indicators({ summary, namespace }: { summary: Summary; namespace: string }) {
  const { replicas: { ready, desired }, failedChanges, drifted } = summary;
  const stacks = summary.kinds.find((one) =>
    one.resource === 'stacks' && one.apiVersion.startsWith('infra.tutti.dev/'));
  return (
    <div className="grid overview-indicators">
      {desired > 0 && (
        <Stat label="Availability" value={`${Math.floor(1000 * ready / desired) / 10}%`}
          state={ready === desired ? 'ready' : 'warning'}
          hint={`${formatNumber(ready)} of ${plural(desired, 'replica')} ready`} />
      )}
      {stacks && <>
        <Stat label="Stacks ready" value={`${stacks.states.ready} of ${stacks.total}`}
          state={stacks.states.progressing > 0 ? 'progressing' : 'ready'}
          hint={`${plural(stacks.states.progressing, 'change')} in progress`} />
        <Stat label="Failed changes" value={formatNumber(failedChanges)}
          state={failedChanges > 0 ? 'failed' : 'ready'}
          hint={failedChanges > 0 ? 'Fix or roll back the Stack' : 'No change has failed'} />
      </>}
      {(stacks || drifted > 0) && (
        <Stat label="Drift" value={formatNumber(drifted)} state={drifted > 0 ? 'warning' : 'ready'}
          hint={drifted > 0 ? 'Changed outside of tutti' : 'No external changes'} />
      )}
      <Saved namespace={namespace} />
    </div>
  );
}

// The graph and the timeline of an execution, with one selection.
import { useMemo } from 'react';
import { useGet, useLive } from '../../api';
import type { ObjectProps } from '../../app/area';
import { setQuery, useQuery } from '../../app/router';
import { Async, Card, Empty, formatDuration, formatNumber, Notice } from '../../ui';
import { Panel, plural, Segmented } from '../../ui';
import { pathOf, Span, SpanData, StateNode, Timeline } from './api';
import { SpanDetails } from './SpanDetails';
import { iconOf, StateGraph } from './StateGraph';
import { TimelineView, titleOf } from './TimelineView';

const URGENCY = ['Succeeded', 'Aborted', 'Caught', 'Waiting', 'Running', 'Failed'];
const SHOW = [{ value: '', label: 'All' }, { value: 'problems', label: 'Problems' }];

/** Returns the span to show for a state, or for the execution: the innermost, most urgent one. */
function pick(spans: Span[], name: string): Span | undefined {
  const rank = (span: Span) => URGENCY.indexOf(span.status) * 100 + (name ? 0 : span.depth);
  const own = spans.filter((span) => span.item === undefined && (!name || span.name === name));
  return own.reduce((best, span) => (rank(span) > rank(best) ? span : best), own[0]);
}

function Details(props: { path: string; span?: Span; node?: StateNode }) {
  const { path, span, node } = props;
  // The last parameter repeats the request when the span changes.
  const data = useGet<{ span: SpanData }>(
    span ? `${path}?span=${span.id}&at=${span.status}.${span.attempts?.length ?? 1}` : null,
  );
  if (!span && !node) return null;
  const subtitle = [node?.type, node?.resource].filter(Boolean).join(' · ');
  return (
    <Panel title={span ? titleOf(span) : node!.name} subtitle={subtitle} icon={iconOf(node)}
      state={span?.state ?? 'waiting'} stateLabel={span?.status ?? 'Not entered'}>
      {span ? <SpanDetails span={{ ...data.data?.span, ...span }} />
        : <p className="muted wf-none">The execution has not entered this state.</p>}
      {data.error && <Notice state="warning">{data.error.message}</Notice>}
    </Panel>
  );
}

function Views({ timeline, path }: { timeline: Timeline; path: string }) {
  const [state] = useQuery('state');
  const [id] = useQuery('span');
  const [show, setShow] = useQuery('show');
  const { spans, nodes } = timeline;
  const span = useMemo(
    () => spans.find((one) => one.id === +id) ?? pick(spans, state), [spans, id, state],
  );
  const listed = useMemo(() => spans.filter(
    (one) => !show || ['failed', 'warning'].includes(one.state) || one.attempts,
  ), [spans, show]);
  const name = span?.name ?? state;
  const size = plural(timeline.eventCount, 'event') +
    (timeline.status === 'RUNNING' ? '' : ` · ${formatDuration(timeline.lastEventMs)}`);
  const actions = (
    <>
      <span className="muted small">{size}</span>
      <Segmented label="Spans to show" value={show} options={SHOW} onChange={setShow} />
    </>
  );
  return (
    <div className="wf-execution">
      <Card flush className="wf-graph">
        {nodes.length ? (
          <StateGraph flow={timeline} hasRun selected={name}
            onSelect={(next) => setQuery({ state: next ?? '', span: '' })} />
        ) : (
          <Empty icon="workflow" title="The graph is not available">
            The definition is no longer retained, or you may not get executions/machine.
          </Empty>
        )}
      </Card>
      <div className="wf-side">
        <Card title="Timeline" actions={actions} flush className="wf-timeline-card">
          <TimelineView timeline={timeline} spans={listed} isLive selected={span?.id}
            onSelect={(one) => setQuery({ state: '', span: `${one.id}` })} />
        </Card>
        <Details path={path} span={span} node={nodes.find((node) => node.name === name)} />
      </div>
    </div>
  );
}

export default function TimelineTab({ object: { metadata } }: ObjectProps) {
  const path = `${pathOf('executions', metadata.namespace, metadata.name)}/timeline`;
  return (
    <Async of={useLive<Timeline>(path)} what="the timeline">
      {(timeline) => (
        <>
          {timeline.droppedEvents > 0 && (
            <Notice state="warning">
              The history exceeds its size limit, so {formatNumber(timeline.droppedEvents)} events
              are not retained. The graph and the timeline show only the remaining events.
            </Notice>
          )}
          <Views timeline={timeline} path={path} />
        </>
      )}
    </Async>
  );
}

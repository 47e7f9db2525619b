// The definition of a state machine, as a graph and as code.
import type { ObjectProps } from '../../app/area';
import { useQuery } from '../../app/router';
import { CodeEditor } from '../../edit';
import { Async, Card } from '../../ui';
import { StateGraph } from './StateGraph';
import { useValidation } from './useValidation';

export default function DefinitionTab({ object: { spec } }: ObjectProps) {
  const [selected, select] = useQuery('state');
  return (
    <div className="wf-execution">
      <Card flush className="wf-graph">
        <Async of={useValidation(spec.definition)} what="the graph">
          {(flow) => (
            <StateGraph flow={flow} hasRun={false} selected={selected}
              onSelect={(name) => select(name ?? '')} />
          )}
        </Async>
      </Card>
      <Card flush className="wf-pane">
        <CodeEditor label="Definition" language="json" value={spec.definition} />
      </Card>
    </div>
  );
}

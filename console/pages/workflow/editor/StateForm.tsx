// The form of the selected state. Fields that it does not show are kept, and are edited as code.
import { useContext, useState } from 'react';
import { Button, Field, Section } from '../../../ui';
import { deleteState, machineOf, referencesTo, renameState, siblingsOf } from './edits';
import { Slot, statePaths } from './edits';
import { Input, InputProps, SourceContext, Target } from './fields';
import { Branches, Choices, ErrorHandling } from './rules';
import { get, Path } from './source';

type Spec = [field: string, label: string, format?: InputProps['format'], hint?: string];

const PARAMETERS: Spec = ['Parameters', 'Parameters', 'json', 'A name ending in .$ holds a path.'];
const RESULT: Spec = ['ResultPath', 'Store the result at', 'text', 'For example $.payment.'];
const TIMEOUT: Spec = ['TimeoutSeconds', 'Timeout (s)', 'number'];
const FIELDS = new Map<string, Spec[]>([
  ['Task', [['Resource', 'Resource', 'text', 'The name of a worker, or an integration.'],
    PARAMETERS, RESULT, TIMEOUT]],
  ['Approval', [['Parameters/title', 'Title'], ['Parameters/reason', 'Reason'],
    ['Parameters/assignees', 'Assignees', 'list', 'Users and groups. Empty: any approver.'],
    RESULT, TIMEOUT]],
  ['Pass', [['Result', 'Result', 'json'], PARAMETERS, RESULT]],
  ['Wait', [['Seconds', 'Seconds', 'number']]],
  ['Parallel', [RESULT]],
  ['Map', [['ItemsPath', 'Path of the items'], ['MaxConcurrency', 'Concurrency', 'number'],
    RESULT]],
  ['Fail', [['Error', 'Error name'], ['Cause', 'Cause']]],
]);

interface Props {
  path: Path;
  select: (name: string) => void;
  onInsert: (slot: Slot) => void;
}

/** Renames the state, and every transition to it, on Enter or when the control loses the focus. */
function Name({ path, select }: Omit<Props, 'onInsert'>) {
  const { text, change } = useContext(SourceContext);
  const name = `${path[path.length - 1]}`;
  const [typed, setTyped] = useState<string>();
  const isChanged = typed !== undefined && typed !== name;
  const error = !isChanged ? '' : !typed ? 'Enter a name.'
    : statePaths(text).has(typed) ? 'Another state has this name.' : '';
  const commit = () => {
    if (isChanged && !error) {
      change(renameState(text, path, typed));
      select(typed);
    }
    setTyped(undefined);
  };
  return (
    <Field label="Name" error={error}>
      <input value={typed ?? name} data-state-name onBlur={commit} maxLength={80}
        onChange={(event) => setTyped(event.target.value)}
        onKeyDown={(event) => event.key === 'Enter' && !error && commit()} />
    </Field>
  );
}

export function StateForm({ path, select, onInsert }: Props) {
  const { text, change } = useContext(SourceContext);
  const { Type: type, Resource: resource, Next, Default } = get(text, path) ?? {};
  const machine = machineOf(path);
  const states = siblingsOf(text, path);
  const hasNext = !['Choice', 'Succeed', 'Fail'].includes(type);
  const isOnlyPath = get(text, [...machine, 'StartAt']) === path[path.length - 1] &&
    !Next && !Default;
  const remove = () => {
    change(deleteState(text, path));
    select('');
  };
  const insert = (fields: Path[]) => onInsert({ machine, fields });
  return (
    <>
      <Section>
        <Name path={path} select={select} />
        {FIELDS.get(resource === 'approval' ? 'Approval' : type)?.map(
          ([field, label, format, hint]) => (
            <Input key={field} {...{ label, format, hint }} path={[...path, ...field.split('/')]} />
          ),
        )}
        {hasNext && <Target label="Next" path={[...path, 'Next']} states={states} none="(End)" />}
        {type === 'Choice' && (
          <Target label="Default" path={[...path, 'Default']} states={states} none="(None)" />
        )}
      </Section>
      {type === 'Choice' && <Choices state={path} />}
      {type === 'Parallel' && <Branches state={path} />}
      {['Task', 'Parallel', 'Map'].includes(type) && <ErrorHandling state={path} />}
      <Section>
        <div className="row wrap">
          <Button size="small" onClick={() => insert(referencesTo(text, path))}>
            Insert before
          </Button>
          {hasNext && (
            <Button size="small" onClick={() => insert([[...path, 'Next']])}>Insert after</Button>
          )}
          <Button size="small" icon="trash" onClick={remove}
            disabledReason={isOnlyPath && 'The first state needs a successor to replace it'}>
            Delete state
          </Button>
        </div>
      </Section>
    </>
  );
}

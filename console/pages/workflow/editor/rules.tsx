// The forms for the lists of a state: Retry, Catch, Choices and Branches.
import { ReactNode, useContext } from 'react';
import { Button, Field, Section } from '../../../ui';
import { addBranch, addCatcher, removeRule, siblingsOf } from './edits';
import { Input, SourceContext, Target } from './fields';
import { get, getRaw, keysOf, Path, renameKey, set, setRaw } from './source';

const ORDERINGS = ['Equals', 'LessThan', 'LessThanEquals', 'GreaterThan', 'GreaterThanEquals'];
const COMPARISONS = [
  ...['String', 'Numeric', 'Timestamp'].flatMap((type) => ORDERINGS.map((one) => type + one)),
  'BooleanEquals',
];
const OPERATORS = [
  ...COMPARISONS, 'StringMatches',
  ...['Present', 'Null', 'Boolean', 'Numeric', 'String', 'Timestamp'].map((one) => `Is${one}`),
  ...COMPARISONS.map((one) => `${one}Path`),
];

interface ListProps {
  title: string;
  noun: string;
  path: Path;
  add: (text: string, count: number) => string;
  children: (rule: Path) => ReactNode;
}

function RuleList({ title, noun, path, add, children }: ListProps) {
  const { text, change } = useContext(SourceContext);
  const indexes = keysOf<number>(text, path);
  const moveUp = (at: number) => {
    const [above, own] = [[...path, at - 1], [...path, at]];
    change(setRaw(setRaw(text, above, getRaw(text, own)), own, getRaw(text, above)));
  };
  return (
    <Section title={title}>
      {indexes.map((at) => (
        <div key={at} className="wf-rule" role="group" aria-label={`${noun} ${at + 1}`}>
          <div className="row">
            <strong className="grow">{noun} {at + 1}</strong>
            {at > 0 && (
              <Button variant="ghost" size="small" icon="chevronUp" onClick={() => moveUp(at)}
                aria-label={`Move ${noun.toLowerCase()} ${at + 1} up`} />
            )}
            <Button variant="ghost" size="small" icon="trash"
              aria-label={`Remove ${noun.toLowerCase()} ${at + 1}`}
              onClick={() => change(removeRule(text, [...path, at]))} />
          </div>
          {children([...path, at])}
        </div>
      ))}
      <div>
        <Button size="small" icon="plus" onClick={() => change(add(text, indexes.length))}>
          Add {noun.toLowerCase()}
        </Button>
      </div>
    </Section>
  );
}

function Errors({ rule }: { rule: Path }) {
  return (
    <Input label="Errors" path={[...rule, 'ErrorEquals']} format="list"
      hint="Separate names with commas. States.ALL matches any error." />
  );
}

export function ErrorHandling({ state }: { state: Path }) {
  const states = siblingsOf(useContext(SourceContext).text, state);
  const retrier = { ErrorEquals: ['States.ALL'], MaxAttempts: 3 };
  return (
    <>
      <RuleList title="Retry" noun="Retrier" path={[...state, 'Retry']}
        add={(text, count) => set(text, [...state, 'Retry', count], retrier)}>
        {(rule) => (
          <>
            <Errors rule={rule} />
            <div className="wf-fields">
              <Input label="Retries" path={[...rule, 'MaxAttempts']} format="number" />
              <Input label="Interval (s)" path={[...rule, 'IntervalSeconds']} format="number" />
              <Input label="Backoff rate" path={[...rule, 'BackoffRate']} format="number" />
            </div>
          </>
        )}
      </RuleList>
      <RuleList title="Catch" noun="Catcher" path={[...state, 'Catch']}
        add={(text) => addCatcher(text, state)}>
        {(rule) => (
          <>
            <Errors rule={rule} />
            <div className="wf-fields">
              <Target label="Continue at" path={[...rule, 'Next']} states={states} />
              <Input label="Store the error at" path={[...rule, 'ResultPath']} />
            </div>
          </>
        )}
      </RuleList>
    </>
  );
}

/** Returns a value of the type that an operator compares with. */
function exampleFor(operator: string): unknown {
  if (operator.endsWith('Path')) return '$.other';
  if (/^(Is|Boolean)/.test(operator)) return true;
  if (operator.startsWith('Timestamp')) return '2030-01-01T00:00:00Z';
  return operator.startsWith('Numeric') ? 0 : '';
}

function Condition({ rule }: { rule: Path }) {
  const { text, change } = useContext(SourceContext);
  const keys = keysOf(text, rule);
  const operator = keys.find((key) => OPERATORS.includes(key));
  const compound = keys.find((key) => ['And', 'Or', 'Not'].includes(key));
  if (!operator) {
    return <Input label={compound ?? 'Rule'} path={compound ? [...rule, compound] : rule}
      format="json" isRequired />;
  }
  const setOperator = (next: string) => {
    const renamed = renameKey(text, [...rule, operator], next);
    const isSameType = exampleFor(next) === exampleFor(operator);
    change(isSameType ? renamed : set(renamed, [...rule, next], exampleFor(next)));
  };
  const isText = typeof exampleFor(operator) === 'string';
  return (
    <>
      <Input label="Variable" path={[...rule, 'Variable']} />
      <div className="wf-fields">
        <Field label="Operator">
          <select value={operator} onChange={(event) => setOperator(event.target.value)}>
            {OPERATORS.map((one) => <option key={one}>{one}</option>)}
          </select>
        </Field>
        <Input key={operator} label="Value" path={[...rule, operator]} isRequired
          format={isText ? 'text' : 'value'} />
      </div>
    </>
  );
}

export function Choices({ state }: { state: Path }) {
  const states = siblingsOf(useContext(SourceContext).text, state);
  const add = (text: string, count: number) => set(text, [...state, 'Choices', count], {
    Variable: '$.ok', BooleanEquals: true, Next: get(text, [...state, 'Default']) ?? states[0],
  });
  return (
    <RuleList title="Rules, in order" noun="Rule" path={[...state, 'Choices']} add={add}>
      {(rule) => (
        <>
          <Condition rule={rule} />
          <Target label="Continue at" path={[...rule, 'Next']} states={states} />
        </>
      )}
    </RuleList>
  );
}

export function Branches({ state }: { state: Path }) {
  const { text } = useContext(SourceContext);
  return (
    <RuleList title="Branches" noun="Branch" path={[...state, 'Branches']}
      add={(source) => addBranch(source, state)}>
      {(branch) => (
        <Target label="Start at" path={[...branch, 'StartAt']}
          states={keysOf(text, [...branch, 'States'])} />
      )}
    </RuleList>
  );
}

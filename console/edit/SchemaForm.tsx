// A form for an object of any kind, from its OpenAPI schema. It shows the fields that are set and
// offers the others. Fields that the schema does not describe are kept.
import {useState} from 'react';
import {Button, Field} from '../ui';
import {isMap, omit} from './merge';
import {initialValue, Schema, Schemas, resolve} from './schema';

interface Props {
  schemas: Schemas;
  schema: Schema;
  name: string;
  value: any;
  depth: number;
  onChange: (value: any) => void;
}

/** Groups below this depth start closed, which keeps the form of a large object short. */
const OPEN_DEPTH = 3;
const OPEN_SIZE_MAX = 12;
const firstSentence = (text = '') => text.split(/(?<=\.) /)[0];

/** Reads the text of an input. Text that is not a number is kept, for the server to reject. */
function scalarOf(text: string, schema: Schema, previous: unknown): unknown {
  const isText = schema.type === 'string' ? schema.format !== 'int-or-string'
    : !schema.type && !schema.oneOf && !schema.anyOf && typeof previous === 'string';
  return !isText && text !== '' && String(Number(text)) === text ? Number(text) : text;
}

function Scalar({schema, name, value, onChange}: Props) {
  const isBoolean = schema.type === 'boolean' || typeof value === 'boolean';
  const choices: unknown[] | undefined = isBoolean ? [true, false] : schema.enum;
  const options = choices && [...new Set([...choices, value])];
  const [isLong] = useState(String(value).includes('\n'));
  const Input = isLong ? 'textarea' : 'input';
  return (
    <div className="grow">
      <Field label={name} hint={firstSentence(schema.description)}>
        {options ? (
          <select value={options.indexOf(value)}
            onChange={(e) => onChange(options[+e.target.value])}>
            {options.map((option, i) => <option key={i} value={i}>{String(option)}</option>)}
          </select>
        ) : (
          <Input value={value ?? ''} spellCheck={false}
            {...(isLong && {rows: 8, className: 'mono'})}
            onChange={(event) => onChange(scalarOf(event.target.value, schema, value))} />
        )}
      </Field>
    </div>
  );
}

function Entry(props: Props & {onRemove?: () => void}) {
  const {name, value, depth, onRemove} = props;
  const schema = resolve(props.schemas, props.schema);
  const isGroup = typeof value === 'object' && value !== null;
  const size = isGroup ? Object.keys(value).length : 0;
  const [isOpen, setOpen] = useState(size <= (depth < OPEN_DEPTH ? OPEN_SIZE_MAX : 1));
  const Group = Array.isArray(value) ? Items : Fields;
  return (
    <div className="edit-field">
      {isGroup ? (
        <details className="grow" open={isOpen} onToggle={(event) =>
          event.target === event.currentTarget && setOpen(event.currentTarget.open)}>
          <summary>
            {name}<span className="muted">{firstSentence(schema.description)}</span>
          </summary>
          {isOpen && <Group {...props} schema={schema} depth={depth + 1} />}
        </details>
      ) : <Scalar {...props} schema={schema} />}
      {onRemove && <Button variant="ghost" size="small" icon="trash" aria-label={`Remove ${name}`}
        onClick={onRemove} />}
    </div>
  );
}

function Items(props: Props) {
  const {schemas, name, onChange} = props;
  const items: any[] = props.value;
  const schema = props.schema.items ?? {};
  return (
    <div className="edit-fields">
      {items.map((item, at) => (
        <Entry key={at} {...props} schema={schema} name={item?.name || `${name}[${at}]`}
          value={item}
          onChange={(next) => onChange(items.map((other, i) => (i === at ? next : other)))}
          onRemove={() => onChange(items.filter((_, i) => i !== at))} />
      ))}
      <div>
        <Button size="small" icon="plus"
          onClick={() => onChange([...items, initialValue(schemas, schema)])}>Add to {name}</Button>
      </div>
    </div>
  );
}

/** Offers the fields of an object that are not set, or a new key of a map. */
function AddField({schema, name, value, onAdd}: Props & {onAdd: (key: string) => void}) {
  const [key, setKey] = useState('');
  const unset = Object.keys(schema.properties ?? {}).filter((field) => !(field in value));
  if (schema.properties && unset.length === 0) return null;
  const control = {value: key, onChange: (event: any) => setKey(event.target.value)};
  const reason = key ? key in value && 'This key exists' : 'Name the field first';
  return (
    <div className="row">
      {schema.properties ? (
        <select aria-label={`New field of ${name}`} {...control}>
          <option value="">Choose a field…</option>
          {unset.sort().map((field) => <option key={field}>{field}</option>)}
        </select>
      ) : <input aria-label={`New key of ${name}`} placeholder="New key" {...control} />}
      <Button icon="plus" aria-label={`Add to ${name}`} disabledReason={reason}
        onClick={() => (onAdd(key), setKey(''))}>Add</Button>
    </div>
  );
}

function Fields(props: Props) {
  const {schemas, schema, value, depth, onChange} = props;
  const other = isMap(schema.additionalProperties) ? schema.additionalProperties : {};
  const schemaOf = (key: string) => schema.properties?.[key] ?? other;
  const keys = Object.keys(value).filter((key) => depth > 0 || !/^(apiVersion|kind)$/.test(key));
  const required = [...schema.required ?? [], depth === 0 && 'metadata'];
  const set = (key: string, next: unknown) => onChange({...value, [key]: next});
  return (
    <div className="edit-fields">
      {keys.map((key) => (
        <Entry key={key} {...props} schema={schemaOf(key)} name={key} value={value[key]}
          onChange={(next) => set(key, next)}
          onRemove={required.includes(key) ? undefined : () => onChange(omit(value, [key]))} />
      ))}
      <AddField {...props} onAdd={(key) => set(key, initialValue(schemas, schemaOf(key)))} />
    </div>
  );
}

export function SchemaForm(props: Omit<Props, 'depth'>) {
  const properties = props.schema.properties && omit(props.schema.properties, ['status']);
  return (
    <div className="edit-form">
      <Fields {...props} schema={{...props.schema, properties}} depth={0} />
    </div>
  );
}

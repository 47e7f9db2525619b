// Writes YAML for display and editing. The server reads it, with the parser of tuttictl.
import {ApiObject, request} from '../api';

const PLAIN = /^[A-Za-z_/][\w./@+=-]*(?:(?: |:)[\w./@+=(),-]+)*$/;
const KEYWORD = /^(?:y|n|yes|no|on|off|true|false|null)$/i;
/** Characters that a YAML parser rejects, or reads as line breaks, unless they are escaped. */
const SPECIAL = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g;

function quote(text: string): string {
  if (PLAIN.test(text) && !KEYWORD.test(text)) return text;
  const escape = (c: string) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0');
  return JSON.stringify(text).replace(SPECIAL, escape);
}

/** Reports whether a literal block without an indentation indicator reproduces the text. */
function isBlock(text: string): boolean {
  return /^\S/.test(text) && text.includes('\n') && text.search(SPECIAL) < 0 &&
    !/[ \t]$/m.test(text) && !text.endsWith('\n\n');
}

function scalar(value: unknown, indent: string): string {
  if (typeof value !== 'string') return JSON.stringify(value);
  if (!isBlock(value)) return quote(value);
  const lines = value.replace(/\n$/, '').split('\n').map((line) => line && indent + line);
  return [value.endsWith('\n') ? '|' : '|-', ...lines].join('\n');
}

const entries = (value: unknown): [string, unknown][] =>
  value && typeof value === 'object'
    ? Object.entries(value).filter(([, item]) => item !== undefined)
    : [];

/** Returns the lines of a value, of which the first is not indented. */
function write(value: unknown, indent: string): string {
  if (entries(value).length === 0) return scalar(value, indent);
  const inner = indent + '  ';
  const lines = entries(value).map(([key, item]) => {
    if (Array.isArray(value)) return '- ' + write(item, inner);
    if (entries(item).length === 0) return `${quote(key)}: ${scalar(item, inner)}`;
    const next = Array.isArray(item) ? indent : inner;
    return `${quote(key)}:\n${next}${write(item, next)}`;
  });
  return lines.join('\n' + indent);
}

export const toYaml = (value: unknown): string => write(value, '') + '\n';

/** Returns the documents of a YAML text. The message of a syntax error starts with "line N:". */
export async function parseYaml(text: string): Promise<any[]> {
  const options = {body: text, headers: {'Content-Type': 'application/yaml'}, site: ''};
  return (await request<{objects: any[]}>('POST', '/tutti/v1/manifests/parse', options)).objects;
}

/** Returns the objects of a manifest, which may contain Lists. */
export async function parseManifest(text: string): Promise<ApiObject[]> {
  const objects = (await parseYaml(text)).flatMap((one) => (one.kind === 'List' ? one.items : one));
  objects.forEach((object, index) => {
    const fields = [object?.apiVersion, object?.kind, object?.metadata?.name];
    if (fields.some((field) => typeof field !== 'string' || field === '')) {
      throw new Error(`Document ${index + 1} needs apiVersion, kind and metadata.name.`);
    }
  });
  if (objects.length === 0) throw new Error('The manifest contains no object.');
  return objects;
}

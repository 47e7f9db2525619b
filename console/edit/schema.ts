// Reads the schema of a kind from the server's OpenAPI v3 document.
import {ApiObject, useGet} from '../api';

export interface Schema {
  $ref?: string;
  allOf?: Schema[];
  oneOf?: Schema[];
  anyOf?: Schema[];
  type?: string;
  format?: string;
  description?: string;
  enum?: unknown[];
  default?: unknown;
  required?: string[];
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  items?: Schema;
  'x-kubernetes-group-version-kind'?: {kind: string; version: string}[];
  'x-kubernetes-preserve-unknown-fields'?: boolean;
}
export type Schemas = Record<string, Schema>;

export function resolve(schemas: Schemas, schema: Schema): Schema {
  const ref = schema.$ref ?? schema.allOf?.[0]?.$ref;
  return ref ? {...schemas[ref.split('/').pop()!], ...schema} : schema;
}

/** Returns the value of a new field: its default, or an empty value with the required fields. */
export function initialValue(schemas: Schemas, unresolved: Schema): unknown {
  const schema = resolve(schemas, unresolved);
  if (schema.type === 'object' || schema['x-kubernetes-preserve-unknown-fields']) {
    return Object.fromEntries((schema.required ?? []).map((key) =>
      [key, initialValue(schemas, schema.properties?.[key] ?? {})]));
  }
  const empty: Record<string, unknown> = {array: [], boolean: true, integer: 0, number: 0};
  return schema.default ?? schema.enum?.[0] ?? empty[schema.type ?? ''] ?? '';
}

export function useSchema(type?: Pick<ApiObject, 'apiVersion' | 'kind'>) {
  const parts = type?.apiVersion.split('/').map(encodeURIComponent);
  const result = useGet<{components: {schemas: Schemas}}>(
    parts ? `/openapi/v3/${parts.length > 1 ? 'apis' : 'api'}/${parts.join('/')}` : null);
  const schemas = result.data?.components.schemas;
  const schema = Object.values(schemas ?? {}).find((one) =>
    one['x-kubernetes-group-version-kind']?.some((other) => other.kind === type?.kind));
  return {error: result.error, data: schemas && {schemas, schema: schema ?? {}}};
}

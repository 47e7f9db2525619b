// Sends single requests to the API.
import {setLink} from './connection';
import {apiPath, SITES} from './paths';
import {sessionHeaders} from './session';
import type {Scope, Status} from './types';

export class ApiError extends Error {
  /** The HTTP status, or 0 if there was no response. */
  readonly code: number;
  readonly status: Status;

  constructor(status: Status) {
    super(status.message ?? `The request failed with status ${status.code}.`);
    this.code = status.code;
    this.status = status;
  }

  /** Reports whether the same request may succeed later, or after signing in again. */
  get isTemporary(): boolean {
    return this.code === 0 || this.code === 401 || this.code === 429 || this.code >= 500;
  }
}

/** Converts the body of a failed response, which a proxy may have sent as plain text. */
export function errorOf(code: number, body: string): ApiError {
  try {
    return new ApiError({...JSON.parse(body), code});
  } catch {
    return new ApiError({code, message: body.trim().slice(0, 500) || undefined});
  }
}

export function unreachable(): ApiError {
  return new ApiError({code: 0, message: 'The server cannot be reached.'});
}

export interface RequestOptions extends Scope {
  /** A string is sent as it is, and anything else as JSON. */
  body?: unknown;
  /** Content-Type defaults to JSON, and to a JSON merge patch for PATCH. */
  headers?: Record<string, string>;
  signal?: AbortSignal;
  /** Receives the text of the response's Warning headers. */
  onWarning?: (warnings: string[]) => void;
}

function headersOf(method: string, options: RequestOptions): Headers {
  const headers = new Headers({...sessionHeaders(), ...options.headers});
  if (!headers.has('Accept')) headers.set('Accept', 'application/json');
  if (options.body !== undefined && !headers.has('Content-Type')) {
    headers.set('Content-Type', `application/${method === 'PATCH' ? 'merge-patch+' : ''}json`);
  }
  return headers;
}

async function send(method: string, path: string, options: RequestOptions) {
  const {body, signal} = options;
  const url = apiPath(path, options);
  let response: Response;
  let text: string;
  try {
    response = await fetch(url, {
      method,
      signal,
      headers: headersOf(method, options),
      body: body === undefined || typeof body === 'string' ? body : JSON.stringify(body),
    });
    text = await response.text();
  } catch {
    throw unreachable();
  }
  if (!response.ok) {
    const error = errorOf(response.status, text);
    if (error.code === 401 && !url.startsWith(SITES)) setLink('signedOut', error.message);
    throw error;
  }
  const warnings = [...(response.headers.get('Warning') ?? '').matchAll(/"((?:[^"\\]|\\.)*)"/g)];
  if (warnings.length > 0) options.onWarning?.(warnings.map((w) => w[1].replace(/\\(.)/g, '$1')));
  return {text, isJson: /json/.test(response.headers.get('Content-Type') ?? '')};
}

/** Returns the response, parsed if it is JSON and as text otherwise. Throws an ApiError. */
export async function request<T = any>(
  method: string,
  path: string,
  options: RequestOptions = {},
): Promise<T> {
  const {text, isJson} = await send(method, path, options);
  return isJson && text ? JSON.parse(text) : text;
}

/** Returns the text of the response. Throws an ApiError. */
export async function requestText(method: string, path: string, options: RequestOptions = {}) {
  return (await send(method, path, options)).text;
}

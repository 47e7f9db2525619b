import { useEffect, useState } from 'react';
import { request, useConnection } from '../../api';
import { jsonError, Validation } from './api';

const DELAY_MS = 120;

interface Validated {
  /** The definition that `data` describes. */
  text?: string;
  data?: Validation;
  error?: Error;
}

/** Returns the diagnostics and the graph of a definition. A syntax error keeps the last graph. */
export function useValidation(text: string): Validated {
  const [result, setResult] = useState<Validated>({});
  const { state } = useConnection().data;
  useEffect(() => {
    const abort = new AbortController();
    const options = { body: { definition: text }, signal: abort.signal };
    const keep = (data: Validation, old?: Validation) =>
      (old && jsonError(text) ? { ...data, nodes: old.nodes, edges: old.edges } : data);
    const send = () => request<Validation>('POST', '/tutti/v1/workflows/validate', options).then(
      (data) => setResult((old) => ({ text, data: keep(data, old.data) })),
      (error) => abort.signal.aborted || setResult((old) => ({ ...old, error })),
    );
    const timer = setTimeout(send, result.data ? DELAY_MS : 0);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [text, state === 'live']);
  return result;
}

// The documents of /tutti/v1/summary, /tutti/v1/doctor and /tutti/v1/drift.
import type { State } from '../../api';
import type { ViewId } from '../../why/Why';

export interface Tally extends ViewId {
  total: number;
  states: Record<State, number>;
  partial?: boolean;
}

export interface Problem extends ViewId {
  state: State;
  message: string;
  since?: string;
}

export interface Summary {
  namespaces: string[];
  kinds: Tally[];
  attention: Problem[];
  attentionTotal: number;
  approvals: { pending: number; mine: number };
  replicas: { desired: number; ready: number };
  failedChanges: number;
  drifted: number;
}

export interface Diagnosis {
  leader: string;
  servers: { name: string; state: State; role: string; version: string }[];
  findings: { state: State; message: string; next: string }[];
}

export interface Drift {
  outside: (ViewId & { since: string; differences: { field: string }[] | null })[];
}

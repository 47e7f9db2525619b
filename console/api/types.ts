// The types of the data layer.
import type {ApiError} from './request';

export type State = 'ready' | 'progressing' | 'waiting' | 'warning' | 'failed';

/** What every hook returns. After an error, `data` is undefined unless the error is temporary. */
export interface Result<T> {
  data: T | undefined;
  error: ApiError | undefined;
  isLoading: boolean;
  /** Requests the data again. The current data remains until the response arrives. */
  reload: () => void;
}

export interface Scope {
  /** The site to address, or '' for the hub. The default is the `site` of the page's URL. */
  site?: string;
}

/** A collection, or one object if `name` is set. The core group is '' or 'core'. */
export interface Ref {
  group: string;
  version: string;
  plural: string;
  /** Absent, '' or '_' for a cluster-scoped kind, or for all namespaces. */
  namespace?: string;
  name?: string;
}

/** A Kubernetes Status, the body of a failed request. */
export interface Status {
  code: number;
  reason?: string;
  message?: string;
  details?: {name?: string; causes?: {field?: string; reason?: string; message?: string}[]};
}

export interface Metadata {
  name: string;
  namespace?: string;
  uid?: string;
  resourceVersion?: string;
  generation?: number;
  creationTimestamp?: string;
  deletionTimestamp?: string;
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
  finalizers?: string[];
  ownerReferences?: {apiVersion: string; kind: string; name: string; uid: string}[];
}

export interface ApiObject {
  apiVersion: string;
  kind: string;
  metadata: Metadata;
  spec?: any;
  status?: any;
  [field: string]: any;
}

/** A kind that the server serves, in its preferred version. The core group is ''. */
export interface Kind {
  group: string;
  version: string;
  plural: string;
  kind: string;
  singular: string;
  namespaced: boolean;
  verbs: string[];
  shortNames: string[];
  subresources: string[];
}

export interface Column {
  name: string;
  type: string;
  format: string;
  description: string;
  /** Above 0 for the columns of `kubectl get -o wide`. */
  priority: number;
}

export interface Row<T = ApiObject> {
  /** "NAMESPACE/NAME", or the name of a cluster-scoped object. */
  key: string;
  cells: (string | number)[];
  state: State;
  /** Why the object is not ready. */
  message?: string;
  /** The RFC 3339 times behind the cells that show an age, by the index of the cell. */
  timestamps?: Record<number, string>;
  /** The whole object with `includeObject=Object` in the path; otherwise only its metadata. */
  object: T;
}

export interface Table<T = ApiObject> {
  columns: Column[];
  /** In the order of their keys. A row that has not changed keeps its identity. */
  rows: Row<T>[];
  /** False while further pages are loading. */
  isComplete: boolean;
  /** The collection has more than 50,000 objects; `rows` has the first ones and is not live. */
  isTruncated: boolean;
}

export interface Connection {
  /** `signedOut`: the session has ended. Data is current only while the state is `live`. */
  state: 'connecting' | 'live' | 'disconnected' | 'signedOut';
  /** When the state began, in Unix milliseconds. */
  since: number;
  /** Why the connection is not live. */
  message?: string;
}

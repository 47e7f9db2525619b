// The data layer. Pages import from this file only.
//
// Paths are those of the API, such as "/api/v1/pods". If the page's URL has ?site=NAME, they go to
// that site through its proxy; `{site: ''}` addresses the hub regardless. A hook does nothing while
// its path is null. Hooks with the same path share one request.
export * from './types';
export {ApiError, request, requestText} from './request';
export type {RequestOptions} from './request';
export {apiPath, currentSite, objectPath, objectUrl, withQuery} from './paths';
export {sessionHeaders, openSocket} from './session';
export {useConnection} from './stream';
export {useGet, useLive, useObject} from './documents';
export {useTable} from './table';
export {useChannel, followLog} from './logs';
export {useCan} from './access';
export {useKinds, findKind, refOf} from './kinds';
export {useDraft, clearDrafts} from './draft';

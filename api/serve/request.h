/* An API request: parsed, authenticated and authorized, then moved from state to state.
 *
 *   new → running → (barrier | waiting | writing | streaming)... → done
 *
 *   barrier    needs a linearizable version; one read index serves a whole loop iteration
 *   waiting    needs a version at or above a revision, for at most 3 s, or a time slice
 *   writing    a proposal is in flight; its struct outlives a cancelled request
 *   streaming  the response has started; on_drain or the watch broadcaster continues it
 *
 * Ownership: a request lives in its exchange's arena. If the client disconnects, the request is
 * unlinked from whatever it waits for.
 * Thread: the worker's.
 * Errors: handlers return an error, which api_fail sends to the client. */
#ifndef API_SERVE_REQUEST_H
#define API_SERVE_REQUEST_H

#include "api/serve/api.h"
#include "api/serve/feature.h"
#include "api/serve/path.h"
#include "api/serve/query.h"
#include "base/sm.h"
#include "model/object/keys.h"
#include "model/object/object.h"
#include "model/object/selector.h"

struct api_audit;
struct api_dialect;
struct api_reviews;

enum api_state {
    API_RUNNING,
    API_BARRIER,
    API_WAITING,
    API_WRITING,
    API_STREAMING,
    API_DONE,
    API_STATE_COUNT
};
/* The representation of objects that the client requested. */
enum api_format { API_FORMAT_JSON, API_FORMAT_TABLE, API_FORMAT_METADATA };
/* The result of a proposal. */
struct api_outcome {
    int code;                /* 0, TT_ECONFLICT, TT_ETIMEOUT, ... */
    uint64_t revision_first; /* of its first op, if code is 0; 0 without ops */
};
struct api_request {
    struct tt_sm sm;       /* enum api_state */
    struct tt_list link;   /* in a read batch or a wait list; else self-linked */
    struct tt_list guard;  /* in worker->guards while guarded; else self-linked */
    bool guard_due;        /* must be authorized again */
    struct tt_list tunnel; /* in worker->tunnels while it has one; else self-linked */
    struct tt_api_worker *worker;
    struct tt_http_exchange *ex;        /* NULL after the client disconnects */
    const struct tt_http_request *http; /* borrowed from ex */
    struct tt_arena *arena;             /* of ex */
    struct api_kinds *kinds_held;       /* released when the request ends */
    struct tt_kinds *kinds;             /* of kinds_held */
    const struct tt_kind *kind;         /* set for resource requests */
    struct tt_subject subject;          /* the caller (identify.c); borrows from ex */
    struct api_bearer *bearer;          /* its token, retained; NULL if none */
    uint64_t access_key_revision;       /* at which its access key was created; 0 if none */
    struct api_session *session;        /* of the console (console/session.h); or NULL */
    struct tt_list bearer_link;         /* in worker->bearers.requests, or self-linked */
    struct api_claims *claims;          /* impersonation (impersonate.c); NULL if none */
    bool uses_rbac;                     /* authorization needs the index (rbac_cache.h) */
    struct tt_auth_grant grant; /* latest decision; rows valid until the loop's next request */
    struct api_path path;       /* zero until parsed */
    struct api_query query;     /* zero until parsed */
    enum tt_verb verb;          /* GET or CREATE for non-resource routes */
    /* Set for list, watch and deletecollection, otherwise NULL. The same selectors are authorized
     * and applied (selection.h). */
    const struct tt_label_selector *labels;
    const struct tt_field_selector *fields; /* set together with labels */
    enum api_format format;                 /* JSON for non-resource routes */
    bool is_beta_table;                     /* the Table is of meta.k8s.io/v1beta1 */
    bool is_yaml;                           /* a complete response is converted to YAML */
    struct tt_str key;                      /* of the object; "" for collections */
    uint64_t start_ns;                      /* monotonic; base of durations and deadlines */
    uint64_t deadline_ms;                   /* monotonic; while waiting */
    uint64_t min_revision;                  /* while waiting: the revision to resume at */
    struct tt_issues warnings;              /* become Warning headers */
    const struct tt_issues *causes;         /* of a failure; may be NULL */
    struct tt_str status_name;              /* details.name of a Status when the path has none */
    struct tt_str missing_ns;               /* Namespace that a 404 refers to, or "" */
    struct tt_str expired_token;            /* continue token for a 410, or "" */
    api_resume_fn *resume; /* continues after a barrier or a wait; borrows `version` */
    void (*proceed)(struct api_request *rq); /* if set, replaces `resume` and any failure */
    api_result_fn *result;
    struct api_outcome outcome;              /* of the last proposal, for `result` */
    void (*cleanup)(struct api_request *rq); /* frees what is not in the arena; may be NULL */
    /* Ends the stream cleanly when its permission is revoked. If NULL, the stream is aborted,
     * because a partial list or log would appear complete. */
    void (*revoked)(struct api_request *rq);
    struct tt_version *pending_version; /* retained while waiting for its RBAC index */
    bool waits_for_kinds;               /* waiting for that version's kinds instead */
    bool has_new_kinds;                 /* the registry snapshot was refreshed */
    uint64_t authorized_at;             /* index revision + 1 at the last decision; 0 if none */
    uint64_t confirmed_revision;        /* of the decision after a read barrier; 0 if none */
    void *op;                           /* the handler's state, in the arena */
    const struct api_dialect *dialect;  /* of its listener (dialect.h); NULL for the native API */
    void *dialect_op;                   /* the dialect's state, in the arena */
    bool resumes_on_timeout;            /* at the deadline, resume instead of failing */
    void *proposal;                     /* struct api_proposal, while writing */
    struct api_reviews *reviews;        /* webhook calls (reviews.h); NULL if none */
    uint64_t account;                   /* charged for its CPU time (throttle.h) */
    struct tt_share *poll_share;        /* owned; see api_throttle_poll; may be NULL */
    uint32_t retry_after_s;             /* for a retryable failure; 0 means 1 */
    bool has_written;                   /* it may have changed an object */
    /* For the audit log (audit.h): */
    struct api_audit *audit;    /* the records that the response waits for; NULL if none */
    struct tt_str binding;      /* key of the authorizing binding, in the arena; "" if none */
    struct tt_str returned_key; /* of the object that a write returns; "" if it returns none */
    bool carries_record;        /* the proposal in flight has the request's record */
    bool is_recorded;           /* the request's record is committed */
    bool lacks_record;          /* a record did not fit, so the request must fail */
    bool is_up_to_date;         /* an earlier step has served as a read barrier */
};

/* Suspends the request for a linearizable read, then calls `resume` with a borrowed version that
 * has every write committed so far. If no leader confirms that, or the client is throttled or has
 * lost its permission, the request fails without calling `resume`. A handler may suspend a request
 * only once per invocation, and must then return TT_OK. */
void api_barrier(struct api_request *rq, api_resume_fn *resume);
/* Calls `resume`, possibly before returning, with a version that satisfies resourceVersion: at
 * least N for N; the newest local one for "0", or if it is absent and rq->is_up_to_date is set;
 * otherwise, or instead of an empty local one, a linearizable one. Fails the request if N is not
 * reached within API_READ_WAIT_MS. The handler must then return TT_OK. */
void api_read_version(struct api_request *rq, api_resume_fn *resume);
/* Proposes the write `command` to the cluster at the end of the loop iteration, taking ownership of
 * it. Calls `result` once with the outcome, unless the client has disconnected. If the submission
 * is rejected (such as TT_EBUSY), the request fails without calling `result`. The handler must then
 * return TT_OK. */
void api_propose(struct api_request *rq, struct tt_bytes *command, api_result_fn *result);
/* Encodes `txn` and calls api_propose. Returns the encoding error, if any. */
int api_propose_txn(struct api_request *rq, const struct tt_txn *txn, api_result_fn *result,
                    struct tt_err *err) TT_MUST_USE;
/* Passes `err` to api_fail if the handler's return value `code` is an error. Does nothing for
 * TT_OK. */
void api_settle(struct api_request *rq, int code, struct tt_err *err);

/* Responds with `err` as a Kubernetes Status and ends the request. If the response is already
 * streaming, aborts it instead. For an internal request (api_subrequest), passes the Status to the
 * dialect instead. */
void api_fail(struct api_request *rq, const struct tt_err *err);
/* Responds with a JSON body and rq->warnings as Warning headers, and ends the request, possibly
 * later, once its audit records are committed (audit/audit.h). In an internal request
 * (api_subrequest), this and the other api_respond functions pass the response to the dialect
 * instead. */
void api_respond_json(struct api_request *rq, int http_status, struct tt_str body);
/* Responds with a body of the given content type and ends the request. */
void api_respond_typed(struct api_request *rq, int http_status, const char *content_type,
                       struct tt_str body);
/* Responds with the concatenation of `parts` as the JSON body and ends the request. A part without
 * an owner is copied; the others must stay valid until they are released (lib/http/server.h). */
void api_respond_parts(struct api_request *rq, int http_status, const struct tt_http_part *parts,
                       size_t part_count);
/* One object, to be rendered in the requested format. */
struct api_view {
    struct tt_str text;          /* JSON without resourceVersion */
    uint32_t splice;             /* offset of resourceVersion in text */
    uint64_t revision;           /* 0 omits resourceVersion */
    const struct tt_item *owner; /* item that holds text; NULL if it is in the arena */
};
int api_respond_object(struct api_request *rq, int http_status, const struct api_view *view,
                       struct tt_err *err) TT_MUST_USE;
int api_respond_item(struct api_request *rq, const struct tt_item *item,
                     struct tt_err *err) TT_MUST_USE;
/* Responds with a Success Status that names the object `name` and its `uid`, and ends the request.
 * `http_status` must be 200 (deleted) or 201 (bound or evicted). */
void api_respond_success(struct api_request *rq, int http_status, struct tt_str name,
                         struct tt_str uid);
/* Starts a streaming response with status 200 and the given content type. `on_drain` is called when
 * a client that fell behind can accept more. The request stays open until api_stream_end or
 * api_stream_abort, a disconnect, or the loss of its permission (api_stream_revoke). */
void api_stream_begin(struct api_request *rq, const char *content_type,
                      void (*on_drain)(void *ctx, struct tt_http_exchange *ex));
/* Starts a stream by upgrading the connection to another protocol (status 101). */
void api_stream_upgrade(struct api_request *rq, const struct tt_http_upgrade *upgrade);
/* Starts a streaming response with a backend's status and headers. */
void api_stream_proxy(struct api_request *rq, int http_status, const struct tt_http_header *headers,
                      size_t header_count,
                      void (*on_drain)(void *ctx, struct tt_http_exchange *ex));
/* Completes a streaming response normally and ends the request. */
void api_stream_end(struct api_request *rq);
/* Aborts a streaming response, so that the client sees it as incomplete, and ends the request. */
void api_stream_abort(struct api_request *rq);
/* Ends a streaming response whose client has lost its permission: calls rq->revoked if it is set,
 * and otherwise aborts the stream. */
void api_stream_revoke(struct api_request *rq);

/* ---- helpers ---- */
/* Sets `err` to report that the request's arena is full, and returns TT_ETOOLARGE. */
int api_no_memory(struct tt_err *err);
/* Sets rq->causes to a new empty list of failure causes and returns it, or NULL if the arena is
 * full. */
struct tt_issues *api_request_causes(struct api_request *rq);
/* Builds the store key of the object `name`, with the request's resource and namespace. *ret_key is
 * allocated in the request's arena. */
int api_object_key(struct api_request *rq, struct tt_str name, struct tt_str *ret_key,
                   struct tt_err *err) TT_MUST_USE;
struct tt_object_ref api_ref(const struct api_request *rq, struct tt_str name);
/* Returns the request's resource followed by `name`, as used in messages, such as `deployments.apps
 * "x"`. The text is in the request's arena, and is "the object" if that is full. */
const char *api_object_title(struct api_request *rq, struct tt_str name);
int api_not_found(struct api_request *rq, struct tt_str name, struct tt_err *err);
bool api_is_dry_run(const struct api_request *rq);
/* Sets *ret_json to the request body as JSON, converted from protobuf or YAML if necessary. JSON is
 * borrowed and not validated. A body without a content type is treated as JSON unless it is
 * recognized as protobuf. Returns TT_EMEDIATYPE for other content types. */
int api_body_json(struct api_request *rq, struct tt_str *ret_json, struct tt_err *err) TT_MUST_USE;
/* Converts the first YAML document of the body to JSON in the request's arena, regardless of the
 * content type. Returns TT_ETOOLARGE if the body exceeds TT_OBJECT_SIZE_MAX. */
int api_yaml_json(struct api_request *rq, struct tt_str *ret_json, struct tt_err *err) TT_MUST_USE;
/* Validates `doc`, a parsed body that is not of the route's kind, against the built-in type with
 * the full name `type_name`, such as "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions". Handles
 * unknown fields according to `validation`. Returns TT_EBADREQUEST if the body has a kind that
 * differs from the name's last component, or a namespace that differs from the URL's. */
int api_check_body(struct api_request *rq, const char *type_name, yyjson_mut_doc *doc,
                   enum tt_field_validation validation, struct tt_err *err) TT_MUST_USE;
/* Authenticates the request and sets rq->subject and rq->uses_rbac: by session on the console
 * listener, by signature on a dialect's listener, otherwise by client certificate, else by bearer
 * token, else as anonymous. If `version` is NULL, uses the newest local version; TT_ENOTFOUND then
 * means that the caller must retry with an up-to-date one. */
int api_identify(struct api_request *rq, struct tt_version *version,
                 struct tt_err *err) TT_MUST_USE;
/* Replaces rq->subject with the subject that the Impersonate-* headers name, if there are any, and
 * sets rq->claims. Does not check the permission to impersonate; api_authorize does. Returns
 * TT_EBADREQUEST for invalid headers. */
int api_impersonate(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Restricts rq->subject to the header Tutti-Scope, if any. Fails with TT_EBADREQUEST. */
int api_apply_scope(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Checks that the real caller may impersonate each user, group, uid and extra value in `claims`,
 * and records the granting roles and bindings for api_claims_rows. Returns TT_EFORBIDDEN if not or
 * if there are more than 16 of those, or TT_EUNAUTHORIZED for an anonymous caller. */
int api_claims_authorize(struct api_claims *claims, const struct tt_auth_basis *basis,
                         struct tt_err *err) TT_MUST_USE;
/* Sets *ret_rows to the store keys and revisions of the roles and bindings that granted the
 * impersonation, and returns their number. They are borrowed until the loop's next request. */
size_t api_claims_rows(const struct api_claims *claims, const struct tt_compare **ret_rows);
/* Authorizes the request, including any impersonation, with the newest RBAC index, and sets
 * rq->grant. If `version` is NULL, agent permissions that depend on stored objects are denied.
 * Every request is authorized through this function. */
int api_authorize(struct api_request *rq, struct tt_version *version,
                  struct tt_err *err) TT_MUST_USE;
/* Suspends the request and returns true if this server is still loading CustomResourceDefinitions
 * or RBAC changes. The handler must then return TT_OK, and is called again from its start. Returns
 * false if nothing is loading or the request has already waited for kinds. */
bool api_kinds_defer(struct api_request *rq);

#endif

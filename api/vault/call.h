/* One call of the Vault API. Its route issues subrequests for objects and builds the response from
 * their results.
 *   route → vault_send → next → vault_send ... → vault_respond or vault_fail
 *
 * Ownership: a call and everything built for it live in the request's arena.
 * Thread: the worker's.
 * Errors: vault_fail sends an error, and vault_forward_error forwards that of a subrequest. */
#ifndef API_VAULT_CALL_H
#define API_VAULT_CALL_H

#include "api/serve/dialect.h"
#include "api/serve/worker.h"
#include "lib/json/build.h"

struct vault_call {
    struct api_request *rq;                /* borrowed */
    struct tt_arena *arena;                /* the arena of rq */
    size_t failure_count;                  /* of the arena when the call began */
    yyjson_mut_doc *doc;                   /* owns all values built for the call */
    const struct tt_http_request *http;    /* the client's request */
    yyjson_mut_val *in;                    /* its body, an object; NULL if it has none */
    struct tt_str ns;                      /* namespace of the call's objects */
    struct tt_str path;                    /* decoded; what follows the route's prefix */
    uint64_t version;                      /* the query parameter of that name; 0 if absent */
    void (*next)(struct vault_call *call); /* handles the pending subrequest's response */
    int http_status;                       /* status of that response */
    yyjson_mut_val *out;                   /* body of that response; may be NULL */
    void *state;                           /* of the route */
};

enum vault_method { VAULT_READ, VAULT_LIST, VAULT_WRITE, VAULT_PATCH, VAULT_DELETE };
struct vault_route {
    /* Without "/v1/". A final slash matches one or more segments, and also none for VAULT_LIST. */
    const char *path;
    enum vault_method method;
    void (*begin)(struct vault_call *call);
};
/* Each list ends with a NULL path. */
extern const struct vault_route vault_kv_routes[], vault_token_routes[], vault_system_routes[],
    vault_database_routes[];

struct vault_subrequest {
    enum tt_http_method method;
    const char *group;    /* "/api/v1" or "/apis/GROUP/VERSION" */
    const char *plural;   /* in the namespace call->ns */
    struct tt_str name;   /* "" for the collection, which is listed without data */
    yyjson_mut_val *body; /* required for POST, PUT and PATCH (a merge patch) */
    void (*next)(struct vault_call *call);
};
/* Sends an internal API request as the caller, and calls request->next with call->http_status and
 * call->out set, possibly before returning. If the request is too large, responds with 413
 * instead. */
void vault_send(struct vault_call *call, const struct vault_subrequest *request);

/* Responds with `body`, without Vault's envelope, and ends the call. Responds with 413 instead if
 * `body` is NULL (the arena is full) or too large. */
void vault_respond_json(struct vault_call *call, int http_status, yyjson_mut_val *body);
/* Responds with the object `members` and ends the call. First adds request_id, and defaults for the
 * missing members of Vault's envelope: an empty lease, and null data, wrap_info, warnings and auth.
 * Responds with 413 instead if `members` is NULL or too large. */
void vault_respond(struct vault_call *call, int http_status, yyjson_mut_val *members);
/* Responds with Vault's envelope, in which `data` is set and the lease, warnings and auth are
 * empty, and ends the call. */
void vault_respond_data(struct vault_call *call, int http_status, yyjson_mut_val *data);
void vault_respond_empty(struct vault_call *call);
/* Responds with status 404 and no message, which clients take as "no value at this path". */
void vault_not_found(struct vault_call *call);
void vault_fail(struct vault_call *call, int http_status, const char *fmt, ...) TT_PRINTF(3, 4);
/* Responds with the error of the last subrequest. Maps the status 401 to 403, and 409 and those
 * above 500 to 503; keeps 403, 429 and 500; and maps all others, including 404, to 400. */
void vault_forward_error(struct vault_call *call);
/* Responds to the client with the outcome of a DELETE subrequest: 204 if it succeeded or the object
 * was missing, otherwise its error. */
void vault_respond_deleted(struct vault_call *call);

/* Returns the Unix time in milliseconds. */
uint64_t vault_now_ms(const struct vault_call *call);
/* Returns a time in RFC 3339 format in the arena, or "" if that is full. */
struct tt_str vault_time(const struct vault_call *call, uint64_t wall_ms);
/* Reads an integer, which Vault also accepts as a string. Returns false for anything else. */
bool vault_integer(yyjson_mut_val *value, int64_t *ret_number);
/* Reads a duration, which is a number of seconds or text such as "1h", in whole seconds. An absent
 * value, null and "" are 0. Returns false if it is invalid, negative or above INT32_MAX. */
bool vault_duration(yyjson_mut_val *value, int64_t *ret_s);
/* Returns the first value of the caller's extra attribute `key`, or "". */
struct tt_str vault_caller_extra(const struct vault_call *call, const char *key);
/* Returns NS if the subject's user name is "system:serviceaccount:NS:NAME", and otherwise "". */
struct tt_str vault_account_namespace(const struct tt_subject *subject);

#endif

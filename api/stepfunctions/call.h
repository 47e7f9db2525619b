/* One Step Functions API call. Its operation issues subrequests for objects and builds the response
 * from their results.
 *   operation → states_send → next → states_send ... → states_respond or states_fail
 *
 * Ownership: a call and everything built for it live in the request's arena.
 * Thread: the worker's.
 * Errors: states_fail sends an error, and states_forward_error forwards an unexpected one. A check
 * that returns false has already sent the error response. */
#ifndef API_STEPFUNCTIONS_CALL_H
#define API_STEPFUNCTIONS_CALL_H

#include "api/serve/dialect.h"
#include "api/serve/worker.h"
#include "lib/json/build.h"
#include "model/kinds/workflow/workflow.h"

struct test_state; /* test_state.h */
struct tt_put_events;

struct states_call {
    struct api_request *rq;                 /* borrowed */
    struct tt_arena *arena;                 /* the arena of rq */
    size_t failure_count;                   /* of the arena when the call began */
    yyjson_mut_doc *doc;                    /* owns all values built for the call */
    yyjson_val *in;                         /* the client's request body, an object */
    struct tt_str ns;                       /* namespace of the call's objects */
    void (*next)(struct states_call *call); /* handles the pending subrequest's response */
    int http_status;                        /* status of that response */
    yyjson_val *out;                        /* body of that response; may be NULL */
    /* State that operations keep between subrequests; its exact use varies by operation. */
    struct tt_str arn;                       /* the resource that the call is about */
    struct tt_str title, name;               /* its name in the ARN, and its object name */
    struct tt_str machine;                   /* object name of the StateMachine */
    int64_t version;                         /* from the ARN or an alias; 0: none */
    struct tt_str alias;                     /* from the ARN; "": none */
    yyjson_val *object;                      /* the object that was found */
    void (*found)(struct states_call *call); /* continuation once `object` is set */
    struct tt_str description;               /* for a new version */
    int64_t generation;                      /* StateMachine generation to publish; 0: any */
    yyjson_val *published;                   /* the published version; NULL: not requested */
    uint64_t revision;                       /* last seen revision of the awaited object */
    uint64_t deadline_ms;                    /* monotonic; when waiting ends */
    unsigned tries;                          /* writes retried after a conflict */
    struct test_state *test_state;           /* set during TestState */
    struct tt_put_events *put;               /* set during PutEvents */
    yyjson_mut_val *routes;                  /* set during CreateStateMachineAlias */
    bool is_retry;                           /* this is the second lookup */
    bool is_sync;                            /* respond when the execution ends */
};
struct states_operation {
    const char *name;                        /* follows "AWSStepFunctions." */
    void (*begin)(struct states_call *call); /* sends the first subrequest, or responds */
};
extern const struct states_operation states_machine_operations[], states_execution_operations[],
    states_version_operations[], states_alias_operations[], states_activity_operations[],
    states_task_operations[], states_tag_operations[], states_test_state_operations[],
    states_map_run_operations[];
/* Each table ends with a NULL name. */
/* Returns the EventBridge operation for `target`, the value of the header X-Amz-Target, or NULL
 * unless it is "AWSEvents.PutEvents" or "AWSEvents.TestEventPattern". */
const struct states_operation *states_find_events_operation(struct tt_str target);

struct states_subrequest {
    enum tt_http_method method;             /* PATCH sends a merge patch */
    const char *plural;                     /* resource name */
    struct tt_str name;                     /* object name; "": the collection */
    const char *suffix;                     /* URL suffix: "/status", "?limit=5"; may be NULL */
    yyjson_mut_val *body;                   /* may be NULL */
    bool is_event_batch;                    /* the body is CloudEvents, for events.tutti.dev */
    bool is_metadata_only;                  /* request only metadata */
    void (*next)(struct states_call *call); /* handles the response */
};
/* Sends an internal API request for a workflow.tutti.dev resource (events.tutti.dev for an event
 * batch) in call->ns, then calls request->next, possibly before returning, with call->http_status
 * and call->out set, also if it failed. If the request is too large, responds with an error
 * instead. */
void states_send(struct states_call *call, const struct states_subrequest *request);
/* Reads this server's local state, which may be slightly stale. A 404 must be confirmed with a
 * linearizable read. */
#define STATES_LOCAL_READ "?resourceVersion=0"

/* Responds to the Step Functions call with status 200 and `result` as JSON. A NULL `result` means
 * that building it ran out of memory, and yields a 500 InternalFailure. */
void states_respond(struct states_call *call, yyjson_mut_val *result);
/* Responds to the Step Functions call with a 400 error. `type` is the error name that the AWS SDKs
 * know, and `fmt` formats the message. */
void states_fail(struct states_call *call, const char *type, const char *fmt, ...) TT_PRINTF(3, 4);
/* Responds with the error of the call's last internal API request, under the matching AWS error
 * name (ValidationException by default). The status is 400, except that 500 and 503 are kept and
 * 504 becomes 503. */
void states_forward_error(struct states_call *call);
/* Responds to a Step Functions delete operation with the outcome of its internal DELETE request. A
 * missing object counts as deleted. */
void states_respond_deleted(struct states_call *call);
/* Responds to a Step Functions list operation with the page that its internal GET request returned,
 * as the array member `name` plus nextToken, or forwards that request's error. `add` appends the
 * entry for an object, if any, and returns false if out of memory. */
void states_respond_list(struct states_call *call, const char *name,
                         bool (*add)(const struct states_call *call, yyjson_val *object,
                                     yyjson_mut_val *list));

/* Returns a string member of the client's request, or "" if it is absent or not a string. */
struct tt_str states_text(const struct states_call *call, const char *member);
/* Sets *ret_size to the request's maxResults, or to 100 if it is absent or 0. Returns false after
 * responding with an error if it is negative or above 1000. */
bool states_page_size(struct states_call *call, size_t *ret_size);
enum { STATES_TOKEN_MAX = 1024, STATES_EXECUTIONS_TOKEN_MAX = 3096 /* characters */ };
/* Appends the request's maxResults (default 100) and nextToken to `query` as
 * "?limit=N[&continue=TOKEN]", for a Kubernetes list. Returns false after responding with an error
 * if maxResults is not 0 to 1000 or the token has characters outside base64url. */
bool states_page(struct states_call *call, struct tt_buf *query);
/* Returns the timestamp at the path `dotted` of `object`, such as "metadata.creationTimestamp", as
 * a JSON number of Unix seconds with milliseconds, or NULL if there is none. */
yyjson_mut_val *states_time(const struct states_call *call, yyjson_val *object, const char *dotted);
yyjson_mut_val *states_time_ms(const struct states_call *call, uint64_t wall_ms);
/* Returns a JSON string that contains `value` serialized, or NULL if out of memory. */
yyjson_mut_val *states_json_text(const struct states_call *call, yyjson_val *value);

/* Parses the request field `member` as an ARN of type `kind` ("stateMachine") into call->arn and
 * call->title (all that follows the type). On failure, responds and returns false: with InvalidArn
 * if it does not start with "arn:" or names another type, or with the error name `missing` if it
 * has no name or lacks TT_ARN_PREFIX (another service, region or account). */
bool states_parse_arn(struct states_call *call, const char *member, const char *kind,
                      const char *missing);
/* Parses the request field `member` as the ARN of a state machine, version or alias into call->arn,
 * title, machine, version and alias. Does not check that it exists. Fails like states_parse_arn. */
bool states_parse_target(struct states_call *call, const char *member, const char *missing);
/* Responds that the resource call->arn does not exist, with the error name `type` and a message
 * such as "State Machine Does Not Exist: 'arn:...'". */
void states_fail_missing(struct states_call *call, const char *type);
/* Checks that `title` is a valid Step Functions name: 1 to 80 characters of UTF-8 without spaces,
 * control characters, brackets, wildcards or the other punctuation that AWS forbids. Returns false
 * after responding with InvalidName. */
bool states_check_name(struct states_call *call, struct tt_str title);
/* Returns the object name of the state machine or activity `title` in the resource `plural`: the
 * result of tt_workflow_object_name, or `title` itself if the local store has only an object with
 * that name in call->ns. Such an object, for example "orders.v2", was created through the object
 * API. Does not check permissions. */
struct tt_str states_object_name(const struct states_call *call, struct tt_str title,
                                 const char *plural);

/* Starts a lookup of the execution whose ARN is in the request's member `member`. Calls `found`,
 * possibly later, with call->object and call->name set. Responds with an error instead if the ARN
 * is invalid, the read fails or there is no such execution (ExecutionDoesNotExist). */
void states_find_execution(struct states_call *call, const char *member,
                           void (*found)(struct states_call *call));
/* Counts the call as a long poll of its account (api_throttle_poll). At the limit, responds with
 * the error `type` and returns false. */
bool states_may_wait(struct states_call *call, const char *type);
/* Waits asynchronously, for up to 5 minutes, for the execution call->name to end, then calls
 * `found` with call->object set. On timeout (ServiceUnavailable) or a failed read, responds with an
 * error instead. Call states_may_wait before the execution is created. */
void states_await_end(struct states_call *call, void (*found)(struct states_call *call));
/* Publishes a version of the state machine call->machine with this description, or reuses the
 * latest version if it has the same generation. Then calls `found`, asynchronously, with the state
 * machine in call->object and the version in call->published. Responds with ConflictException
 * instead if the request's revisionId (if any) or call->generation (unless 0) is no longer
 * current. */
void states_publish(struct states_call *call, struct tt_str description,
                    void (*found)(struct states_call *call));
/* Returns the ARN of the state machine version that this call published, or "" if it published
 * none. */
struct tt_str states_published_arn(const struct states_call *call);
/* Checks that `description` has at most 256 characters. Otherwise responds with a
 * ValidationException that names the request's member `member`, and returns false. */
bool states_check_description(struct states_call *call, struct tt_str description,
                              const char *member);
/* Reports whether the first ownerReference of a version or alias has the uid of the StateMachine
 * call->object. It does not if it is orphaned or belongs to an earlier one with the same name. */
bool states_is_owned(const struct states_call *call, yyjson_val *version);
/* Suspends the call and returns true if call->out, the version or alias just read, belongs to an
 * earlier state machine than call->object. Calls `retry` later, when the object has been removed or
 * 10 s in total have passed. Returns false, without responding, if the read failed, the object
 * belongs to call->object, or the wait has already timed out. Also returns true after
 * states_may_wait has responded. */
bool states_await_removal(struct states_call *call, void (*retry)(struct states_call *call));
/* Sends an internal GET request for the alias call->alias of call->machine or, if that is "", for
 * its version call->version, with the URL suffix `suffix` (may be NULL). `next` handles the
 * response. */
void states_get_target(struct states_call *call, const char *suffix,
                       void (*next)(struct states_call *call));
/* Returns the Step Functions revision ID of a state machine or, for a version, of the revision that
 * it was published from. The initial revision is "". */
const char *states_revision(const struct states_call *call, yyjson_val *machine);
/* Validates a state machine definition (Amazon States Language). The type "EXPRESS" also forbids
 * activities and .sync and .waitForTaskToken tasks; pass "" if the type is unknown. Returns false
 * after responding with InvalidDefinition and the first diagnostic. */
bool states_check_definition(struct states_call *call, struct tt_str definition,
                             struct tt_str type);
/* Implements ValidateStateMachineDefinition: responds with the definition's diagnostics. */
void states_validate(struct states_call *call);
#define STATES_ACTIVITY TT_ARN_PREFIX "activity:"
/* Checks that the request's loggingConfiguration, if any, has a known level and exactly one
 * destination (optional for OFF, the default) with a log group ARN of 1 to 256 bytes. Returns false
 * after responding with an error. */
bool states_check_logging(struct states_call *call);
/* Sets `logging` in a StateMachine spec to the request's loggingConfiguration, if any, which must
 * have passed states_check_logging. Returns the spec, or NULL if out of memory. */
yyjson_mut_val *states_put_logging(const struct states_call *call, yyjson_mut_val *spec);
/* Makes spec, a merge patch, remove the existing log destinations if its logging configuration
 * lists none. Does nothing if spec has no logging configuration. Returns false if out of memory. */
bool states_replace_logging(const struct states_call *call, yyjson_mut_val *spec);
/* Reports whether the logging configuration of the StateMachine `machine` equals the request's
 * loggingConfiguration, which includes both being absent. An absent one differs from the level OFF.
 * Call states_check_logging first. */
bool states_has_logging(const struct states_call *call, yyjson_val *machine);
/* Returns the loggingConfiguration of a StateMachine for a response, with the level OFF if it has
 * none, or NULL if out of memory. */
yyjson_mut_val *states_logging(const struct states_call *call, yyjson_val *machine);
/* Converts the request's `tags`, a list of {key, value}, to a JSON object that maps keys to values.
 * It is empty if there are none. Returns NULL if out of memory. */
yyjson_mut_val *states_tags(struct states_call *call);
/* Sends an internal API request for the Activity named by activityArn and calls `next` with the
 * response. If the ARN is invalid, responds with an error and never calls `next`. `query` is
 * NULL or STATES_LOCAL_READ. */
void states_send_activity(struct states_call *call, enum tt_http_method method, const char *query,
                          void (*next)(struct states_call *call));
/* Implements the Step Functions operation GetExecutionHistory: responds with an execution's
 * events. */
void states_get_history(struct states_call *call);

#endif

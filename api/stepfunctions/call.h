/* One call of the Step Functions API on its way: from its operation to questions about objects, and
 * from their answers to its own.
 *
 *   operation → states_ask → next → states_ask … → states_tell or states_fail
 * Ownership: a call lies in its request's arena, and so does all that is built for it. Thread: the
 * worker's. Errors: states_fail; one that an operation does not expect: states_refuse. */
#ifndef API_STEPFUNCTIONS_CALL_H
#define API_STEPFUNCTIONS_CALL_H

#include "api/serve/dialect.h"
#include "api/serve/worker.h"
#include "lib/json/build.h"
#include "model/kinds/workflow/workflow.h"

struct trial; /* trial.h */

struct states_call {
    struct api_request *rq;                 /* borrowed */
    struct tt_arena *arena;                 /* of rq */
    yyjson_mut_doc *doc;                    /* for all that is built */
    yyjson_val *in;                         /* what the client sent: an object */
    struct tt_str ns;                       /* where its objects are */
    void (*next)(struct states_call *call); /* hears the answer to what was asked last */
    int http_status;                        /* of that answer */
    yyjson_val *out;                        /* its body; NULL: none */
    /* What operations remember between questions; each says what it means. */
    struct tt_str arn;                       /* what it is about */
    struct tt_str title, name;               /* of that: in the ARN, and of the object */
    struct tt_str machine;                   /* the name of the StateMachine that it is about */
    int64_t version;                         /* of that, as the ARN or an alias says; 0: none */
    struct tt_str alias;                     /* likewise; "": none */
    yyjson_val *object;                      /* that was found */
    void (*found)(struct states_call *call); /* goes on with it */
    struct tt_str description;               /* of a version that is made */
    int64_t generation;                      /* of the StateMachine, to publish; 0: any */
    yyjson_val *published;                   /* a version; NULL: none was asked for */
    uint64_t revision;                       /* of what is waited for: seen already */
    uint64_t deadline_ms;                    /* monotonic; of waiting */
    unsigned tries;                          /* writes that somebody else was faster with */
    struct trial *trial;                     /* a state that is tried out */
    bool is_second;                          /* it is asked for the second time */
    bool is_sync;                            /* the answer waits for the end */
};
struct states_operation {
    const char *name;                        /* behind "AWSStepFunctions." */
    void (*begin)(struct states_call *call); /* asks its first question, or answers */
};
extern const struct states_operation states_machine_operations[], states_execution_operations[],
    states_version_operations[], states_alias_operations[], states_activity_operations[],
    states_task_operations[], states_tag_operations[], states_trial_operations[];
/* Each ends with a name NULL. */

struct states_question {
    enum tt_http_method method; /* PATCH: the body is a merge patch */
    const char *plural;         /* of the kind */
    struct tt_str name;         /* of the object; "": the collection */
    const char *part;           /* behind the name: "/status", "?limit=5"; NULL: nothing */
    yyjson_mut_val *body;       /* NULL: none */
    bool is_brief;              /* no more than metadata is wanted */
    void (*next)(struct states_call *call); /* hears the answer */
};
void states_ask(struct states_call *call, const struct states_question *question);
/* A look at what this server has, which may be a moment old: "not there" must be asked again. */
#define STATES_NEAR "?resourceVersion=0"

void states_tell(struct states_call *call, yyjson_mut_val *result); /* NULL: no memory */
/* type: of the error, as SDKs know it. */
void states_fail(struct states_call *call, const char *type, const char *fmt, ...) TT_PRINTF(3, 4);
void states_refuse(struct states_call *call); /* what the last answer says */
/* After a DELETE: what was not there is deleted. */
void states_tell_deleted(struct states_call *call);
/* After a GET of a collection: its page as the member `name`. add: appends what it tells of an
 * object, if anything; false: no memory. */
void states_tell_list(struct states_call *call, const char *name,
                      bool (*add)(const struct states_call *call, yyjson_val *object,
                                  yyjson_mut_val *list));

/* What the client sent. Texts: "" when absent. */
struct tt_str states_text(const struct states_call *call, const char *member);
/* maxResults of lists; false: told already. */
bool states_page_size(struct states_call *call, size_t *ret_size);
/* The same with nextToken as a query. */
enum { STATES_TOKEN_MAX = 1024, STATES_EXECUTIONS_TOKEN_MAX = 3096 /* characters */ };
bool states_page(struct states_call *call, size_t token_max, struct tt_buf *query);
/* Times are numbers of seconds: of "metadata.creationTimestamp" and the like; NULL: there is none.
 */
yyjson_mut_val *states_time(const struct states_call *call, yyjson_val *object, const char *dotted);
yyjson_mut_val *states_time_ms(const struct states_call *call, uint64_t wall_ms);
yyjson_mut_val *states_json_text(const struct states_call *call, yyjson_val *value);

/* names.c: the title in an ARN of this kind ("stateMachine"), which call->arn becomes; false: told
 * already, as `missing` ("StateMachineDoesNotExist"). */
bool states_title(struct states_call *call, const char *member, const char *kind,
                  const char *missing);
/* The same of a state machine, a version or an alias of one: title and machine, version, alias. */
bool states_choice(struct states_call *call, const char *member, const char *missing);
/* "State Machine Does Not Exist: 'arn:…'" */
void states_missing(struct states_call *call, const char *type);
/* A name that clients may give; false: told already. */
bool states_check_name(struct states_call *call, struct tt_str title);
/* The name of the object: the title itself where it can be one and salt is "". */
struct tt_str states_object_name(const struct states_call *call, struct tt_str title,
                                 struct tt_str salt);

/* execution.c: finds the execution of this ARN; `found` goes on with call->object and call->name.
 */
void states_find_execution(struct states_call *call, const char *member,
                           void (*found)(struct states_call *call));
/* Waits for the end of the execution call->name, for 5 minutes; `found` goes on with call->object.
 */
void states_await_end(struct states_call *call, void (*found)(struct states_call *call));
/* version.c: publishes the state machine call->machine, if it is still at call->generation; `found`
 * goes on with call->object, that machine, and call->published. description: of the version. */
void states_publish(struct states_call *call, struct tt_str description,
                    void (*found)(struct states_call *call));
struct tt_str states_published_arn(const struct states_call *call); /* "": there is none */
/* At most 256 characters; false: told already. */
bool states_check_description(struct states_call *call, struct tt_str description,
                              const char *member);
/* Whether it belongs to call->object, not to a state machine of the same name before that. */
bool states_is_of_machine(const struct states_call *call, yyjson_val *version);
/* What was just heard does not, and is about to go: `again` goes on then. False: it does. */
bool states_await_removal(struct states_call *call, void (*again)(struct states_call *call));
/* The version or alias that was named with call->machine. */
void states_ask_chosen(struct states_call *call, const char *part,
                       void (*next)(struct states_call *call));
/* machine.c: which revision a state machine is, or a version was made of; "": the first. */
const char *states_revision(const struct states_call *call, yyjson_val *machine);
/* definition.c: type: "EXPRESS" allows less; "" when it is not known. False: told already. */
bool states_check_definition(struct states_call *call, struct tt_str definition,
                             struct tt_str type);
void states_validate(struct states_call *call);
#define STATES_ACTIVITY TT_ARN_PREFIX "activity:"
/* logging.c: the client's loggingConfiguration is a good one; false: told already. */
bool states_check_logging(struct states_call *call);
/* Adds it to the spec of a StateMachine if there is one, and gives the spec; NULL: no memory. */
yyjson_mut_val *states_put_logging(const struct states_call *call, yyjson_mut_val *spec);
/* The same spec as a merge patch: what is not given is not to stay; false: no memory. */
bool states_replace_logging(const struct states_call *call, yyjson_mut_val *spec);
bool states_has_logging(const struct states_call *call, yyjson_val *machine); /* the same */
/* What a StateMachine says of it, for the client. */
yyjson_mut_val *states_logging(const struct states_call *call, yyjson_val *machine);
/* tags.c: what the client sent as tags, as an object; NULL: no memory. */
yyjson_mut_val *states_tags(struct states_call *call);
/* activity.c: asks for the one of the client's activityArn. */
void states_ask_activity(struct states_call *call, enum tt_http_method method,
                         void (*next)(struct states_call *call));
/* history.c */
void states_tell_history(struct states_call *call);

#endif

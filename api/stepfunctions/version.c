/* Version operations. A StateMachineVersion is a snapshot of its StateMachine.
 * Publishing reads the StateMachine and its newest version. If both have the same generation, that
 * version is returned; otherwise the next one is created. If a concurrent request created it first,
 * publishing is retried. If the name is held by a version of an earlier StateMachine with the same
 * name, publishing waits for its removal and then retries. */
#include "api/stepfunctions/call.h"

#include <stdlib.h>

enum {
    TRIES_MAX = 10,
    REMOVAL_WAIT_MS = 10 * 1000, /* garbage collection normally takes under a second */
    DESCRIPTION_MAX = 256,       /* characters */
};
#define MISSING "StateMachineDoesNotExist"

/* ---- publishing ---- */

static void get_machine(struct states_call *call);

static struct tt_str uid_of(yyjson_val *object)
{
    return tt_json_get_str(object, "metadata.uid");
}

bool states_is_owned(const struct states_call *call, yyjson_val *version)
{
    yyjson_val *owner = yyjson_arr_get_first(tt_json_get(version, "metadata.ownerReferences"));
    return tt_str_eq(tt_json_get_str(owner, "uid"), uid_of(call->object));
}

static bool is_published(const struct states_call *call, yyjson_val *version)
{
    return states_is_owned(call, version) &&
           tt_json_get_i64(version, "spec.generation", 0) ==
               tt_json_get_i64(call->object, "metadata.generation", 1);
}

static void finish(struct states_call *call)
{
    call->published = call->out;
    call->found(call);
}

static int on_store_change(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct states_call *call = rq->dialect_op;
    uint64_t now_ms = api_now_ms(rq->worker);
    (void)err;
    if (tt_version_get(version, rq->key) != NULL && now_ms < call->deadline_ms) {
        api_wait(rq, tt_version_revision(version), call->deadline_ms - now_ms, on_store_change);
    } else {
        call->next(call);
    }
    return TT_OK;
}

bool states_await_removal(struct states_call *call, void (*retry)(struct states_call *call))
{
    uint64_t revision = 0, now_ms = api_now_ms(call->rq->worker);
    call->deadline_ms = call->deadline_ms > 0 ? call->deadline_ms : now_ms + REMOVAL_WAIT_MS;
    /* It was orphaned on purpose. */
    if (call->http_status != 200 || states_is_owned(call, call->out) ||
        now_ms >= call->deadline_ms) {
        return false;
    }
    if (!states_may_wait(call, "ThrottlingException")) {
        return true;
    }
    (void)tt_str_to_u64(tt_json_get_str(call->out, "metadata.resourceVersion"), &revision);
    call->next = retry;
    api_wait(call->rq, revision, call->deadline_ms - now_ms, on_store_change);
    return true;
}

/* Handles the existing object that has the next version's name. */
static void on_existing(struct states_call *call)
{
    if (++call->tries >= TRIES_MAX) {
        states_fail(call, "ConflictException",
                    "the name of the next version of '%.*s' is already in use",
                    TT_STR_ARG(call->arn));
    } else if (!states_await_removal(call, get_machine)) {
        get_machine(call);
    }
}

static void on_create(struct states_call *call)
{
    if (call->http_status == 201) {
        finish(call);
    } else if (call->http_status == 409) {
        const struct states_subrequest request = {
            .plural = "statemachineversions", .name = call->name, .next = on_existing};
        states_send(call, &request);
    } else if (call->http_status == 413) {
        states_fail(call, "ServiceQuotaExceededException", "%.*s",
                    TT_STR_ARG(tt_json_get_str(call->out, "message")));
    } else {
        states_forward_error(call);
    }
}

static void create_version(struct states_call *call)
{
    int64_t latest = tt_json_get_i64(call->object, "status.latestVersion", 0);
    call->name = tt_workflow_version_name(call->arena, call->machine, latest + 1);
    yyjson_mut_val *spec = TT_JSON_BUILD(
        call->doc, "{stateMachine: %, description: %?, generation: %}", TT_IN(call->machine),
        TT_IN(call->description), TT_IN(tt_json_get_i64(call->object, "metadata.generation", 1)));
    const struct states_subrequest request = {
        .method = TT_HTTP_POST,
        .plural = "statemachineversions",
        .body = TT_JSON_BUILD(call->doc, "{metadata: {name: %}, spec: %}", TT_IN(call->name),
                              TT_IN(spec)),
        .next = on_create};
    states_send(call, &request);
}

static void on_latest(struct states_call *call)
{
    if (call->http_status == 200 && is_published(call, call->out)) {
        finish(call);
    } else if (call->http_status == 200 || call->http_status == 404) {
        create_version(call);
    } else {
        states_forward_error(call);
    }
}

static const char *revision_shown(const struct states_call *call, yyjson_val *machine)
{
    const char *revision = states_revision(call, machine);
    return revision[0] != '\0' ? revision : "INITIAL";
}

static void on_machine(struct states_call *call)
{
    struct tt_str expected = states_text(call, "revisionId");
    if (call->http_status == 404) {
        states_fail_missing(call, MISSING);
        return;
    }
    if (call->http_status != 200) {
        states_forward_error(call);
        return;
    }
    int64_t latest = tt_json_get_i64(call->out, "status.latestVersion", 0);
    int64_t generation = tt_json_get_i64(call->out, "metadata.generation", 1);
    const char *revision = revision_shown(call, call->out);
    call->object = call->out;
    if (expected.len > 0 && !tt_str_eq_c(expected, revision)) {
        states_fail(call, "ConflictException",
                    "Failed to publish the State Machine version for revision %.*s. The current "
                    "State Machine revision is %s.",
                    TT_STR_ARG(expected), revision);
    } else if (call->generation > 0 && call->generation != generation) {
        states_fail(call, "ConflictException",
                    "Failed to publish the State Machine version: the State Machine was modified "
                    "concurrently. The current State Machine revision is %s.",
                    revision);
    } else if (latest > 0) {
        const struct states_subrequest request = {
            .plural = "statemachineversions",
            .name = tt_workflow_version_name(call->arena, call->machine, latest),
            .next = on_latest};
        states_send(call, &request);
    } else {
        create_version(call);
    }
}

static void get_machine(struct states_call *call)
{
    const struct states_subrequest request = {
        .plural = "statemachines", .name = call->machine, .next = on_machine};
    states_send(call, &request);
}

bool states_check_description(struct states_call *call, struct tt_str description,
                              const char *member)
{
    size_t count = tt_utf8_count(description);
    if (count > DESCRIPTION_MAX) {
        states_fail(call, "ValidationException",
                    "1 validation error detected: Value at '%s' failed to satisfy constraint: "
                    "Member must have length less than or equal to %d",
                    member, DESCRIPTION_MAX);
    }
    return count <= DESCRIPTION_MAX;
}

void states_publish(struct states_call *call, struct tt_str description,
                    void (*found)(struct states_call *call))
{
    call->description = description;
    call->found = found;
    get_machine(call);
}

struct tt_str states_published_arn(const struct states_call *call)
{
    return tt_workflow_version_arn(call->arena, call->title,
                                   tt_json_get_i64(call->published, "spec.version", 0));
}

static void publish_done(struct states_call *call)
{
    states_respond(call, TT_JSON_BUILD(call->doc, "{stateMachineVersionArn: %, creationDate: %}",
                                       TT_IN(states_published_arn(call)),
                                       TT_IN(states_time(call, call->published,
                                                         "metadata.creationTimestamp"))));
}

static void publish(struct states_call *call)
{
    struct tt_str description = states_text(call, "description");
    if (!states_parse_target(call, "stateMachineArn", MISSING)) {
        return;
    }
    if (call->version > 0 || call->alias.len > 0) { /* a version or alias cannot be published */
        states_fail_missing(call, MISSING);
    } else if (states_check_description(call, description, "description")) {
        states_publish(call, description, publish_done);
    }
}

/* ---- delete ---- */

static void delete (struct states_call *call)
{
    if (!states_parse_target(call, "stateMachineVersionArn", "ResourceNotFound")) {
        return;
    }
    if (call->version == 0) {
        states_fail(call, "ValidationException", "'%.*s' is not a state machine version",
                    TT_STR_ARG(call->arn));
        return;
    }
    const struct states_subrequest request = {
        .method = TT_HTTP_DELETE,
        .plural = "statemachineversions",
        .name = tt_workflow_version_name(call->arena, call->machine, call->version),
        .next = states_respond_deleted};
    states_send(call, &request);
}

/* ---- list ---- */

/* One version in a list. */
struct version_entry {
    uint64_t number;     /* version number */
    yyjson_val *version; /* metadata only */
};

static int by_number(const void *a, const void *b)
{
    uint64_t left = ((const struct version_entry *)a)->number,
             right = ((const struct version_entry *)b)->number;
    return left < right ? 1 : left > right ? -1 : 0; /* newest first */
}

/* Returns the state machine's own versions, newest first, or NULL if out of memory. */
static struct version_entry *sort(const struct states_call *call, size_t *ret_count)
{
    yyjson_val *items = yyjson_obj_get(call->out, "items"), *version;
    struct version_entry *all =
        tt_arena_alloc(call->arena, (yyjson_arr_size(items) + 1) * sizeof *all);
    size_t i, size, count = 0;
    yyjson_arr_foreach(items, i, size, version)
    {
        struct tt_str name = tt_json_get_str(version, "metadata.name");
        struct tt_str digits = tt_str_skip(name, call->machine.len + 1);
        if (all != NULL && states_is_owned(call, version) &&
            tt_str_to_u64(digits, &all[count].number)) {
            all[count++].version = version;
        }
    }
    if (all != NULL) {
        qsort(all, count, sizeof *all, by_number);
    }
    *ret_count = count;
    return all;
}

static yyjson_mut_val *list_item(const struct states_call *call, const struct version_entry *entry)
{
    struct tt_str arn = tt_workflow_version_arn(call->arena, call->title, (int64_t)entry->number);
    return TT_JSON_BUILD(call->doc, "{stateMachineVersionArn: %, creationDate: %}", TT_IN(arn),
                         TT_IN(states_time(call, entry->version, "metadata.creationTimestamp")));
}

/* Responds with up to max versions, starting at number from, or at the next older version if that
 * was deleted. */
static void respond_page(struct states_call *call, uint64_t from, size_t max)
{
    size_t count = 0, at = 0;
    char next[TT_U64_DIGITS_MAX];
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    const struct version_entry *all = sort(call, &count);
    bool ok = all != NULL && list != NULL;
    while (at < count && all[at].number > from) {
        at++;
    }
    size_t end = count - at > max ? at + max : count;
    for (; ok && at < end; at++) {
        ok = yyjson_mut_arr_append(list, list_item(call, &all[at]));
    }
    size_t size = end < count ? tt_u64_digits(all[end].number, next) : 0;
    yyjson_mut_val *result = TT_JSON_BUILD(call->doc, "{stateMachineVersions: %, nextToken: %?}",
                                           TT_IN(list), TT_IN(tt_str(next, size)));
    states_respond(call, ok ? result : NULL);
}

static void on_list(struct states_call *call)
{
    size_t max = 0;
    uint64_t from = UINT64_MAX;
    struct tt_str token = states_text(call, "nextToken");
    if (call->http_status != 200) {
        states_forward_error(call);
    } else if (token.len > 0 && !tt_str_to_u64(token, &from)) {
        states_fail(call, "InvalidToken", "Invalid Token: '%.*s'", TT_STR_ARG(token));
    } else if (states_page_size(call, &max)) {
        respond_page(call, from, max);
    }
}

/* Lists the versions. A missing state machine has none. */
static void list_found(struct states_call *call)
{
    if (call->http_status != 200 && call->http_status != 404) {
        states_forward_error(call);
        return;
    }
    call->object = call->http_status == 200 ? call->out : NULL;
    const struct states_subrequest request = {
        .plural = "statemachineversions",
        .suffix = tt_arena_printf(call->arena, "?fieldSelector=spec.stateMachine%%3D%.*s",
                                  TT_STR_ARG(call->machine)),
        .is_metadata_only = true,
        .next = on_list};
    states_send(call, &request);
}

static void list(struct states_call *call)
{
    if (states_parse_target(call, "stateMachineArn", MISSING)) {
        const struct states_subrequest request = {
            .plural = "statemachines", .name = call->machine, .next = list_found};
        states_send(call, &request);
    }
}

const struct states_operation states_version_operations[] = {
    {"PublishStateMachineVersion", publish},
    {"DeleteStateMachineVersion", delete},
    {"ListStateMachineVersions", list},
    {NULL, NULL},
};

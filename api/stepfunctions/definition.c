/* Validates definitions from clients against the States Language and the restrictions of the state
 * machine type.
 * An activity, a callback or a job may take any time, but a client waits only five minutes for an
 * EXPRESS execution. Step Functions rejects that combination, so this API does too. */
#include "api/stepfunctions/call.h"
#include "lib/asl/asl.h"

enum { LOCATION_SIZE_MAX = 16 << 10 };

/* ---- Express restrictions ---- */

/* Returns why an Express state machine cannot use `resource`, in AWS's words, or NULL if it can. */
static const char *restriction_of(struct tt_str resource)
{
    if (tt_str_starts(resource, TT_STR(STATES_ACTIVITY))) {
        return "Express state machine does not support Activity ARN";
    }
    if (!tt_str_starts(resource, TT_STR("arn:aws:states:::"))) {
        return NULL;
    }
    if (tt_str_ends(resource, TT_STR(".waitForTaskToken"))) {
        return "Express state machine does not support '.waitForTaskToken' service integration ";
    }
    return tt_str_find_str(resource, TT_STR(".sync")) >= 0
               ? "Express state machine does not support '.sync' service integration"
               : NULL;
}

static const char *find_restricted(yyjson_val *machine, struct tt_buf *location);

/* Searches a nested state machine. Leaves location unchanged if it has no restricted task. */
static const char *find_nested(yyjson_val *machine, struct tt_buf *location, const char *member,
                               size_t index)
{
    size_t size = location->len;
    tt_buf_printf(location, "/%s", member);
    if (index != SIZE_MAX) {
        tt_buf_printf(location, "/%zu", index);
    }
    const char *found = find_restricted(machine, location);
    location->len = found != NULL ? location->len : size;
    return found;
}

static const char *find_in_state(yyjson_val *state, struct tt_buf *location)
{
    size_t i, count;
    yyjson_val *branch;
    const char *found = restriction_of(tt_json_get_str(state, "Resource"));
    if (found != NULL) {
        tt_buf_c(location, "/Resource");
    }
    yyjson_arr_foreach(yyjson_obj_get(state, "Branches"), i, count, branch)
    {
        found = found != NULL ? found : find_nested(branch, location, "Branches", i);
    }
    const char *inner = yyjson_obj_get(state, "Iterator") != NULL ? "Iterator" : "ItemProcessor";
    return found != NULL ? found
                         : find_nested(yyjson_obj_get(state, inner), location, inner, SIZE_MAX);
}

/* Returns the restriction of the first task that has one, and appends its path to location.
 * Recursion is bounded by the depth limit of documents. */
static const char *find_restricted(yyjson_val *machine, struct tt_buf *location)
{
    size_t i, count, size = location->len;
    yyjson_val *key, *state;
    yyjson_obj_foreach(yyjson_obj_get(machine, "States"), i, count, key, state)
    {
        tt_buf_printf(location, "/States/%.*s", TT_STR_ARG(tt_json_str_of(key)));
        const char *found = find_in_state(state, location);
        if (found != NULL) {
            return found;
        }
        location->len = size;
    }
    return NULL;
}

/* ---- definitions ---- */

static void check_express(const struct states_call *call, struct tt_str definition,
                          struct tt_asl_diagnostics *diagnostics)
{
    TT_AUTO_BUF struct tt_buf location;
    yyjson_doc *doc = NULL;
    tt_buf_init(&location, LOCATION_SIZE_MAX);
    const char *restriction = tt_json_read(call->arena, definition, &doc, NULL) == TT_OK
                                  ? find_restricted(yyjson_doc_get_root(doc), &location)
                                  : NULL;
    if (restriction != NULL) {
        char *copy = tt_arena_strndup(call->arena, location.ptr, location.len);
        diagnostics->items = tt_arena_alloc(call->arena, sizeof *diagnostics->items);
        diagnostics->count = diagnostics->items != NULL;
        diagnostics->dropped = diagnostics->items == NULL;
        if (diagnostics->items != NULL) {
            diagnostics->items[0] = (struct tt_asl_diagnostic){
                .path = tt_str_c(copy != NULL ? copy : "/"), .message = tt_str_c(restriction)};
        }
    }
}

/* Returns the diagnostics for a definition, or NULL if out of memory. */
static struct tt_asl_diagnostics *check(const struct states_call *call, struct tt_str definition,
                                        struct tt_str type)
{
    struct tt_asl_diagnostics *diagnostics = tt_arena_alloc(call->arena, sizeof *diagnostics);
    if (diagnostics != NULL) {
        TT_AUTO(tt_asl_machine) machine = NULL;
        *diagnostics = (struct tt_asl_diagnostics){.arena = call->arena};
        int r = tt_asl_machine_new(definition, diagnostics, &machine, NULL);
        if (r == TT_OK && tt_str_eq_c(type, "EXPRESS")) {
            check_express(call, definition, diagnostics);
        }
        return r == TT_OK || diagnostics->count > 0 ? diagnostics : NULL;
    }
    return NULL;
}

bool states_check_definition(struct states_call *call, struct tt_str definition, struct tt_str type)
{
    const struct tt_asl_diagnostics *diagnostics = check(call, definition, type);
    bool is_valid = diagnostics != NULL && diagnostics->count + diagnostics->dropped == 0;
    if (!is_valid) {
        const struct tt_asl_diagnostic none = {.message = TT_STR("too large"), .path = TT_STR("/")};
        const struct tt_asl_diagnostic *diagnostic =
            diagnostics != NULL && diagnostics->count > 0 ? &diagnostics->items[0] : &none;
        states_fail(call, "InvalidDefinition",
                    "Invalid State Machine Definition: 'SCHEMA_VALIDATION_FAILED: %.*s at %.*s'",
                    TT_STR_ARG(diagnostic->message), TT_STR_ARG(diagnostic->path));
    }
    return is_valid;
}

void states_validate(struct states_call *call)
{
    const struct tt_asl_diagnostics *diagnostics =
        check(call, states_text(call, "definition"), states_text(call, "type"));
    yyjson_doc *doc = NULL;
    struct tt_str text = tt_str_trim(states_text(call, "definition"));
    bool is_json = text.len == 0 || tt_json_read(call->arena, text, &doc, NULL) == TT_OK;
    const char *code = is_json ? "SCHEMA_VALIDATION_FAILED" : "INVALID_JSON_DESCRIPTION";
    int64_t requested = tt_json_get_i64(call->in, "maxResults", 0);
    size_t max = requested > 0 && requested < TT_ASL_DIAGNOSTICS_MAX ? (size_t)requested
                                                                     : TT_ASL_DIAGNOSTICS_MAX;
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    for (size_t i = 0; diagnostics != NULL && i < diagnostics->count && i < max; i++) {
        const struct tt_asl_diagnostic *diagnostic = &diagnostics->items[i];
        yyjson_mut_val *item = TT_JSON_BUILD(
            call->doc, "{severity: %, code: %, message: %, location: %}", TT_IN("ERROR"),
            TT_IN(code), TT_IN(diagnostic->message), TT_IN(diagnostic->path));
        if (!yyjson_mut_arr_append(list, item)) {
            states_respond(call, NULL);
            return;
        }
    }
    bool is_valid = diagnostics != NULL && diagnostics->count == 0;
    bool is_truncated =
        diagnostics != NULL && (diagnostics->count > max || diagnostics->dropped > 0);
    states_respond(call, TT_JSON_BUILD(call->doc, "{result: %, diagnostics: %, truncated: %}",
                                       TT_IN(is_valid ? "OK" : "FAIL"), TT_IN(list),
                                       TT_IN(is_truncated)));
}

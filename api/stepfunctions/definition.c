/* Validates definitions from clients against the States Language and the restrictions of the state
 * machine type.
 * An activity worker may poll at any time, but a client waits only five minutes for an EXPRESS
 * execution. Step Functions rejects that combination, so this API does too. */
#include "api/stepfunctions/call.h"
#include "lib/asl/asl.h"

enum { PLACE_SIZE_MAX = 16 << 10 };

/* ---- activities ---- */

static bool find_activity(yyjson_val *machine, struct tt_buf *place);

/* Searches a nested state machine for an activity. Leaves location unchanged if there is none. */
static bool find_below(yyjson_val *machine, struct tt_buf *place, const char *member, size_t index)
{
    size_t size = place->len;
    tt_buf_printf(place, "/%s", member);
    if (index != SIZE_MAX) {
        tt_buf_printf(place, "/%zu", index);
    }
    bool is_found = find_activity(machine, place);
    place->len = is_found ? place->len : size;
    return is_found;
}

static bool find_in_state(yyjson_val *state, struct tt_buf *place)
{
    size_t i, count;
    yyjson_val *branch;
    if (tt_str_starts(tt_json_get_str(state, "Resource"), TT_STR(STATES_ACTIVITY))) {
        tt_buf_c(place, "/Resource");
        return true;
    }
    yyjson_arr_foreach(yyjson_obj_get(state, "Branches"), i, count, branch)
    {
        if (find_below(branch, place, "Branches", i)) {
            return true;
        }
    }
    return find_below(yyjson_obj_get(state, "ItemProcessor"), place, "ItemProcessor", SIZE_MAX) ||
           find_below(yyjson_obj_get(state, "Iterator"), place, "Iterator", SIZE_MAX);
}

/* Finds the first activity and appends its path to location. Recursion is bounded by the depth
 * limit of documents. */
static bool find_activity(yyjson_val *machine, struct tt_buf *place)
{
    size_t i, count, size = place->len;
    yyjson_val *key, *state;
    yyjson_obj_foreach(yyjson_obj_get(machine, "States"), i, count, key, state)
    {
        tt_buf_printf(place, "/States/%.*s", TT_STR_ARG(tt_json_str_of(key)));
        if (find_in_state(state, place)) {
            return true;
        }
        place->len = size;
    }
    return false;
}

/* ---- definitions ---- */

static void check_express(const struct states_call *call, struct tt_str definition,
                          struct tt_asl_faults *faults)
{
    TT_AUTO_BUF struct tt_buf place;
    yyjson_doc *doc = NULL;
    tt_buf_init(&place, PLACE_SIZE_MAX);
    if (tt_json_read(call->arena, definition, &doc, NULL) == TT_OK &&
        find_activity(yyjson_doc_get_root(doc), &place)) {
        char *copy = tt_arena_strndup(call->arena, place.ptr, place.len);
        faults->items = tt_arena_alloc(call->arena, sizeof *faults->items);
        faults->count = faults->items != NULL;
        faults->dropped = faults->items == NULL;
        if (faults->items != NULL) {
            faults->items[0] = (struct tt_asl_fault){
                .place = tt_str_c(copy != NULL ? copy : "/"),
                .message = TT_STR("Express state machine does not support Activity ARN")};
        }
    }
}

/* Returns the diagnostics for a definition, or NULL if out of memory. */
static struct tt_asl_faults *check(const struct states_call *call, struct tt_str definition,
                                   struct tt_str type)
{
    struct tt_asl_faults *faults = tt_arena_alloc(call->arena, sizeof *faults);
    if (faults != NULL) {
        TT_AUTO(tt_asl_machine) machine = NULL;
        *faults = (struct tt_asl_faults){.arena = call->arena};
        int r = tt_asl_machine_new(definition, faults, &machine, NULL);
        if (r == TT_OK && tt_str_eq_c(type, "EXPRESS")) {
            check_express(call, definition, faults);
        }
        return r == TT_OK || faults->count > 0 ? faults : NULL;
    }
    return NULL;
}

bool states_check_definition(struct states_call *call, struct tt_str definition, struct tt_str type)
{
    const struct tt_asl_faults *faults = check(call, definition, type);
    bool is_good = faults != NULL && faults->count + faults->dropped == 0;
    if (!is_good) {
        const struct tt_asl_fault none = {.message = TT_STR("too large"), .place = TT_STR("/")};
        const struct tt_asl_fault *fault =
            faults != NULL && faults->count > 0 ? &faults->items[0] : &none;
        states_fail(call, "InvalidDefinition",
                    "Invalid State Machine Definition: 'SCHEMA_VALIDATION_FAILED: %.*s at %.*s'",
                    TT_STR_ARG(fault->message), TT_STR_ARG(fault->place));
    }
    return is_good;
}

void states_validate(struct states_call *call)
{
    const struct tt_asl_faults *faults =
        check(call, states_text(call, "definition"), states_text(call, "type"));
    yyjson_doc *doc = NULL;
    struct tt_str text = tt_str_trim(states_text(call, "definition"));
    bool is_json = text.len == 0 || tt_json_read(call->arena, text, &doc, NULL) == TT_OK;
    const char *code = is_json ? "SCHEMA_VALIDATION_FAILED" : "INVALID_JSON_DESCRIPTION";
    int64_t wanted = tt_json_get_i64(call->in, "maxResults", 0);
    size_t max = wanted > 0 && wanted < TT_ASL_FAULTS_MAX ? (size_t)wanted : TT_ASL_FAULTS_MAX;
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    for (size_t i = 0; faults != NULL && i < faults->count && i < max; i++) {
        const struct tt_asl_fault *fault = &faults->items[i];
        yyjson_mut_val *one =
            TT_JSON_BUILD(call->doc, "{severity: %, code: %, message: %, location: %}",
                          TT_IN("ERROR"), TT_IN(code), TT_IN(fault->message), TT_IN(fault->place));
        if (!yyjson_mut_arr_append(list, one)) {
            states_tell(call, NULL);
            return;
        }
    }
    bool is_good = faults != NULL && faults->count == 0;
    bool is_cut = faults != NULL && (faults->count > max || faults->dropped > 0);
    states_tell(call, TT_JSON_BUILD(call->doc, "{result: %, diagnostics: %, truncated: %}",
                                    TT_IN(is_good ? "OK" : "FAIL"), TT_IN(list), TT_IN(is_cut)));
}

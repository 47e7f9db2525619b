#include "tests/unit/lib/asl/events.h"

#include "lib/json/path.h"

void events_add(struct events *events, const struct tt_asl_event *items, size_t count)
{
    TT_ASSERT(events->count + count <= EVENTS_MAX);
    if (events->items == NULL) {
        events->items = tt_arena_alloc(events->arena, EVENTS_MAX * sizeof *items);
        TT_ASSERT(events->items != NULL);
    }
    if (count > 0) {
        memcpy(events->items + events->count, items, count * sizeof *items);
        events->count += count;
    }
}

/* ---- values ---- */

/* Parses a string that contains JSON, as recordings do. Returns other values unchanged. */
static yyjson_mut_val *unfold(struct tt_arena *arena, yyjson_mut_val *val)
{
    struct tt_str text = tt_json_mut_str_of(val);
    yyjson_mut_doc *doc = NULL;
    bool may_be = text.len > 0 && (text.ptr[0] == '{' || text.ptr[0] == '[');
    if (may_be &&
        tt_json_parse(arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) == TT_OK) {
        return yyjson_mut_doc_get_root(doc);
    }
    return val;
}

/* Reports whether `val` contains a placeholder such as "<uuid:1>" or is a known placeholder
 * word. */
static bool is_placeholder(yyjson_mut_val *val)
{
    static const char *const words[] = {
        "activity_arn",          "map_run_arn",  "date",         "\"date\"",   "timestamp",
        "RandomNumberGenerated", "a_task_token", "snf_role_arn", "start-time", "entered-time"};
    struct tt_str text = tt_json_mut_str_of(val);
    ptrdiff_t open = tt_str_find(text, '<');
    bool matches = open >= 0 && tt_str_find(tt_str_skip(text, (size_t)open), '>') > 0;
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        matches = matches || tt_str_eq_c(text, words[i]);
    }
    return matches;
}

bool events_same_value(struct tt_arena *arena, yyjson_mut_val *recorded, yyjson_mut_val *found)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    int order;
    if (is_placeholder(recorded)) {
        return found != NULL;
    }
    yyjson_mut_val *a = unfold(arena, recorded), *b = unfold(arena, found);
    if (tt_json_is_number(a) && tt_json_is_number(b)) {
        return tt_json_compare(a, b, &order) && order == 0;
    }
    if (!unsafe_yyjson_is_ctn(a) || yyjson_mut_get_type(a) != yyjson_mut_get_type(b) ||
        yyjson_mut_get_len(a) != yyjson_mut_get_len(b)) {
        return tt_json_equal(a, b);
    }
    yyjson_mut_arr_foreach(a, i, count, item)
    {
        if (!events_same_value(arena, item, yyjson_mut_arr_get(b, i))) {
            return false;
        }
    }
    yyjson_mut_obj_foreach(a, i, count, key, item)
    {
        yyjson_mut_val *other = tt_json_member(b, tt_json_mut_str_of(key));
        if (other == NULL || !events_same_value(arena, item, other)) {
            return false;
        }
    }
    return true;
}

/* ---- events ---- */

static struct tt_str text_of(struct tt_arena *arena, yyjson_mut_val *val)
{
    struct tt_buf buf;
    tt_buf_init(&buf, 8 << 20);
    tt_json_mut_write(&buf, val);
    char *copy = tt_arena_strndup(arena, buf.ptr, buf.len);
    struct tt_str text = tt_str(copy, buf.len);
    tt_buf_fini(&buf);
    return text;
}

/* Returns the *EventDetails member of a recorded event, or NULL if it has none. */
static yyjson_mut_val *details_of(yyjson_mut_val *recorded, struct tt_str *ret_name)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(recorded, i, count, key, item)
    {
        *ret_name = tt_json_mut_str_of(key);
        if (tt_str_ends(*ret_name, TT_STR("EventDetails"))) {
            return item;
        }
    }
    *ret_name = TT_STR_NONE;
    return NULL;
}

/* Reports whether a member describes the environment or the encoding instead of the execution. */
static bool is_environment_member(struct tt_str name)
{
    static const char *const names[] = {"roleArn", "region", "workerName", "mapRunArn"};
    bool matches = tt_str_ends(name, TT_STR("Details"));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        matches = matches || tt_str_eq_c(name, names[i]);
    }
    return matches;
}

static yyjson_mut_val *as_text(struct tt_arena *arena, yyjson_mut_val *val)
{
    struct tt_str text = text_of(arena, val);
    return val != NULL ? yyjson_mut_strn(tt_json_new(arena), text.ptr, text.len) : NULL;
}

/* Converts a member to the form that clients receive: payloads become JSON text, and so does each
 * assigned variable. */
static yyjson_mut_val *as_client_form(struct tt_arena *arena, struct tt_str name,
                                      yyjson_mut_val *val)
{
    static const char *const payloads[] = {"input", "output", "parameters"};
    size_t i, count;
    yyjson_mut_val *key, *item;
    for (i = 0; i < sizeof payloads / sizeof payloads[0]; i++) {
        if (tt_str_eq_c(name, payloads[i])) {
            return as_text(arena, val);
        }
    }
    if (!tt_str_eq_c(name, "assignedVariables")) {
        return val;
    }
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *texts = yyjson_mut_obj(doc);
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        TT_ASSERT(tt_json_put(doc, texts, tt_json_mut_str_of(key), as_text(arena, item)));
    }
    return texts;
}

/* Reports whether `val` is a runtime error message, whose wording depends on the server. */
static bool is_runtime_message(yyjson_mut_val *val)
{
    return tt_str_starts(tt_json_mut_str_of(val), TT_STR("An error occurred while executing"));
}

/* Describes the first missing, extra or different member. Returns "" if there is none. */
static const char *details_differ(struct tt_arena *arena, yyjson_mut_val *recorded,
                                  yyjson_mut_val *found)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(recorded, i, count, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *value = tt_json_member(found, name);
        yyjson_mut_val *other = as_client_form(arena, name, value);
        if (!is_environment_member(name) &&
            !(is_runtime_message(item) && is_runtime_message(value)) &&
            !events_same_value(arena, item, other) && !events_same_value(arena, item, value)) {
            return tt_arena_printf(arena, "%.*s is %.*s, not %.*s", TT_STR_ARG(name),
                                   TT_STR_ARG(text_of(arena, other)),
                                   TT_STR_ARG(text_of(arena, item)));
        }
    }
    yyjson_mut_obj_foreach(found, i, count, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        /* Some payloads were not recorded. */
        bool is_payload = as_client_form(arena, name, item) != item;
        if (!is_environment_member(name) && !is_payload && tt_json_member(recorded, name) == NULL) {
            return tt_arena_printf(arena, "%.*s is there", TT_STR_ARG(name));
        }
    }
    return "";
}

static const char *event_differs(struct tt_arena *arena, yyjson_mut_val *recorded,
                                 const struct tt_asl_event *found, bool has_previous)
{
    struct tt_str key;
    yyjson_mut_val *details = details_of(recorded, &key);
    struct tt_str type = tt_json_mut_get_str(recorded, "type");
    int64_t previous = tt_json_mut_get_i64(recorded, "previousEventId", 0);
    bool is_in_log = tt_json_member(recorded, TT_STR("details")) != NULL;
    if (!tt_str_eq_c(type, found->type)) {
        return tt_arena_printf(arena, "the type is %s, expected %.*s", found->type,
                               TT_STR_ARG(type));
    }
    if (is_in_log) {
        return ""; /* logs omit details by configuration */
    }
    if (has_previous && (uint64_t)previous != found->previous) {
        return tt_arena_printf(arena, "previousEventId is %llu, expected %lld",
                               (unsigned long long)found->previous, (long long)previous);
    }
    return details_differ(arena, details, found->details);
}

static const char *describe_difference(const struct events *events, size_t index, const char *what)
{
    TT_AUTO_BUF struct tt_buf all;
    tt_buf_init(&all, 1 << 20);
    for (size_t i = 0; i < events->count; i++) {
        tt_buf_printf(&all, " %llu<%llu:%s", (unsigned long long)events->items[i].id,
                      (unsigned long long)events->items[i].previous, events->items[i].type);
    }
    return tt_arena_printf(events->arena, "event %zu: %s\n  history:%.*s", index + 1, what,
                           TT_STR_ARG(tt_buf_view(&all)));
}

/* Matches an unordered recorded event with any event that is not matched yet. */
static const char *find_event(const struct events *events, yyjson_mut_val *recorded,
                              bool *is_matched)
{
    const char *what = "missing event";
    for (size_t i = 0; i < events->count; i++) {
        const char *difference =
            is_matched[i] ? "" : event_differs(events->arena, recorded, &events->items[i], false);
        if (!is_matched[i] && difference[0] == '\0') {
            is_matched[i] = true;
            return "";
        }
        bool is_close = tt_str_eq_c(tt_json_mut_get_str(recorded, "type"), events->items[i].type);
        what = is_close && difference[0] != '\0' ? difference : what;
    }
    return what;
}

/* Reports whether the event's previousEventId can be compared. It cannot after a Parallel state,
 * where the recorder removed ParallelStateSucceeded and left a gap in the IDs. Nor can it for the
 * exit of a distributed Map, which recordings link to either the start or the end of its run. */
static bool has_previous(yyjson_mut_val *recorded, size_t index)
{
    yyjson_mut_val *event = yyjson_mut_arr_get(recorded, index);
    yyjson_mut_val *run = index >= 3 ? yyjson_mut_arr_get(recorded, index - 3) : NULL;
    return tt_json_mut_get_i64(event, "id", 0) == (int64_t)index + 1 &&
           !tt_str_eq_c(tt_json_mut_get_str(run, "type"), "MapRunStarted");
}

const char *events_differ(const struct events *events, yyjson_mut_val *recorded)
{
    size_t i, count;
    yyjson_mut_val *event;
    bool *is_matched = tt_arena_alloc(events->arena, events->count + 1);
    TT_ASSERT(is_matched != NULL);
    memset(is_matched, 0, events->count + 1);
    if (yyjson_mut_arr_size(recorded) != events->count) {
        return describe_difference(
            events, events->count,
            tt_arena_printf(events->arena, "%zu were recorded", yyjson_mut_arr_size(recorded)));
    }
    yyjson_mut_arr_foreach(recorded, i, count, event)
    {
        bool is_ordered = tt_json_mut_get_i64(event, "id", 0) > 0;
        const char *what = is_ordered ? event_differs(events->arena, event, &events->items[i],
                                                      has_previous(recorded, i))
                                      : find_event(events, event, is_matched);
        if (what[0] != '\0') {
            return describe_difference(events, i, what);
        }
        is_matched[i] = is_matched[i] || is_ordered;
    }
    return "";
}

const char *events_differ_in_type(const struct events *events, yyjson_mut_val *types)
{
    size_t i, count;
    yyjson_mut_val *type;
    yyjson_mut_arr_foreach(types, i, count, type)
    {
        if (i >= events->count || !tt_str_eq_c(tt_json_mut_str_of(type), events->items[i].type)) {
            return describe_difference(events, i, "wrong event type");
        }
    }
    return events->count == count ? "" : describe_difference(events, count, "unexpected event");
}

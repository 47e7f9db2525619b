/* Each entry is converted and validated on its own, so that a malformed one cannot fail a batch. */
#include "model/events/put_events.h"

#include <ctype.h>

#include "base/clock.h"
#include "base/rng.h"
#include "lib/json/build.h"
#include "model/schema/format.h"

#define TIME_S_MAX 253402300799.0 /* the end of the year 9999 */

static void fail(const struct tt_put_events *put, struct tt_put_entry *entry, const char *code,
                 struct tt_str message)
{
    const char *copy = tt_arena_printf(put->arena, "%.*s", TT_STR_ARG(message));
    entry->code = code;
    entry->message = tt_str_c(copy != NULL ? copy : code);
}

static bool reject(const struct tt_put_events *put, struct tt_put_entry *entry, const char *name,
                   const char *reason)
{
    const char *message = tt_arena_printf(put->arena, "Parameter %s is not valid. Reason: %s %s.",
                                          name, name, reason);
    fail(put, entry, "InvalidArgument", tt_str_c(message != NULL ? message : name));
    return false;
}

struct tt_str tt_put_entry_topic(yyjson_val *entry, char ret_name[TT_PUT_TOPIC_SIZE])
{
    yyjson_val *given = yyjson_obj_get(entry, "EventBusName");
    struct tt_str bus = given == NULL ? TT_STR("default") : tt_json_str_of(given);
    if (tt_str_starts(bus, TT_STR("arn:"))) {
        bus = tt_str_skip(bus, (size_t)(tt_str_find(bus, '/') + 1));
    }
    struct tt_str name = tt_str(ret_name, bus.len < TT_PUT_TOPIC_SIZE ? bus.len : 0);
    for (size_t i = 0; i < name.len; i++) {
        char c = bus.ptr[i];
        ret_name[i] = (char)(c == '_' || c == '.' ? '-' : tolower((unsigned char)c));
    }
    return name.len > 0 && format_dns1123_label(name) == NULL ? name : TT_STR("");
}

static bool read_time(const struct tt_put_events *put, yyjson_val *in, uint64_t *ret_ms)
{
    yyjson_val *time = yyjson_obj_get(in, "Time");
    double seconds = 0;
    *ret_ms = put->now_ms;
    if (time == NULL) {
        return true;
    }
    if (yyjson_is_str(time)) {
        return tt_time_parse(tt_json_str_of(time), ret_ms);
    }
    if (!tt_json_to_double(yyjson_val_mut_copy(put->doc, time), &seconds) ||
        !(seconds >= 0 && seconds <= TIME_S_MAX)) {
        return false;
    }
    *ret_ms = (uint64_t)seconds * 1000;
    return true;
}

/* Sets the attribute `resources`, the text of a JSON array, unless that would be empty. */
static bool put_resources(const struct tt_put_events *put, yyjson_val *in, yyjson_mut_val *event)
{
    yyjson_val *const lists[] = {yyjson_obj_get(in, "Resources"), put->resources};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EVENT_ATTRIBUTES_SIZE_MAX);
    bool ok = lists[0] == NULL || yyjson_is_arr(lists[0]);
    for (size_t i = 0; i < 2; i++) {
        yyjson_arr_iter items = yyjson_arr_iter_with(lists[i]);
        for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
            ok = ok && yyjson_is_str(item);
            tt_buf_char(&text, text.len == 0 ? '[' : ',');
            tt_json_write(&text, item);
        }
    }
    if (text.len == 0) {
        return ok;
    }
    tt_buf_char(&text, ']');
    return ok && tt_buf_ok(&text) &&
           tt_json_put_str(put->doc, event, TT_STR("resources"), tt_buf_view(&text));
}

/* Returns the Detail if it is a JSON object, or NULL. */
static yyjson_val *read_detail(const struct tt_put_events *put, yyjson_val *in)
{
    yyjson_val *detail = yyjson_obj_get(in, "Detail");
    yyjson_doc *doc = NULL;
    if (yyjson_is_str(detail) || !put->accepts_values) {
        detail = tt_json_read_strict(put->arena, tt_json_str_of(detail), &doc, NULL) == TT_OK
                     ? yyjson_doc_get_root(doc)
                     : NULL;
    }
    return yyjson_is_obj(detail) ? detail : NULL;
}

static bool has_required(const struct tt_put_events *put, yyjson_val *in,
                         struct tt_put_entry *entry)
{
    static const char *const names[] = {"Source", "DetailType", "Detail"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        yyjson_val *value = yyjson_obj_get(in, names[i]);
        if (value == NULL || yyjson_is_null(value) || yyjson_equals_str(value, "")) {
            return reject(put, entry, names[i], "is a required argument");
        }
    }
    return true;
}

/* Builds entry->event, or fails the entry. Returns whether it is built. */
static bool convert(const struct tt_put_events *put, yyjson_val *in, const char *id,
                    struct tt_put_entry *entry)
{
    char time[TT_TIME_TEXT_SIZE];
    uint64_t time_ms = 0;
    if (!has_required(put, in, entry)) {
        return false;
    }
    entry->topic = tt_put_entry_topic(in, entry->topic_name);
    if (entry->topic.len == 0) {
        return reject(put, entry, "EventBusName", "must be the name of a Topic");
    }
    yyjson_val *detail = read_detail(put, in);
    if (detail == NULL) {
        fail(put, entry, "MalformedDetail", TT_STR("Detail is malformed."));
        return false;
    }
    if (!read_time(put, in, &time_ms)) {
        return reject(put, entry, "Time", "must be a timestamp");
    }
    entry->event = TT_JSON_BUILD(
        put->doc,
        "{specversion: %, id: %, source: %, type: %, time: %, traceheader: %?, " TT_EVENT_HOPS
        ": %?, data: %}",
        TT_IN("1.0"), TT_IN(id), TT_IN(yyjson_obj_get(in, "Source")),
        TT_IN(yyjson_obj_get(in, "DetailType")), TT_IN(tt_str(time, tt_time_format(time_ms, time))),
        TT_IN(tt_json_get_str(in, "TraceHeader")), TT_IN(put->hops), TT_IN(detail));
    return put_resources(put, in, entry->event) ||
           reject(put, entry, "Resources", "must be a list of strings with at most 4 KiB in total");
}

int tt_put_events_parse(struct tt_put_events *put, yyjson_val *request, struct tt_err *err)
{
    yyjson_val *entries = yyjson_obj_get(request, "Entries");
    size_t count = yyjson_arr_size(entries);
    struct tt_rng rng;
    if (count == 0 || count > TT_PUT_ENTRIES_MAX) {
        return TT_FAIL(err, TT_EINVALID,
                       "1 validation error detected: Value at 'entries' failed to satisfy "
                       "constraint: Member must have length %s than or equal to %d",
                       count == 0 ? "greater" : "less", count == 0 ? 1 : TT_PUT_ENTRIES_MAX);
    }
    tt_rng_seed(&rng, put->seed);
    TT_AUTO_BUF struct tt_buf records;
    tt_buf_init(&records, TT_STREAM_APPEND_SIZE_MAX / 2);
    for (put->count = 0; put->count < count; put->count++) {
        struct tt_put_entry *entry = &put->entries[put->count];
        char id[TT_UUID_TEXT_SIZE];
        struct tt_err cause;
        tt_err_init(&cause);
        tt_rng_uuid(&rng, id);
        int r = convert(put, yyjson_arr_get(entries, put->count), id, entry)
                    ? tt_event_encode(&records, entry->event, TT_STR(""), &cause)
                    : TT_OK;
        if (r == TT_ETOOLARGE) {
            return TT_FAIL(err, TT_EINVALID,
                           "Total size of the entries in the request is over the limit.");
        }
        if (r != TT_OK) {
            fail(put, entry, "InvalidArgument", tt_str_c(tt_err_cause(&cause)));
        }
    }
    return TT_OK;
}

bool tt_put_events_in_batch(const struct tt_put_events *put, const struct tt_put_entry *entry)
{
    return entry->code == NULL && tt_str_eq(entry->topic, put->topic);
}

bool tt_put_events_next(struct tt_put_events *put)
{
    size_t first = 0;
    while (first < put->count && (put->entries[first].code || put->entries[first].is_taken)) {
        first++;
    }
    put->topic = first < put->count ? put->entries[first].topic : TT_STR("");
    for (size_t i = first; i < put->count; i++) {
        put->entries[i].is_taken |= tt_put_events_in_batch(put, &put->entries[i]);
    }
    return first < put->count;
}

void tt_put_events_fail(struct tt_put_events *put, const char *code, struct tt_str message)
{
    for (size_t i = 0; i < put->count; i++) {
        if (tt_put_events_in_batch(put, &put->entries[i])) {
            fail(put, &put->entries[i], code, message);
        }
    }
}

yyjson_mut_val *tt_put_events_response(const struct tt_put_events *put)
{
    yyjson_mut_val *results = yyjson_mut_arr(put->doc);
    int64_t failed = 0;
    for (size_t i = 0; i < put->count; i++) {
        const struct tt_put_entry *entry = &put->entries[i];
        yyjson_mut_val *result =
            entry->code != NULL ? TT_JSON_BUILD(put->doc, "{ErrorCode: %, ErrorMessage: %}",
                                                TT_IN(entry->code), TT_IN(entry->message))
                                : TT_JSON_BUILD(put->doc, "{EventId: %}",
                                                TT_IN(tt_json_mut_get_str(entry->event, "id")));
        if (!yyjson_mut_arr_append(results, result)) {
            return NULL;
        }
        failed += entry->code != NULL;
    }
    return TT_JSON_BUILD(put->doc, "{Entries: %, FailedEntryCount: %}", TT_IN(results),
                         TT_IN(failed));
}

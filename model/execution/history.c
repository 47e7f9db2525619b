/* History rows: t/histories/<uid>.<first event>, one per commit of steps. A payload that does not
 * fit is recorded as truncated; an execution never depends on its history.
 *   {"timeMs": ..., "events": [{"id", "previous", "type", "details", "truncated"}, ...]}
 * Rows are numerous, so they omit derivable data: `previous` when it is 0, the `key` of the
 * details, which follows from the type, and the execution's input, which the Execution holds.
 * tt_journal_expand restores these. Rows written before ADR 0135 contain them. */
#include "model/execution/history.h"
#include "base/json.h"
#include "model/kinds/workflow/workflow.h"

#include <ctype.h>

enum {
    PAYLOADS_SIZE_MAX = 192 << 10, /* row bytes after which payloads are omitted */
    ROW_SIZE_MAX = 256 << 10,      /* row bytes after which events are omitted */
    NAME_SIZE_MAX = 256,
    KEY_SIZE_MAX = 64,
};

/* Reports whether an event's input is the execution's input. This holds for the first event and for
 * entering the start state. */
static bool has_first_input(uint64_t id, struct tt_str type)
{
    return id == 1 || (id == 2 && tt_str_ends(type, TT_STR("StateEntered")));
}

/* ---- writing ---- */

static void write_details(struct tt_json_writer *w, const struct tt_asl_event *event)
{
    bool is_first = has_first_input(event->id, tt_str_c(event->type));
    size_t i, count;
    yyjson_mut_val *key, *value;
    tt_json_object(w, "details");
    yyjson_mut_obj_foreach(event->details, i, count, key, value)
    {
        if (!is_first || !tt_str_eq_c(tt_json_mut_str_of(key), "input")) {
            tt_json_raw(w, yyjson_mut_get_str(key), TT_STR(""));
            tt_json_mut_write(w->buf, value);
        }
    }
    tt_json_object_end(w);
}

static void write_truncated(struct tt_json_writer *w, const struct tt_asl_event *event)
{
    static const char *const kept_fields[] = {"name", "error"};
    tt_json_bool(w, "truncated", true);
    tt_json_object(w, "details");
    for (size_t i = 0; i < 2; i++) {
        struct tt_str text = tt_json_mut_get_str(event->details, kept_fields[i]);
        if (text.ptr != NULL) {
            tt_json_str(w, kept_fields[i], tt_utf8_head(text, NAME_SIZE_MAX));
        }
    }
    tt_json_object_end(w);
}

static void write_event(struct tt_buf *buf, const struct tt_asl_event *event, bool is_truncated)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_u64(&w, "id", event->id);
    if (event->previous > 0) {
        tt_json_u64(&w, "previous", event->previous);
    }
    tt_json_c(&w, "type", event->type);
    if (event->details_key != NULL) {
        (is_truncated ? write_truncated : write_details)(&w, event);
    }
    tt_json_object_end(&w);
}

/* Appends an event to the row. Returns false and leaves the row unchanged if the event does not
 * fit. */
static bool add_event(struct tt_journal *journal, const struct tt_asl_event *event,
                      bool is_truncated)
{
    struct tt_buf *all = &journal->history;
    size_t before = all->len, limit = is_truncated ? ROW_SIZE_MAX - 2 : PAYLOADS_SIZE_MAX;
    if (before == 0) {
        tt_buf_printf(all, "{\"timeMs\":%llu,\"events\":[", (unsigned long long)journal->now_ms);
    } else {
        tt_buf_char(all, ',');
    }
    write_event(all, event, is_truncated);
    if (tt_buf_ok(all) && all->len <= limit) {
        return true;
    }
    all->len = before;
    all->failed = false;
    return false;
}

void journal_add_events(struct tt_journal *journal, const struct tt_asl_outcome *outcome)
{
    for (size_t i = 0; i < outcome->event_count; i++) {
        const struct tt_asl_event *event = &outcome->events[i];
        if (journal->history.len == 0) {
            journal->first_event = event->id;
        }
        if (!add_event(journal, event, false) && !add_event(journal, event, true)) {
            return; /* the gap in ids shows the omission */
        }
    }
}

void tt_journal_open(struct tt_journal *journal, struct tt_object *object, uint64_t now_ms)
{
    *journal = (struct tt_journal){.object = object, .now_ms = now_ms};
    tt_buf_init(&journal->history, ROW_SIZE_MAX);
}

void tt_journal_close(struct tt_journal *journal)
{
    tt_buf_fini(&journal->history);
}

const struct tt_buf *tt_journal_row(struct tt_journal *journal)
{
    tt_buf_c(&journal->history, "]}");
    return &journal->history;
}

struct tt_str tt_journal_row_id(const struct tt_journal *journal)
{
    const char *id = tt_arena_printf(journal->object->arena, "%.*s.%012llu",
                                     TT_STR_ARG(tt_object_uid(journal->object)),
                                     (unsigned long long)journal->first_event);
    return tt_str_c(id != NULL ? id : "");
}

/* ---- reading ---- */

/* Returns the details key of an event type: stateEnteredEventDetails for PassStateEntered, and so
 * on. Types that do not end in StateEntered or StateExited use their own name followed by
 * EventDetails. */
static struct tt_str key_of(struct tt_str type, char out[KEY_SIZE_MAX])
{
    static const char *const shared[] = {"StateEntered", "StateExited"};
    for (size_t i = 0; i < 2; i++) {
        type = tt_str_ends(type, tt_str_c(shared[i])) ? tt_str_c(shared[i]) : type;
    }
    int size = snprintf(out, KEY_SIZE_MAX, "%.*sEventDetails",
                        TT_STR_ARG(tt_utf8_head(type, KEY_SIZE_MAX / 2)));
    out[0] = (char)tolower((unsigned char)out[0]);
    return tt_str(out, (size_t)size);
}

static void expand_details(struct tt_json_writer *w, yyjson_val *event, struct tt_str type,
                           yyjson_val *input, bool has_data)
{
    yyjson_val *details = yyjson_obj_get(event, "details"), *key, *value;
    uint64_t id = (uint64_t)tt_json_get_i64(event, "id", 0);
    size_t i, count;
    bool is_omitted = has_first_input(id, type) && yyjson_obj_get(details, "input") == NULL &&
                      yyjson_obj_get(event, "truncated") == NULL;
    tt_json_object(w, "details");
    yyjson_obj_foreach(details, i, count, key, value)
    {
        if (has_data || !tt_journal_is_data(tt_json_str_of(key))) {
            tt_json_raw(w, yyjson_get_str(key), TT_STR(""));
            tt_json_write(w->buf, value);
        }
    }
    if (is_omitted && has_data) {
        tt_json_raw(w, "input", input == NULL ? TT_STR("{}") : TT_STR(""));
        if (input != NULL) {
            tt_json_write(w->buf, input);
        }
    }
    tt_json_object_end(w);
}

static void expand_event(struct tt_buf *out, yyjson_val *event, int64_t time_ms, yyjson_val *input,
                         bool has_data)
{
    struct tt_json_writer w;
    char key[KEY_SIZE_MAX];
    struct tt_str type = tt_json_get_str(event, "type");
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_i64(&w, "id", tt_json_get_i64(event, "id", 0));
    tt_json_i64(&w, "previous", tt_json_get_i64(event, "previous", 0));
    tt_json_i64(&w, "timeMs", tt_json_get_i64(event, "timeMs", time_ms));
    tt_json_str(&w, "type", type);
    if (yyjson_obj_get(event, "details") != NULL) {
        tt_json_str(&w, "key", key_of(type, key));
        expand_details(&w, event, type, input, has_data);
    }
    if (yyjson_obj_get(event, "truncated") != NULL) {
        tt_json_bool(&w, "truncated", true);
    }
    tt_json_object_end(&w);
}

/* Reports whether an event belongs on the page, and updates page->count or page->next. */
static bool add_to_page(struct tt_journal_page *page, const struct tt_buf *out, uint64_t id)
{
    if (page == NULL) {
        return true;
    }
    bool is_before = page->from > 0 && (page->is_reverse ? id > page->from : id < page->from);
    if (is_before || page->next > 0) {
        return false;
    }
    if (page->count > 0 && (page->count >= page->count_max || out->len >= page->size_max)) {
        page->next = id;
        return false;
    }
    page->count++;
    return true;
}

int tt_journal_expand(struct tt_buf *out, struct tt_str row, yyjson_val *execution,
                      struct tt_journal_page *page, struct tt_arena *scratch, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    size_t i, count;
    yyjson_val *event;
    int r = tt_json_read(scratch, row, &doc, err);
    yyjson_val *root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    yyjson_val *events = yyjson_obj_get(root, "events");
    yyjson_val **all = tt_arena_alloc(scratch, (yyjson_arr_size(events) + 1) * sizeof *all);
    if (!yyjson_is_arr(events) || all == NULL) {
        return TT_FAIL(err, TT_ECORRUPT, "a history row is corrupt");
    }
    yyjson_arr_foreach(events, i, count, event)
    {
        all[page != NULL && page->is_reverse ? count - 1 - i : i] = event;
    }
    for (i = 0; i < count; i++) {
        if (!add_to_page(page, out, (uint64_t)tt_json_get_i64(all[i], "id", 0))) {
            continue;
        }
        if (out->len > 0 && out->ptr[out->len - 1] != '[') {
            tt_buf_char(out, ',');
        }
        expand_event(out, all[i], tt_json_get_i64(root, "timeMs", 0),
                     tt_json_get(execution, "spec.input"), page == NULL || !page->omits_data);
    }
    return TT_OK;
}

/* Effect rows are small JSON documents under t/effects/<object uid>.<name>. Uids are never reused,
 * so the effect of a deleted object cannot be mistaken for that of a recreated one. */
#include "reconciler/engine/effects/effect.h"

#include "api/admission/capacity.h"
#include "base/json.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/effects/effector.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/engine/pass_capacity.h"

enum { FAILURES_MAX = 5 };             /* the failure count saturates here */
enum { SMALL_RESULT_SIZE_MAX = 1024 }; /* stored even above the namespace's hard limit */
#define OMITTED "omitted"

static int row_id(struct tt_pass *pass, const struct tt_view *about, const char *name,
                  struct tt_str *ret_id, struct tt_err *err)
{
    struct tt_str uid = tt_view_uid(about);
    if (uid.len == 0) {
        return TT_FAIL(err, TT_EINVALID, "effect %s: its object is missing or unreadable", name);
    }
    char *id = tt_arena_printf(pass->arena, "%.*s.%s", TT_STR_ARG(uid), name);
    if (id == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "effect %s: memory limit exceeded", name);
    }
    *ret_id = tt_str_c(id);
    return TT_OK;
}

bool tt_effect_read(struct tt_arena *arena, const struct tt_item *item,
                    struct tt_effect_row *ret_row)
{
    yyjson_doc *doc = NULL;
    if (item == NULL || item->value.codec != TT_CODEC_JSON ||
        tt_json_read(arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    bool is_done = tt_str_eq_c(tt_json_get_str(root, "state"), "done");
    *ret_row = (struct tt_effect_row){
        .item = item,
        .state = is_done ? TT_EFFECT_DONE : TT_EFFECT_OPEN,
        .token = tt_json_get_str(root, "token"),
        .class = tt_json_get_str(root, "class"),
        .controller = tt_json_get_str(root, "controller"),
        .key = tt_json_get_str(root, "key"),
        .term = (uint64_t)tt_json_get_i64(root, "term", 0),
        .is_repeated = yyjson_is_true(yyjson_obj_get(root, "repeated")),
        .is_teardown = yyjson_is_true(yyjson_obj_get(root, "teardown")),
        .timeout_ms = (uint32_t)tt_json_get_i64(root, "timeoutMs", 0),
        .failures = (uint32_t)tt_json_get_i64(root, "failures", 0),
        .request = yyjson_obj_get(root, "request"),
        .result = yyjson_obj_get(root, "result"),
        .code = (int)tt_json_get_i64(root, "code", 0),
        .message = tt_json_get_str(root, "message"),
        .ended_ms = (uint64_t)tt_json_get_i64(root, "endedMs", 0),
    };
    return ret_row->token.len > 0;
}

void tt_effect_write(const struct tt_effect_row *row, struct tt_str result, struct tt_buf *buf)
{
    struct tt_json_writer w;
    TT_AUTO_BUF struct tt_buf request;
    tt_buf_init(&request, TT_EFFECT_REQUEST_SIZE_MAX);
    tt_json_write(&request, row->request);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "token", row->token);
    tt_json_c(&w, "state", row->state == TT_EFFECT_DONE ? "done" : "open");
    tt_json_str(&w, "class", row->class);
    tt_json_str(&w, "controller", row->controller);
    tt_json_str(&w, "key", row->key);
    tt_json_u64(&w, "term", row->term);
    tt_json_bool(&w, "repeated", row->is_repeated);
    if (row->is_teardown) {
        tt_json_bool(&w, "teardown", true);
    }
    tt_json_u64(&w, "timeoutMs", row->timeout_ms);
    tt_json_u64(&w, "failures", row->failures);
    tt_json_raw(&w, "request", tt_buf_ok(&request) ? tt_buf_view(&request) : TT_STR("null"));
    if (row->state == TT_EFFECT_DONE) {
        tt_json_i64(&w, "code", row->code);
        tt_json_str(&w, "message", row->message);
        tt_json_u64(&w, "endedMs", row->ended_ms);
        tt_json_raw(&w, "result", result.len > 0 ? result : TT_STR("null"));
    }
    tt_json_object_end(&w);
}

int tt_effect_get(struct tt_pass *pass, const struct tt_view *about, const char *name,
                  struct tt_effect_row *ret_row, struct tt_err *err)
{
    struct tt_str id = TT_STR_NONE;
    const struct tt_item *item = NULL;
    int r = row_id(pass, about, name, &id, err);
    if (r == TT_OK) {
        r = tt_pass_row(pass, TT_STR(TT_EFFECT_TABLE), id, &item, err);
    }
    struct tt_effect_row row = {.item = item};
    size_t failure_count = tt_arena_failure_count(pass->arena);
    if (r == TT_OK && item != NULL && !tt_effect_read(pass->arena, item, &row)) {
        row = (struct tt_effect_row){.item = item};
        /* The controller would repeat an effect that seems absent, or stop waiting for it. */
        if (tt_arena_failure_count(pass->arena) != failure_count) {
            r = TT_TOO_LARGE(err, "the pass");
        }
    }
    *ret_row = row;
    return r;
}

/* Converts the request to the immutable value that a row holds. It is parsed inside a list, at the
 * depth that it has in the row, because a row that cannot be read loses the effect's state. */
static int freeze(struct tt_pass *pass, yyjson_mut_val *request, yyjson_val **ret,
                  struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TT_EFFECT_REQUEST_SIZE_MAX + strlen("[]"));
    tt_buf_char(&text, '[');
    tt_json_mut_write(&text, request);
    tt_buf_char(&text, ']');
    if (!tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is larger than %d KiB",
                       TT_EFFECT_REQUEST_SIZE_MAX >> 10);
    }
    int r = tt_json_read(pass->arena, tt_buf_view(&text), &doc, err);
    *ret = r == TT_OK ? yyjson_arr_get_first(yyjson_doc_get_root(doc)) : NULL;
    return r;
}

int tt_effect_begin(struct tt_pass *pass, const struct tt_view *about,
                    const struct tt_effect *effect, struct tt_err *err)
{
    struct tt_effect_row previous;
    struct tt_str id = TT_STR_NONE;
    char token[TT_UUID_TEXT_SIZE];
    int r = tt_effect_get(pass, about, effect->name, &previous, err);
    if (r == TT_OK && previous.state == TT_EFFECT_OPEN) {
        return TT_FAIL(err, TT_EINVALID, "effect %s is still running", effect->name);
    }
    TT_ASSERT(pass->controller != NULL && pass->key.len > 0);
    struct tt_effect_row row = {.state = TT_EFFECT_OPEN,
                                .class = tt_str_c(effect->class),
                                .controller = tt_str_c(pass->controller),
                                .key = pass->key,
                                .term = pass->term,
                                .is_teardown = tt_view_is_deleting(about),
                                .timeout_ms = effect->timeout_ms};
    tt_rng_uuid(&pass->rng, token);
    row.token = effect->token.len > 0 ? effect->token : tt_str_c(token);
    if (r == TT_OK) {
        r = freeze(pass, effect->request, &row.request, err);
    }
    if (previous.state == TT_EFFECT_DONE && previous.code != TT_OK &&
        tt_json_iequal(previous.request, row.request)) {
        row.failures = previous.failures < FAILURES_MAX ? previous.failures + 1 : FAILURES_MAX;
    }
    if (r == TT_OK) {
        r = row_id(pass, about, effect->name, &id, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "effect %s", effect->name);
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_effect_write(&row, TT_STR_NONE, &text);
    pass->is_essential |= row.is_teardown;
    pass->is_teardown |= row.is_teardown;
    if (row.is_teardown) {
        size_t size = previous.item != NULL ? previous.item->value.bytes.len : 0;
        r = pass_capacity_admit_teardown(pass, about, (int64_t)text.len - (int64_t)size, err);
    }
    pass_audit_effect(pass, about, row.request);
    return r ? r : tt_pass_put_row(pass, TT_STR(TT_EFFECT_TABLE), id, &text, err);
}

static bool exceeds_hard_limit(const struct tt_effect_call *call)
{
    TT_AUTO(tt_version) version = tt_store_version(call->config->store);
    return tt_capacity_exceeds_hard_limit(version, call->ns);
}

/* Reports whether the result exceeds what TT_EFFECT_EXPECTED_SIZE allows at the current usage. */
static bool lacks_room(const struct tt_effect_call *call, const struct tt_effect_end *end)
{
    int64_t expected_size = tt_json_get_i64(call->request, TT_EFFECT_EXPECTED_SIZE, 0);
    if (expected_size <= 0 || end->result.len == 0) {
        return false;
    }
    return end->result.len > (uint64_t)expected_size
               ? !tt_effect_has_room(call->config->store, call->ns)
               : exceeds_hard_limit(call);
}

/* Reports whether the result is too large for a namespace above its hard limit. The result of a
 * successful teardown is kept, because it releases the object. */
static bool is_excessive(const struct tt_effect_call *call, const struct tt_effect_end *end)
{
    return call->may_omit_result && end->result.len > SMALL_RESULT_SIZE_MAX &&
           !(call->is_teardown && end->code == TT_OK) && exceeds_hard_limit(call);
}

/* Writes the replacement of an excessive result: the member OMITTED, and the members with the value
 * true that fit. A controller may depend on such a flag even after a failure. */
static void write_flags(struct tt_str result, struct tt_buf *text)
{
    enum { ESCAPE_SIZE = 6, SYNTAX_SIZE = sizeof ",\"\":true}" };
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 8 << 20);
    struct tt_json_writer w;
    yyjson_doc *doc = NULL;
    yyjson_obj_iter members = yyjson_obj_iter_with(
        tt_json_read(arena, result, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL);
    tt_json_begin(&w, text);
    tt_json_object(&w, NULL);
    tt_json_bool(&w, OMITTED, true);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&members)) != NULL;) {
        if (yyjson_is_true(yyjson_obj_iter_get_val(key)) &&
            strcmp(yyjson_get_str(key), OMITTED) != 0 &&
            text->len + ESCAPE_SIZE * yyjson_get_len(key) + SYNTAX_SIZE <= SMALL_RESULT_SIZE_MAX) {
            tt_json_bool(&w, yyjson_get_str(key), true);
        }
    }
    tt_json_object_end(&w);
}

bool tt_effect_is_omitted(const struct tt_effect_row *row)
{
    return row->code == TT_ETIMEOUT && yyjson_is_true(yyjson_obj_get(row->result, OMITTED));
}

/* Returns the message to store. A tenant's endpoint can choose the text of an error. */
static struct tt_str message_of(const struct tt_effect_call *call, struct tt_str message)
{
    const struct tt_str notice =
        TT_STR("the message was not stored, because the namespace has "
               "exceeded its size limit; delete objects or raise the limit");
    bool is_long = message.len > notice.len && call->ns.len > 0;
    return is_long && exceeds_hard_limit(call) ? notice : message;
}

/* Reports whether the result would make its row unreadable. It is one level deeper there. */
static bool is_unreadable(const struct tt_effect_call *call, struct tt_str result)
{
    bool is_preview = call->ns.len == 0;
    if (is_preview || result.len == 0 || result.len > TT_EFFECT_RESULT_SIZE_MAX) {
        return false;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 8 << 20);
    TT_AUTO_FREE char *nested = tt_xasprintf("[%.*s]", TT_STR_ARG(result));
    yyjson_doc *doc = NULL;
    return tt_json_read(arena, tt_str_c(nested), &doc, NULL) == TT_EBADREQUEST;
}

void tt_effect_done(struct tt_effect_call *call, const struct tt_effect_end *end)
{
    const struct tt_effect_end dropped = {
        .code = TT_ENOSPACE,
        .message = TT_STR("the response was not stored, because the namespace or the store has "
                          "exceeded its size limit; delete objects or raise the limit")};
    TT_AUTO_BUF struct tt_buf flags;
    tt_buf_init(&flags, SMALL_RESULT_SIZE_MAX);
    if (is_excessive(call, end)) {
        write_flags(end->result, &flags);
    }
    /* The call may have had its effect, and every controller handles that for a timeout. */
    const struct tt_effect_end unknown = {
        .code = TT_ETIMEOUT, .result = tt_buf_view(&flags), .message = dropped.message};
    const struct tt_effect_end unreadable = {
        .code = TT_ETOOLARGE,
        .message = TT_STR("the result is nested too deeply or is not valid JSON")};
    const struct tt_effect_end kept = {
        .code = end->code, .result = end->result, .message = message_of(call, end->message)};
    call->done(call, lacks_room(call, end)              ? &dropped
                     : flags.len > 0                    ? &unknown
                     : is_unreadable(call, end->result) ? &unreadable
                                                        : &kept);
}

uint64_t tt_effect_backoff_ms(const struct tt_effect_row *row, uint64_t first_ms)
{
    return first_ms << (row->failures < FAILURES_MAX ? row->failures : FAILURES_MAX);
}

int tt_effect_remove(struct tt_pass *pass, const struct tt_view *about, const char *name,
                     struct tt_err *err)
{
    struct tt_str id = TT_STR_NONE;
    int r = row_id(pass, about, name, &id, err);
    return r != TT_OK ? r : tt_pass_remove_row(pass, TT_STR(TT_EFFECT_TABLE), id, err);
}

int tt_effect_remove_all(struct tt_pass *pass, struct tt_str uid, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf end;
    TT_AUTO(tt_scan) rows = NULL;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX + 1);
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX + 1);
    int r = tt_key_row(&from, TT_STR(TT_EFFECT_TABLE), uid, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_char(&from, '.');
    tt_key_prefix_end(tt_buf_view(&from), &end);
    r = tt_scan_new(pass->version, tt_buf_view(&from), tt_buf_view(&end), 0, &rows, err);
    const struct tt_item *item;
    while (r == TT_OK && (item = tt_scan_next(rows)) != NULL) {
        struct tt_str id = tt_str_skip(item->key, from.len - uid.len - 1);
        r = tt_pass_remove_row(pass, TT_STR(TT_EFFECT_TABLE), id, err);
    }
    return r;
}

bool tt_effect_key_uid(struct tt_str key, struct tt_str *ret_uid)
{
    struct tt_str prefix = TT_STR("t/" TT_EFFECT_TABLE "/");
    if (!tt_str_starts(key, prefix)) {
        return false;
    }
    struct tt_str id = tt_str_skip(key, prefix.len);
    ptrdiff_t dot = tt_str_find(id, '.');
    *ret_uid = dot >= 0 ? tt_str_head(id, (size_t)dot) : id;
    return true;
}

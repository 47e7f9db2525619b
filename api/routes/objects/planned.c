/* Handles writes from a saved plan. ?plannedAt=REVISION is the revision at which the client last
 * verified the plan, and the write commits only if no object that the plan read has changed since.
 *
 * The plan is recomputed to obtain its read set. Changes between that revision and the current
 * version are found in the history. Changes between then and the commit are caught by compares, up
 * to their limit, starting with the objects that the plan modifies. Failure: 409 naming the changed
 * object; the client verifies the plan again and retries.
 *
 * The plan has its own authorization, because its errors can quote what it reads. Admitting the
 * write does not cover it: the plan merges the body with the stored object, and admission skips a
 * Stack whose spec is unchanged. */
#include <stdlib.h>

#include "api/admission/context.h"
#include "api/admission/plugins/infra/stack.h"
#include "api/routes/objects/write.h"
#include "api/serve/audit/audit.h"
#include "api/serve/convert.h"
#include "model/object/keys.h"
#include "model/stack/plan.h"

enum { CAPACITY_INITIAL = 64, CHANGES_MAX = 100000 };

struct row {
    struct tt_str key;     /* in the scratch arena */
    uint64_t mod_revision; /* 0 if absent */
    bool is_changing;      /* the plan modifies it */
};
struct read_set {
    struct api_request *rq;     /* borrowed */
    struct tt_version *version; /* borrowed */
    struct row *rows;           /* in the scratch arena */
    size_t count, capacity;
    bool is_full; /* the arena is full, or a key is too long */
};

static int convert(void *ctx, const struct tt_kind *kind, struct tt_arena *arena,
                   struct tt_str *text, struct tt_err *err)
{
    const struct read_set *reads = ctx;
    return api_convert(reads->rq, kind, TT_CONVERT_CACHED, arena, text, err);
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    const struct read_set *reads = ctx;
    api_audit_secret_read(reads->rq, item->key, TT_STR("check of a saved plan"));
    return tt_item_text(item, reads->rq->worker->api->config.sealer, arena, ret_text, NULL) ==
           TT_OK;
}

/* Returns a new admission for the requester, so that the write does not depend on its compares. */
static struct tt_admission requester_of(const struct read_set *reads)
{
    struct api_request *rq = reads->rq;
    return (struct tt_admission){.version = reads->version,
                                 .arena = rq->worker->scratch,
                                 .subject = &rq->subject,
                                 .rbac = api_rbac_index(rq->worker),
                                 .sealer = rq->worker->api->config.sealer,
                                 .kinds = rq->kinds};
}

static int may_read(void *ctx, const struct tt_object_ref *ref, struct tt_err *err)
{
    struct tt_admission requester = requester_of(ctx);
    return admission_allows_verb(&requester, "get", ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN, "you need permission to get %.*s",
                         TT_STR_ARG(ref->resource));
}

/* Authorizes the resources and references of a Stack as it is planned. */
static int admit(void *ctx, const struct tt_plan_write *write, struct tt_err *err)
{
    struct tt_admission requester = requester_of(ctx);
    struct tt_object object = *write->object;
    return write->edit != NULL
               ? admission_stack_edit(&requester, &object, write->old, write->edit, err)
               : TT_OK;
}

static bool grow_rows(struct read_set *reads)
{
    if (reads->count < reads->capacity) {
        return true;
    }
    size_t capacity = reads->capacity > 0 ? 2 * reads->capacity : CAPACITY_INITIAL;
    struct row *rows = tt_arena_alloc(reads->rq->worker->scratch, capacity * sizeof *rows);
    if (!rows) {
        return false;
    }
    if (reads->count > 0) {
        memcpy(rows, reads->rows, reads->count * sizeof *rows);
    }
    reads->rows = rows;
    reads->capacity = capacity;
    return true;
}

static void record_read(void *ctx, const struct tt_object_ref *ref, bool is_changing)
{
    struct read_set *reads = ctx;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    bool ok = tt_key_object(&key, ref, NULL) == TT_OK && grow_rows(reads);
    const char *copy = ok ? tt_arena_strndup(reads->rq->worker->scratch, key.ptr, key.len) : NULL;
    if (!copy) {
        reads->is_full = true;
        return;
    }
    const struct tt_item *item = tt_version_get(reads->version, tt_buf_view(&key));
    reads->rows[reads->count++] =
        (struct row){tt_str(copy, key.len), item ? item->mod_revision : 0, is_changing};
}

static int compute_plan(struct read_set *reads, const struct api_write *op, struct tt_err *err)
{
    struct api_request *rq = reads->rq;
    struct tt_arena *scratch = rq->worker->scratch;
    struct tt_buf *text = &rq->worker->text;
    yyjson_doc *objects = NULL;
    yyjson_mut_val *plan = NULL;
    yyjson_mut_doc *doc = tt_json_new(scratch);
    tt_buf_reset(text);
    tt_buf_char(text, '[');
    tt_buf_str(text, op->body);
    tt_buf_char(text, ']');
    if (!doc || !tt_buf_ok(text)) {
        return api_no_memory(err);
    }
    /* Of two duplicate fields, the write uses the last and the plan would use the first. */
    int r = tt_json_read_strict(scratch, tt_buf_view(text), &objects, err);
    const struct tt_plan_source source = {.version = reads->version,
                                          .cpu_ns = tt_clock_thread_ns,
                                          .kinds = rq->kinds,
                                          .ns = rq->path.ns,
                                          .objects = r ? NULL : yyjson_doc_get_root(objects),
                                          .text = text_of,
                                          .convert = convert,
                                          .may_read = may_read,
                                          .admit = admit,
                                          .visit = record_read,
                                          .ctx = reads};
    r = r ? r : tt_plan_create(&source, doc, &plan, err);
    return r == TT_OK && reads->is_full ? api_no_memory(err) : r;
}

/* ---- change detection ---- */

static int by_key(const void *a, const void *b)
{
    return tt_str_cmp(((const struct row *)a)->key, ((const struct row *)b)->key);
}

static int stale_plan(struct tt_str key, struct tt_err *err)
{
    struct tt_object_ref ref;
    return tt_key_parse(key, &ref)
               ? TT_FAIL(err, TT_ECONFLICT, "%.*s \"%.*s\" has changed since the plan was created",
                         TT_STR_ARG(ref.resource), TT_STR_ARG(ref.name))
               : TT_FAIL(err, TT_ECONFLICT, "the store has changed since the plan was created");
}

static int check_history(const struct read_set *reads, struct tt_err *err)
{
    struct tt_history_cursor cursor;
    struct tt_change change;
    uint64_t since = reads->rq->query.planned_at, now = tt_version_revision(reads->version);
    if (since >= now || !reads->rows) {
        return TT_OK;
    }
    if (now - since > CHANGES_MAX || tt_history_seek(reads->version, since, &cursor, NULL)) {
        return stale_plan(TT_STR(""), err);
    }
    while (tt_history_next(reads->version, &cursor, &change)) {
        const struct row sought = {.key = change.item ? change.item->key : change.prev->key};
        if (bsearch(&sought, reads->rows, reads->count, sizeof *reads->rows, by_key)) {
            return stale_plan(sought.key, err);
        }
    }
    return TT_OK;
}

static int add_compares(const struct read_set *reads, struct api_write *op, struct tt_err *err)
{
    int r = TT_OK;
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; r == TT_OK && i < reads->count &&
                           op->admission.compare_count < TT_ADMISSION_COMPARES_MAX;
             i++) {
            const struct row *row = &reads->rows[i];
            if (row->is_changing == (round == 0)) {
                r = tt_admission_compare(&op->admission, row->key, row->mod_revision, err);
            }
        }
    }
    return r;
}

int api_write_check_plan(struct api_request *rq, struct api_write *op, struct tt_version *version,
                         struct tt_err *err)
{
    struct read_set reads = {.rq = rq, .version = version};
    if ((rq->verb != TT_VERB_CREATE && rq->verb != TT_VERB_UPDATE) ||
        rq->path.subresource.len > 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "plannedAt is supported only for POST and PUT of objects");
    }
    int r = compute_plan(&reads, op, err);
    if (r) {
        return r;
    }
    if (reads.count > 0) {
        qsort(reads.rows, reads.count, sizeof *reads.rows, by_key);
    }
    r = check_history(&reads, err);
    return r ? r : add_compares(&reads, op, err);
}

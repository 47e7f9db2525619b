/* Handles writes from a saved plan. ?plannedAt=REVISION is the revision at which the client last
 * verified the plan, and the write commits only if no object that the plan read has changed since.
 *
 * The plan is recomputed to obtain its read set. Changes between that revision and the current
 * version are found in the history. Changes between then and the commit are caught by compares, up
 * to their limit, starting with the objects that the plan modifies. Failure: 409 naming the changed
 * object; the client verifies the plan again and retries. */
#include <stdlib.h>

#include "api/routes/objects/write.h"
#include "model/object/keys.h"
#include "model/stack/plan.h"

enum { ROOM_FIRST = 64, CHANGES_MAX = 100000 };

struct row {
    struct tt_str key;     /* in the scratch arena */
    uint64_t mod_revision; /* 0 if absent */
    bool is_changing;      /* the plan modifies it */
};
struct looked_at {
    struct api_request *rq;     /* borrowed */
    struct tt_version *version; /* borrowed */
    struct row *rows;           /* in the scratch arena */
    size_t count, room;
    bool is_full;               /* the arena is full, or a key is too long */
};

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    const struct looked_at *all = ctx;
    return tt_item_text(item, all->rq->worker->api->config.sealer, arena, ret_text, NULL) == TT_OK;
}

static bool make_room(struct looked_at *all)
{
    if (all->count < all->room) {
        return true;
    }
    size_t room = all->room > 0 ? 2 * all->room : ROOM_FIRST;
    struct row *rows = tt_arena_alloc(all->rq->worker->scratch, room * sizeof *rows);
    if (!rows) {
        return false;
    }
    if (all->count > 0) {
        memcpy(rows, all->rows, all->count * sizeof *rows);
    }
    all->rows = rows;
    all->room = room;
    return true;
}

static void see(void *ctx, const struct tt_object_ref *ref, bool is_changing)
{
    struct looked_at *all = ctx;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    bool ok = tt_key_object(&key, ref, NULL) == TT_OK && make_room(all);
    const char *copy = ok ? tt_arena_strndup(all->rq->worker->scratch, key.ptr, key.len) : NULL;
    if (!copy) {
        all->is_full = true;
        return;
    }
    const struct tt_item *item = tt_version_get(all->version, tt_buf_view(&key));
    all->rows[all->count++] =
        (struct row){tt_str(copy, key.len), item ? item->mod_revision : 0, is_changing};
}

static int make_plan(struct looked_at *all, const struct api_write *op, struct tt_err *err)
{
    struct api_request *rq = all->rq;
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
    int r = tt_json_read(scratch, tt_buf_view(text), &objects, err);
    const struct tt_plan_source source = {.version = all->version,
                                          .kinds = rq->kinds,
                                          .ns = rq->path.ns,
                                          .objects = r ? NULL : yyjson_doc_get_root(objects),
                                          .text = text_of,
                                          .admit = NULL, /* already admitted with the write itself */
                                          .see = see,
                                          .ctx = all};
    r = r ? r : tt_plan_make(&source, doc, &plan, err);
    return r == TT_OK && all->is_full ? api_no_memory(err) : r;
}

/* ---- change detection ---- */

static int by_key(const void *a, const void *b)
{
    return tt_str_cmp(((const struct row *)a)->key, ((const struct row *)b)->key);
}

static int moved(struct tt_str key, struct tt_err *err)
{
    struct tt_object_ref ref;
    return tt_key_parse(key, &ref)
               ? TT_FAIL(err, TT_ECONFLICT, "%.*s \"%.*s\" has changed since the plan was created",
                         TT_STR_ARG(ref.resource), TT_STR_ARG(ref.name))
               : TT_FAIL(err, TT_ECONFLICT, "the store has changed since the plan was created");
}

static int check_history(const struct looked_at *all, struct tt_err *err)
{
    struct tt_history_cursor cursor;
    struct tt_change change;
    uint64_t since = all->rq->query.planned_at, now = tt_version_revision(all->version);
    if (since >= now || !all->rows) {
        return TT_OK;
    }
    if (now - since > CHANGES_MAX || tt_history_seek(all->version, since, &cursor, NULL)) {
        return moved(TT_STR(""), err);
    }
    while (tt_history_next(all->version, &cursor, &change)) {
        const struct row sought = {.key = change.item ? change.item->key : change.prev->key};
        if (bsearch(&sought, all->rows, all->count, sizeof *all->rows, by_key)) {
            return moved(sought.key, err);
        }
    }
    return TT_OK;
}

static int add_compares(const struct looked_at *all, struct api_write *op, struct tt_err *err)
{
    int r = TT_OK;
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; r == TT_OK && i < all->count &&
                           op->admission.compare_count < TT_ADMISSION_COMPARES_MAX;
             i++) {
            const struct row *row = &all->rows[i];
            if (row->is_changing == (round == 0)) {
                r = tt_admission_compare(&op->admission, row->key, row->mod_revision, err);
            }
        }
    }
    return r;
}

int api_write_hold_plan(struct api_request *rq, struct api_write *op, struct tt_version *version,
                        struct tt_err *err)
{
    struct looked_at all = {.rq = rq, .version = version};
    if ((rq->verb != TT_VERB_CREATE && rq->verb != TT_VERB_UPDATE) ||
        rq->path.subresource.len > 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "plannedAt is supported only for POST and PUT of objects");
    }
    int r = make_plan(&all, op, err);
    if (r) {
        return r;
    }
    if (all.count > 0) {
        qsort(all.rows, all.count, sizeof *all.rows, by_key);
    }
    r = check_history(&all, err);
    return r ? r : add_compares(&all, op, err);
}

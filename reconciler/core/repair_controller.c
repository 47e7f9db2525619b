/* Rewrites stored objects that some client cannot decode (model/object/storable.h). Only an earlier
 * release can have stored one, so a single paced scan in each leadership term finds them all.
 * Failure: an object that cannot be rewritten is logged and skipped. */
#include "reconciler/core/core.h"

#include "base/log.h"
#include "model/object/storable.h"

enum {
    BATCH_COUNT = 256,
    BATCH_SIZE = 256 << 10, /* bytes */
    PAUSE_MS = 20,
    ATTEMPTS_MAX = 5, /* for an object that other writers keep changing */
    SCRATCH_CHUNK = 64 << 10,
};

struct repair {
    struct tt_controller base;
    uint64_t term;                  /* of the current scan */
    char next[TT_KEY_SIZE_MAX + 1]; /* the first key that is not checked yet */
    size_t next_size;               /* 0: the scan has not started */
    unsigned attempts;              /* writes of the object at `next` */
};

static bool is_damaged(struct tt_pass *pass, const struct tt_kind *kind, const struct tt_item *item,
                       struct tt_arena *scratch)
{
    struct tt_object object = {.kind = kind, .arena = scratch};
    struct tt_str text;
    yyjson_doc *doc;
    tt_arena_reset(scratch);
    if (!tt_item_json(pass->seal, item, scratch, &text)) {
        return false; /* this server lacks the key; the object itself may be intact */
    }
    int r = tt_json_read(scratch, text, &doc, NULL);
    if (r != TT_OK) {
        return r == TT_EBADREQUEST;
    }
    if (tt_json_mutable(scratch, yyjson_doc_get_root(doc), &object.doc, NULL) != TT_OK) {
        return false;
    }
    object.root = yyjson_mut_doc_get_root(object.doc);
    return tt_object_repair(&object);
}

static int rewrite(struct tt_pass *pass, const struct tt_item *item, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(pass, item, &view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(pass, &view, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    (void)tt_object_repair(&object); /* parsing may already have repaired everything */
    r = tt_pass_replace(pass, &view, &object, err);
    if (r == TT_OK) {
        tt_pass_event(pass, &view, TT_EVENT_WARNING, "Repaired",
                      "Replaced stored values that clients cannot decode; review the object");
    }
    return r;
}

/* Adds the repair of `item` to the pass. Returns false if it cannot be repaired. */
static bool try_rewrite(struct repair *repair, struct tt_pass *pass, const struct tt_item *item)
{
    struct tt_err err;
    tt_err_init(&err);
    int r = repair->attempts++ < ATTEMPTS_MAX
                ? rewrite(pass, item, &err)
                : TT_FAIL(&err, TT_ECONFLICT, "%d writes were not committed", ATTEMPTS_MAX);
    TT_LOG(TT_LOG_WARN, "reconciler",
           r == TT_OK ? "repairing a damaged object" : "cannot repair a damaged object; delete it",
           TT_F_STR("name", item->key), TT_F_C("cause", r == TT_OK ? "" : tt_err_cause(&err)));
    return r == TT_OK;
}

static bool is_of_kind(const struct tt_kind *kind, const struct tt_object_ref *ref)
{
    return kind != NULL && tt_str_eq(kind->plural, ref->resource) &&
           tt_str_eq(kind->group, ref->group);
}

static int reconcile(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    struct repair *repair = TT_CONTAINER_OF(self, struct repair, base);
    (void)key; /* there is only one */
    bool is_started = repair->term == pass->term && repair->next_size > 0;
    repair->term = pass->term;
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(pass->version,
                        is_started ? tt_str(repair->next, repair->next_size) : TT_STR("o/"),
                        TT_STR("o0"), 0, &scan, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    const struct tt_kind *kind = NULL;
    for (size_t count = 0, size = 0; count < BATCH_COUNT && size < BATCH_SIZE; count++) {
        const struct tt_item *item = tt_scan_next(scan);
        struct tt_object_ref ref;
        if (item == NULL) {
            return TT_OK;
        }
        memcpy(repair->next, item->key.ptr, item->key.len);
        repair->next_size = item->key.len;
        if (tt_key_parse(item->key, &ref)) {
            kind = is_of_kind(kind, &ref) ? kind : tt_pass_kind(pass, &ref);
            if (kind != NULL && is_damaged(pass, kind, item, scratch) &&
                try_rewrite(repair, pass, item)) {
                break; /* the next pass checks that the write was committed */
            }
        }
        repair->attempts = 0;
        repair->next[repair->next_size++] = '\0'; /* the smallest key after it */
        size += item->value.bytes.len;
    }
    tt_pass_requeue_after(pass, pass->write_count > 0 ? 1 : PAUSE_MS);
    return TT_OK;
}

struct tt_controller *tt_repair_controller_new(void)
{
    static const struct tt_controller declaration = {
        .name = "repair", .always_key = "scan", .reconcile = reconcile, .needs_all_kinds = true};
    struct repair *repair = TT_NEW(struct repair);
    tt_controller_init(&repair->base, &declaration);
    return &repair->base;
}

/* Provides a reader of views (model/view/reader.h) on the store of a test world.
 *
 * Ownership: reading_fini frees everything that the reader has returned.
 * Thread: the fuzz target's.
 * Errors: those of model/view/reader.h, except that nothing is forbidden. */
#ifndef TESTS_FUZZ_READING_H
#define TESTS_FUZZ_READING_H

#include "model/view/reader.h"
#include "tests/unit/reconciler/world.h"

enum { READING_SIZE_MAX = 32 << 20 };

/* One version of the store, and a reader of views that permits everything. */
struct reading {
    struct tt_view_reader reader;
    struct tt_pass *pass; /* owned; provides the version, the kinds and an arena */
    struct tt_buf out;
    struct tt_err err;
};

static struct tt_scan *reading_scan(struct reading *reading, struct tt_str prefix)
{
    struct tt_scan *scan = NULL;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(prefix, &to);
    assert_int_equal(tt_scan_new(reading->pass->version, prefix, tt_buf_view(&to), 0, &scan, NULL),
                     0);
    return scan;
}

static yyjson_val *reading_parse(struct tt_arena *arena, const struct tt_kind *kind,
                                 const struct tt_item *item)
{
    uint32_t splice = item->value.splice;
    yyjson_doc *doc = NULL;
    struct tt_str text =
        tt_object_text(kind, arena, item->value.bytes, item->mod_revision, &splice);
    return tt_json_read(arena, text, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL;
}

static struct tt_object_ref reading_ref(const struct tt_kind *kind, struct tt_str ns,
                                        struct tt_str name)
{
    return (struct tt_object_ref){tt_kind_stored(kind)->group, tt_kind_stored(kind)->plural,
                                  kind->namespaced && ns.len > 0 ? ns : TT_STR(""), name};
}

static int reading_get(void *ctx, const struct tt_object_id *id, yyjson_val **ret_object,
                       struct tt_err *err)
{
    struct reading *reading = ctx;
    const struct tt_kind *kind = tt_view_kind(reading->reader.kinds, id);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    *ret_object = NULL;
    if (kind == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "unknown kind");
    }
    if (id->name.len == 0 || tt_str_find(id->name, '/') >= 0) {
        return TT_OK;
    }
    const struct tt_object_ref ref = reading_ref(kind, id->ns, id->name);
    int r = tt_key_object(&key, &ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(reading->pass->version, tt_buf_view(&key)) : NULL;
    *ret_object = item != NULL ? reading_parse(reading->pass->arena, kind, item) : NULL;
    return r;
}

/* Visits the objects of a list. Ignores the selectors, so that views see more objects. */
static int reading_each(void *ctx, const struct tt_view_list *list, tt_view_visit visit,
                        void *visit_ctx, struct tt_err *err)
{
    struct reading *reading = ctx;
    const struct tt_kind *kind = tt_view_list_kind(reading->reader.kinds, list);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (kind == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "unknown kind");
    }
    const struct tt_object_ref ref = reading_ref(kind, list->ns, TT_STR(""));
    int r = tt_key_list_prefix(&key, &ref, err);
    TT_AUTO(tt_scan) scan = r == TT_OK ? reading_scan(reading, tt_buf_view(&key)) : NULL;
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, READING_SIZE_MAX); /* detects later use */
        r = visit(visit_ctx, reading_parse(arena, kind, item), err);
    }
    return r;
}

static int reading_append(void *ctx, yyjson_val *object, struct tt_err *err)
{
    struct tt_buf *items = ctx;
    (void)err;
    tt_buf_c(items, items->len > 1 ? "," : "");
    tt_json_write(items, object);
    return TT_OK;
}

static int reading_list(void *ctx, const struct tt_view_list *list, yyjson_val **ret_items,
                        struct tt_err *err)
{
    struct reading *reading = ctx;
    yyjson_doc *doc = NULL;
    TT_AUTO_BUF struct tt_buf items;
    tt_buf_init(&items, READING_SIZE_MAX);
    tt_buf_char(&items, '[');
    int r = reading_each(ctx, list, reading_append, &items, err);
    tt_buf_char(&items, ']');
    r = r != TT_OK ? r : tt_json_read(reading->pass->arena, tt_buf_view(&items), &doc, err);
    *ret_items = yyjson_doc_get_root(doc);
    return r;
}

static int reading_count(void *ctx, const struct tt_view_list *list, uint64_t *ret_count,
                         struct tt_err *err)
{
    yyjson_val *items = NULL;
    int r = reading_list(ctx, list, &items, err);
    *ret_count = yyjson_arr_size(items);
    return r;
}

static bool reading_is_exhausted(void *ctx)
{
    (void)ctx;
    return false;
}

static void reading_init(struct reading *reading, struct world *world)
{
    reading->pass = world_pass(world);
    reading->reader = (struct tt_view_reader){
        reading_get,          reading_list, reading_each,         reading_count,
        reading_is_exhausted, reading,      reading->pass->kinds, world_wall(world)};
    tt_buf_init(&reading->out, READING_SIZE_MAX);
    tt_err_init(&reading->err);
}

static void reading_fini(struct reading *reading)
{
    tt_buf_fini(&reading->out);
    tt_pass_free(reading->pass);
}

/* Discards the output and the error of a reader that returned `r`. */
static void reading_end(struct reading *reading, int r)
{
    (void)r;
    tt_buf_reset(&reading->out);
    tt_err_init(&reading->err);
}

#endif

/* Maps a claim's store key to its fields at one revision. An entry holds the positions of its
 * strings in the stored object, so its size is fixed and it does not retain a version. */
#include "reconciler/containers/storage/claim_cache.h"

#include "base/mem.h"
#include "lib/json/find.h"
#include "model/kinds/storage/volume.h"
#include "reconciler/containers/revision_cache.h"

#define PREFIX "o/core/persistentvolumeclaims/"

struct span {
    uint32_t offset, len;
};
struct entry {
    struct revision_entry header;
    tt_i128 size;
    struct span uid, volume, class, node;
    unsigned modes;
    bool is_block, is_bound, has_finalizer, is_deleting, has_selector;
};
struct scan {
    struct tt_map *cache;
    struct tt_pass *pass;
    int (*each)(void *ctx, const struct claim *claim, struct tt_err *err);
    void *ctx;
};

struct tt_map *claim_cache_new(void)
{
    return revision_cache_new(tt_free);
}

static struct span span_of(struct tt_str text, struct tt_str part)
{
    return (struct span){part.len > 0 ? (uint32_t)(part.ptr - text.ptr) : 0, (uint32_t)part.len};
}

static struct tt_str text_of(const struct tt_item *item, struct span span)
{
    return tt_str_head(tt_str_skip(item->value.bytes, span.offset), span.len);
}

static int parse_claim(struct tt_pass *pass, const struct tt_item *item, struct entry *out,
                       struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_peek(pass, item, &view, err);
    if (r != TT_OK) {
        return r;
    }
    if (tt_view_uid(&view).len == 0) {
        return TT_FAIL(err, TT_EINVALID, "cannot read %.*s", TT_STR_ARG(item->key));
    }
    struct tt_str text = item->value.bytes;
    struct storage request = storage_read(&view, "resources.requests.storage");
    struct tt_str node = tt_json_find_str(tt_json_find_value(text, TT_STR("metadata")),
                                          TT_STR("annotations"), TT_STR(TT_VOLUME_SELECTED_NODE));
    *out = (struct entry){
        .size = request.size,
        .uid = span_of(text, tt_json_find_str(text, TT_STR("metadata"), TT_STR("uid"))),
        .volume = span_of(text, tt_json_find_str(text, TT_STR("spec"), TT_STR("volumeName"))),
        .class = span_of(text, request.class),
        .node = span_of(text, node),
        .modes = request.modes,
        .is_block = request.is_block,
        .is_bound = tt_str_eq_c(tt_view_str(&view, "status.phase"), "Bound"),
        .has_finalizer = tt_view_has_finalizer(&view, TT_CLAIM_FINALIZER),
        .is_deleting = tt_view_is_deleting(&view),
        .has_selector = tt_json_get(view.root, "spec.selector") != NULL};
    return TT_OK;
}

static int visit_claim(void *ctx, const struct tt_item *item, const void *cached,
                       struct tt_err *err)
{
    const struct scan *scan = ctx;
    const struct entry *entry = cached;
    if (entry == NULL) {
        TT_AUTO_FREE struct entry *parsed = TT_NEW(struct entry);
        int r = parse_claim(scan->pass, item, parsed, err);
        if (r != TT_OK ||
            (r = revision_cache_set(scan->cache, item, &parsed->header, err)) != TT_OK) {
            return r;
        }
        entry = TT_TAKE(parsed);
    }
    struct tt_str key = tt_str_skip(item->key, sizeof PREFIX - 1), name = key, ns = key;
    (void)tt_str_cut(&name, '/', &ns); /* the key was parsed with the claim */
    const struct claim claim = {.item = item,
                                .key = key,
                                .ns = ns,
                                .name = name,
                                .uid = text_of(item, entry->uid),
                                .volume = text_of(item, entry->volume),
                                .request = {.class = text_of(item, entry->class),
                                            .node = text_of(item, entry->node),
                                            .size = entry->size,
                                            .modes = entry->modes,
                                            .is_block = entry->is_block},
                                .is_bound = entry->is_bound,
                                .has_finalizer = entry->has_finalizer,
                                .is_deleting = entry->is_deleting,
                                .has_selector = entry->has_selector};
    return scan->each(scan->ctx, &claim, err);
}

int claim_cache_each(struct tt_map *cache, struct tt_pass *pass,
                     int (*each)(void *ctx, const struct claim *claim, struct tt_err *err),
                     void *ctx, struct tt_err *err)
{
    struct scan scan = {cache, pass, each, ctx};
    return revision_cache_each(cache, pass->version, TT_STR(PREFIX), visit_claim, &scan, err);
}

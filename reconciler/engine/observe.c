/* Helpers that controllers use to map changes to keys. */
#include "reconciler/engine/engine.h"

#include "api/auth/pod_node.h"
#include "lib/json/find.h"
#include "model/object/renames.h"
#include "reconciler/engine/observer.h"

void tt_observe_add(struct tt_observer *observer, struct tt_str key, uint64_t delay_ms)
{
    if (key.len > 0 && /* keys come from fields of objects, which may be empty */
        !tt_key_queue_add_at(observer->queue, key, observer->now_ms + delay_ms)) {
        observer->overflow = true;
    }
}

void tt_observe_add_at(struct tt_observer *observer, struct tt_str key, uint64_t wall_ms)
{
    tt_observe_add(observer, key, wall_ms > observer->wall_ms ? wall_ms - observer->wall_ms : 0);
}

void tt_observe_object(struct tt_observer *observer, struct tt_str ns, struct tt_str name)
{
    tt_observe_object_at(observer, ns, name, 0);
}

void tt_observe_object_at(struct tt_observer *observer, struct tt_str ns, struct tt_str name,
                          uint64_t wall_ms)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_str(&buf, ns);
    tt_buf_char(&buf, '/');
    tt_buf_str(&buf, name);
    if (tt_buf_ok(&buf) && (name.len == 0 || tt_object_name_is_possible(name))) {
        tt_observe_add_at(observer, tt_buf_view(&buf), wall_ms);
    }
}

void tt_change_cache_clear(struct tt_change_cache *reading)
{
    memset(reading->items, 0, sizeof reading->items);
    tt_arena_reset(reading->arena);
}

/* Returns the cache entry of `item`, decrypting it on first use. Returns NULL if item is NULL or
 * unreadable. */
static struct tt_cached_item *open_item(struct tt_observer *observer, const struct tt_item *item)
{
    struct tt_change_cache *reading = observer->change_cache;
    struct tt_cached_item *read = &reading->items[0];
    if (item == NULL) {
        return NULL;
    }
    if (read->item != NULL && read->item != item) {
        read++;
    }
    TT_ASSERT(read->item == NULL || read->item == item); /* a change has two sides */
    if (!read->is_opened) {
        *read = (struct tt_cached_item){.item = item, .is_opened = true};
        if (!tt_item_json(reading->seal, item, reading->arena, &read->text)) {
            read->text = TT_STR("");
        }
    }
    return read->text.len > 0 ? read : NULL;
}

bool tt_observe_view(struct tt_observer *observer, const struct tt_item *item,
                     struct tt_view *ret_view)
{
    struct tt_cached_item *read = open_item(observer, item);
    if (read == NULL) {
        return false;
    }
    if (!read->is_parsed) {
        yyjson_doc *doc;
        read->is_parsed = true;
        read->view.item = item;
        if (tt_key_parse(item->key, &read->view.ref) &&
            tt_renames_read(observer->change_cache->arena, read->text, &doc, NULL) == TT_OK) {
            read->view.root = yyjson_doc_get_root(doc);
        }
    }
    if (read->view.root != NULL) {
        *ret_view = read->view;
    }
    return read->view.root != NULL;
}

bool tt_observe_contains(struct tt_observer *observer, const struct tt_item *item, const char *word)
{
    const struct tt_cached_item *read = open_item(observer, item);
    return read != NULL && tt_str_find_str(read->text, tt_str_c(word)) >= 0;
}

unsigned tt_observe_metadata(struct tt_observer *observer, const struct tt_item *item,
                             const struct tt_str names[], size_t count)
{
    const struct tt_cached_item *read = open_item(observer, item);
    return read != NULL && item->value.splice > 0
               ? tt_json_find_members(read->text, item->value.splice, names, count)
               : 0;
}

/* Returns the text of the metadata, cached because every controller needs it. */
static struct tt_str metadata_of(struct tt_cached_item *read)
{
    if (read->metadata.len == 0) {
        read->metadata = tt_json_find_value(read->text, TT_STR("metadata"));
    }
    return read->metadata;
}

bool tt_observe_same_metadata(struct tt_observer *observer, const struct tt_item *a,
                              const struct tt_item *b)
{
    struct tt_cached_item *one = open_item(observer, a);
    struct tt_cached_item *other = open_item(observer, b);
    return one != NULL && other != NULL && tt_str_eq(metadata_of(one), metadata_of(other));
}

bool tt_observe_same_owners(struct tt_observer *observer, const struct tt_item *a,
                            const struct tt_item *b)
{
    const struct tt_str name = TT_STR("ownerReferences");
    struct tt_cached_item *one = open_item(observer, a);
    struct tt_cached_item *other = open_item(observer, b);
    return one != NULL && other != NULL &&
           tt_str_eq(tt_json_find_value(metadata_of(one), name),
                     tt_json_find_value(metadata_of(other), name));
}

struct tt_str tt_observe_text(struct tt_observer *observer, const struct tt_item *item,
                              struct tt_str part, struct tt_str name)
{
    const struct tt_cached_item *read = open_item(observer, item);
    if (read == NULL || item->value.splice == 0) {
        return TT_STR("");
    }
    if (read->view.root != NULL) { /* already parsed */
        yyjson_val *value = yyjson_obj_getn(read->view.root, part.ptr, part.len);
        return tt_json_str_of(yyjson_obj_getn(value, name.ptr, name.len));
    }
    return tt_json_find_str(read->text, part, name);
}

struct tt_str tt_observe_node(struct tt_observer *observer, const struct tt_item *pod,
                              const struct tt_item *before)
{
    const struct tt_cached_item *read = open_item(observer, pod);
    return read != NULL ? tt_pod_node(pod, read->text, before) : TT_STR("");
}

void tt_observe_owner(struct tt_observer *observer, const struct tt_item *item, const char *kind)
{
    struct tt_view view;
    struct tt_str owner_kind;
    struct tt_str owner_name;
    struct tt_str owner_uid;
    if (tt_observe_view(observer, item, &view) &&
        tt_view_controller(&view, &owner_kind, &owner_name, &owner_uid) &&
        tt_str_eq_c(owner_kind, kind)) {
        tt_observe_object(observer, view.ref.ns, owner_name);
    }
}

bool tt_object_name_is_possible(struct tt_str name)
{
    enum { NAME_SIZE_MAX = 253 };
    return name.len > 0 && name.len <= NAME_SIZE_MAX && tt_str_find(name, '/') < 0;
}

bool tt_object_key_split(struct tt_str key, struct tt_str *ret_ns, struct tt_str *ret_name)
{
    ptrdiff_t slash = tt_str_find(key, '/');
    if (slash < 0) {
        return false;
    }
    *ret_ns = tt_str_head(key, (size_t)slash);
    *ret_name = tt_str_skip(key, (size_t)slash + 1);
    return true;
}

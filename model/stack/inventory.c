#include "model/stack/inventory.h"

#include "base/json.h"
#include "base/siphash.h"
#include "model/stack/provider/plan.h"

#include <stdlib.h>

enum { ROW_CHUNK = 4 << 10, ROW_MAX = 64 << 20 };

static bool read_row(struct tt_arena *arena, const struct tt_item *item, size_t prefix_size,
                     struct tt_inventory_entry *ret_entry)
{
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    ret_entry->name = tt_str_skip(item->key, prefix_size);
    ret_entry->id = tt_str_skip(item->key, sizeof "t/" TT_STACK_TABLE "/" - 1);
    ret_entry->kind = tt_json_get_str(root, "kind");
    ret_entry->ref =
        (struct tt_object_ref){tt_json_get_str(root, "group"), tt_json_get_str(root, "resource"),
                               tt_json_get_str(root, "namespace"), tt_json_get_str(root, "name")};
    struct tt_str first = tt_json_get_str(root, "first");
    ret_entry->base_name = first.len > 0 ? first : ret_entry->ref.name;
    ret_entry->needs = yyjson_obj_get(root, "needs");
    ret_entry->used = yyjson_obj_get(root, "used");
    ret_entry->is_retained = yyjson_is_true(yyjson_obj_get(root, "retain"));
    ret_entry->flags =
        (yyjson_is_true(yyjson_obj_get(root, "adopted")) ? TT_INVENTORY_ADOPTED : 0) |
        (yyjson_is_true(yyjson_obj_get(root, "kept")) ? TT_INVENTORY_KEPT : 0) |
        (yyjson_is_true(yyjson_obj_get(root, "replaced")) ? TT_INVENTORY_REPLACED : 0);
    ret_entry->is_protected = yyjson_is_true(yyjson_obj_get(root, "protect"));
    ret_entry->uid = tt_json_get_str(root, "uid");
    ret_entry->applied = tt_json_get_str(root, "applied");
    ret_entry->revision = (uint64_t)tt_json_get_i64(root, "revision", (int64_t)item->mod_revision);
    ret_entry->replicas = tt_json_get_i64(root, "replicas", 0);
    ret_entry->item = item;
    return true;
}

void tt_inventory_prefix(const struct tt_stack_id *stack, struct tt_buf *prefix)
{
    tt_buf_printf(prefix, "t/" TT_STACK_TABLE "/%.*s.%.*s.", TT_STR_ARG(stack->ns),
                  TT_STR_ARG(stack->name));
}

/* A query for inventory rows. */
struct rows {
    struct tt_version *version;     /* borrowed */
    struct tt_str from, to;         /* key range */
    size_t prefix_size;             /* bytes of a key before the resource name */
    const struct tt_listed *listed; /* rows to skip; NULL: none */
    struct tt_arena *scratch;       /* borrowed; holds one row */
};

/* Reports whether the spec lists the row's object. An unreadable row counts as unlisted, so that
 * its error is reported. */
static bool is_listed(const struct rows *rows, const struct tt_item *item)
{
    const struct tt_listed *listed = rows->listed;
    struct tt_inventory_entry entry;
    const struct tt_stack_resource *resource =
        item->mod_revision <= listed->settled_at
            ? tt_graph_find(listed->graph, tt_str_skip(item->key, rows->prefix_size))
            : NULL;
    if (resource != NULL && !listed->is_edited[resource - listed->graph->resources]) {
        return true;
    }
    tt_arena_reset(rows->scratch);
    return read_row(rows->scratch, item, rows->prefix_size, &entry) &&
           tt_graph_find_object(listed->graph, &entry.ref) != NULL;
}

/* Returns the next matching row, or NULL. */
static const struct tt_item *next_row(const struct rows *rows, struct tt_scan *scan)
{
    const struct tt_item *item = tt_scan_next(scan);
    while (item != NULL && rows->listed != NULL && is_listed(rows, item)) {
        item = tt_scan_next(scan);
    }
    return item;
}

/* Counts the rows first, to allocate exactly as many entries. */
static int read_rows(const struct rows *rows, struct tt_arena *arena,
                     struct tt_inventory *ret_inventory, struct tt_err *err)
{
    TT_AUTO(tt_scan) counting = NULL;
    TT_AUTO(tt_scan) scan = NULL;
    size_t count = 0;
    int r = tt_scan_new(rows->version, rows->from, rows->to, 0, &counting, err);
    while (r == TT_OK && next_row(rows, counting) != NULL) {
        count++;
    }
    struct tt_inventory inventory = {.items =
                                         tt_arena_alloc(arena, count * sizeof *inventory.items)};
    if (r == TT_OK && inventory.items == NULL) {
        r = TT_TOO_LARGE(err, "the stack");
    }
    r = r ? r : tt_scan_new(rows->version, rows->from, rows->to, 0, &scan, err);
    for (; r == TT_OK && inventory.count < count; inventory.count++) {
        const struct tt_item *item = next_row(rows, scan);
        TT_ASSERT(item != NULL); /* versions are immutable */
        if (!read_row(arena, item, rows->prefix_size, &inventory.items[inventory.count])) {
            return TT_FAIL(err, TT_ECORRUPT, "cannot read the inventory row %.*s",
                           TT_STR_ARG(item->key));
        }
    }
    *ret_inventory = inventory;
    return r;
}

int tt_inventory_read(struct tt_version *version, struct tt_arena *arena,
                      const struct tt_stack_id *stack, struct tt_inventory *ret_inventory,
                      struct tt_err *err)
{
    return tt_inventory_unlisted(version, arena, stack, NULL, ret_inventory, err);
}

int tt_inventory_unlisted(struct tt_version *version, struct tt_arena *arena,
                          const struct tt_stack_id *stack, const struct tt_listed *listed,
                          struct tt_inventory *ret_inventory, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(ROW_CHUNK, ROW_MAX);
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_inventory_prefix(stack, &from);
    /* The ID can come from an annotation. No Stack has such an ID: an empty prefix would select the
     * whole store, and a dot a part of another inventory. */
    if (!tt_buf_ok(&from) || tt_str_find(stack->ns, '.') >= 0 ||
        tt_str_find(stack->name, '.') >= 0) {
        *ret_inventory = (struct tt_inventory){0};
        return TT_OK;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    const struct rows rows = {version, tt_buf_view(&from), tt_buf_view(&to), from.len, listed,
                              scratch};
    return read_rows(&rows, arena, ret_inventory, err);
}

int tt_inventory_formers(struct tt_version *version, struct tt_arena *arena,
                         const struct tt_stack_id *stack, struct tt_str name,
                         struct tt_inventory *ret_inventory, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_inventory_prefix(stack, &from);
    size_t prefix_size = from.len;
    tt_buf_printf(&from, "%.*s@", TT_STR_ARG(name));
    if (!tt_buf_ok(&from)) {
        return TT_TOO_LARGE(err, "the resource name");
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    const struct rows rows = {version, tt_buf_view(&from), tt_buf_view(&to), prefix_size, NULL,
                              NULL};
    return read_rows(&rows, arena, ret_inventory, err);
}

struct tt_inventory_slot {
    uint64_t hash;      /* of the object */
    struct tt_str name; /* of the resource; borrowed from the version */
};

static uint64_t hash_object(const struct tt_object_ref *ref)
{
    return tt_keyed_hash(ref->group) + 3 * tt_keyed_hash(ref->resource) +
           5 * tt_keyed_hash(ref->ns) + 7 * tt_keyed_hash(ref->name);
}

static int by_hash(const void *a, const void *b)
{
    const struct tt_inventory_slot *x = a, *y = b;
    return x->hash == y->hash ? tt_str_cmp(x->name, y->name) : x->hash < y->hash ? -1 : 1;
}

static int build_index(struct tt_version *version, struct tt_arena *scratch,
                       struct tt_inventory_index *index, struct tt_err *err)
{
    struct tt_inventory all = {0};
    int r = tt_inventory_read(version, scratch, &index->stack, &all, err);
    if (r != TT_OK) {
        return r;
    }
    index->slots = tt_arena_alloc(index->arena, (all.count + 1) * sizeof *index->slots);
    if (index->slots == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    for (size_t i = 0; i < all.count; i++) {
        index->slots[i] =
            (struct tt_inventory_slot){hash_object(&all.items[i].ref), all.items[i].name};
        *index->scanned_size += all.items[i].item->value.bytes.len;
    }
    index->count = all.count;
    qsort(index->slots, index->count, sizeof *index->slots, by_hash);
    return TT_OK;
}

int tt_inventory_find(struct tt_version *version, struct tt_arena *arena,
                      struct tt_inventory_index *index, const struct tt_object_ref *ref,
                      struct tt_inventory *ret_inventory, struct tt_err *err)
{
    int r = index->slots == NULL ? build_index(version, arena, index, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    uint64_t hash = hash_object(ref);
    size_t first = 0, end = index->count;
    while (first < end) {
        size_t middle = first + (end - first) / 2;
        if (index->slots[middle].hash < hash) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    while (end < index->count && index->slots[end].hash == hash) {
        end++;
    }
    struct tt_inventory found = {
        .items = tt_arena_alloc(arena, (end - first + 1) * sizeof *found.items)};
    if (found.items == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    for (size_t i = first; r == TT_OK && i < end; i++) {
        struct tt_inventory_entry *entry = &found.items[found.count];
        r = tt_inventory_get(version, arena, &index->stack, index->slots[i].name, entry, err);
        found.count += r == TT_OK && tt_is_same_object(&entry->ref, ref);
    }
    *ret_inventory = found;
    return r;
}

int tt_inventory_get(const struct tt_version *version, struct tt_arena *arena,
                     const struct tt_stack_id *stack, struct tt_str name,
                     struct tt_inventory_entry *ret_entry, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_inventory_prefix(stack, &key);
    size_t prefix_size = key.len;
    tt_buf_str(&key, name);
    const struct tt_item *item =
        tt_buf_ok(&key) ? tt_version_get(version, tt_buf_view(&key)) : NULL;
    *ret_entry = (struct tt_inventory_entry){0};
    return item == NULL || read_row(arena, item, prefix_size, ret_entry)
               ? TT_OK
               : TT_FAIL(err, TT_ECORRUPT, "cannot read the inventory row %.*s",
                         TT_STR_ARG(item->key));
}

int tt_inventory_bind(const struct tt_version *version, struct tt_arena *arena,
                      const struct tt_stack_id *stack, struct tt_graph *graph, struct tt_err *err)
{
    bool is_any = false;
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        struct tt_stack_resource *resource = &graph->resources[i];
        struct tt_inventory_entry entry;
        /* A managed resource loses an inherited CreateFirst when its dependent is removed. */
        if (!resource->creates_first && !resource->is_protected &&
            !tt_str_eq_c(resource->ref.group, TT_MANAGED_GROUP)) {
            continue;
        }
        int r = tt_inventory_get(version, arena, stack, resource->name, &entry, err);
        if (r != TT_OK) {
            return r;
        }
        tt_graph_bind(resource, &entry.ref, entry.base_name);
        is_any = true;
    }
    return is_any ? tt_graph_index(graph, err) : TT_OK;
}

void tt_inventory_write(const struct tt_stack_id *stack, const struct tt_graph *graph,
                        const struct tt_stack_resource *resource, unsigned flags, struct tt_buf *id,
                        struct tt_buf *json)
{
    struct tt_json_writer w;
    tt_buf_printf(id, "%.*s.%.*s.%.*s", TT_STR_ARG(stack->ns), TT_STR_ARG(stack->name),
                  TT_STR_ARG(resource->name));
    tt_json_begin(&w, json);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "kind", resource->kind->kind);
    tt_json_str(&w, "group", resource->ref.group);
    tt_json_str(&w, "resource", resource->ref.resource);
    tt_json_str(&w, "namespace", resource->ref.ns);
    tt_json_str(&w, "name", resource->ref.name);
    if (!tt_str_eq(resource->ref.name, tt_stack_resource_base_name(resource))) {
        tt_json_str(&w, "first", tt_stack_resource_base_name(resource));
    }
    if (resource->is_retained) {
        tt_json_bool(&w, "retain", true);
    }
    if (flags & TT_INVENTORY_ADOPTED) {
        tt_json_bool(&w, "adopted", true);
    }
    if (flags & TT_INVENTORY_KEPT) {
        tt_json_bool(&w, "kept", true);
    }
    if (flags & TT_INVENTORY_REPLACED) {
        tt_json_bool(&w, "replaced", true);
    }
    if (resource->is_protected) {
        tt_json_bool(&w, "protect", true);
    }
    if (resource->need_count > 0) {
        tt_json_array(&w, "needs");
        for (uint32_t i = 0; i < resource->need_count; i++) {
            tt_json_str(&w, NULL, graph->resources[resource->needs[i]].name);
        }
        tt_json_array_end(&w);
    }
    tt_json_object_end(&w);
}

bool tt_keep_stack_mark(yyjson_mut_doc *doc, yyjson_mut_val *manifest, struct tt_str mark)
{
    yyjson_mut_val *annotations = tt_json_mut_get(manifest, "metadata.annotations");
    if (mark.len == 0 || tt_json_member(annotations, TT_STR(TT_STACK_ANNOTATION)) != NULL) {
        return true;
    }
    if (!yyjson_mut_is_obj(annotations)) {
        annotations = yyjson_mut_obj(doc);
        if (!tt_json_set(doc, manifest, "metadata.annotations", annotations)) {
            return false;
        }
    }
    return tt_json_put_str(doc, annotations, TT_STR(TT_STACK_ANNOTATION), mark);
}

struct tt_str tt_stack_mark(yyjson_val *object)
{
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations");
    struct tt_str mark = tt_json_str_of(yyjson_obj_get(annotations, TT_STACK_ANNOTATION));
    return mark.ptr != NULL ? mark : TT_STR("");
}

bool tt_stack_is_rolling_back(yyjson_val *stack)
{
    return yyjson_obj_get(tt_json_get(stack, "metadata.annotations"), TT_STACK_ROLLBACK) != NULL;
}

bool tt_is_marked_by(yyjson_val *object, const struct tt_stack_id *stack)
{
    struct tt_str mark = tt_stack_mark(object);
    return mark.len == stack->ns.len + 1 + stack->name.len && tt_str_starts(mark, stack->ns) &&
           mark.ptr[stack->ns.len] == '/' && tt_str_ends(mark, stack->name);
}

/* Walks both lists in parallel. Where names differ, a resource was added or removed, and the stored
 * one is looked up by name; a match before the cursor means reordering. The first unchanged
 * resource remains in both lists, because an empty list would be treated as absent. */
#include "model/stack/edit.h"

#include "base/map.h"
#include "model/stack/change.h"
#include "model/stack/expand.h"

/* A stored resource. */
struct item {
    yyjson_val *stored;      /* borrowed */
    yyjson_mut_val *desired; /* its desired counterpart if trimmed, else NULL */
};
struct trimmer {
    struct item *items; /* in the arena, in list order */
    size_t count;
    size_t next;            /* cursor into items */
    struct tt_map *by_name; /* owned; name → item; built on demand */
    struct tt_str kept;     /* the unchanged resource kept in both, or "" */
};

static struct tt_str name_of(yyjson_val *resource)
{
    return tt_json_str_of(yyjson_obj_get(resource, "name"));
}

/* Reports whether the desired resource equals the stored one after defaulting. Returns false if
 * uncertain. */
static bool is_same(const struct tt_type *type, yyjson_mut_val *desired, yyjson_val *stored)
{
    yyjson_val *key, *val;
    size_t i, n, given_count = 0;
    yyjson_obj_foreach(stored, i, n, key, val)
    {
        yyjson_mut_val *given = tt_json_member(desired, tt_json_str_of(key));
        const struct tt_field *field = tt_type_field(type, tt_json_str_of(key));
        if (field == NULL || !(given != NULL ? tt_json_same(given, val)
                                             : tt_json_iequal(field->default_value, val))) {
            return false;
        }
        given_count += given != NULL;
    }
    return given_count == yyjson_mut_obj_size(desired);
}

/* Returns the stored resource of this name, or NULL. */
static struct item *find_item(struct trimmer *trimmer, struct tt_str name)
{
    struct item *items = trimmer->items;
    if (trimmer->next < trimmer->count && tt_str_eq(name_of(items[trimmer->next].stored), name)) {
        return &items[trimmer->next];
    }
    if (trimmer->by_name == NULL) {
        trimmer->by_name = tt_map_new(trimmer->count + 1, NULL);
        for (size_t i = 0; i < trimmer->count; i++) {
            int r = tt_map_set(trimmer->by_name, name_of(items[i].stored), &items[i], NULL);
            TT_ASSERT(r == TT_OK); /* the map is sized for all items */
        }
    }
    return tt_map_get(trimmer->by_name, name);
}

/* Matches desired and stored resources of type `type`. Returns false if one is reordered or
 * duplicated. */
static bool pair_up(struct trimmer *trimmer, const struct tt_type *type, yyjson_mut_val *list)
{
    yyjson_mut_val *resource;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, resource)
    {
        struct tt_str name = tt_json_mut_str_of(yyjson_mut_obj_get(resource, "name"));
        struct item *item = name.len > 0 ? find_item(trimmer, name) : NULL;
        if (item == NULL) {
            continue;
        }
        if (item < &trimmer->items[trimmer->next]) {
            return false;
        }
        trimmer->next = (size_t)(item - trimmer->items) + 1;
        if (!tt_may_vary(item->stored) && is_same(type, resource, item->stored)) {
            item->desired = trimmer->kept.len > 0 ? resource : NULL;
            trimmer->kept = trimmer->kept.len > 0 ? trimmer->kept : name;
        }
    }
    return true;
}

/* Copies `object`, replacing the member `name` with `instead`. Returns NULL if the arena is full or
 * `instead` is NULL. */
static yyjson_mut_val *copy_replacing(yyjson_mut_doc *doc, yyjson_val *object, const char *name,
                                      yyjson_mut_val *instead)
{
    yyjson_mut_val *copy = yyjson_mut_obj(doc);
    yyjson_val *key, *val;
    size_t i, n;
    yyjson_obj_foreach(object, i, n, key, val)
    {
        bool is_replaced = yyjson_equals_str(key, name);
        if (!yyjson_mut_obj_add(copy, yyjson_val_mut_copy(doc, key),
                                is_replaced ? instead : yyjson_val_mut_copy(doc, val))) {
            return NULL;
        }
    }
    return copy;
}

/* Copies the stored Stack without the trimmed resources. Returns NULL if the arena is full. */
static yyjson_mut_val *trim_stored(const struct trimmer *trimmer, yyjson_mut_doc *doc,
                                   yyjson_val *stored)
{
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    for (size_t i = 0; i < trimmer->count; i++) {
        const struct item *item = &trimmer->items[i];
        if (item->desired == NULL &&
            !yyjson_mut_arr_append(list, yyjson_val_mut_copy(doc, item->stored))) {
            return NULL;
        }
    }
    return copy_replacing(doc, stored, "spec",
                          copy_replacing(doc, yyjson_obj_get(stored, "spec"), "resources", list));
}

/* Rotates the list once, dropping the trimmed resources, which appear in the order of `items`. */
static void trim_desired(const struct trimmer *trimmer, yyjson_mut_val *list)
{
    size_t next = 0;
    for (size_t left = yyjson_mut_arr_size(list); left > 0; left--) {
        yyjson_mut_val *resource = yyjson_mut_arr_remove_first(list);
        while (next < trimmer->count && trimmer->items[next].desired == NULL) {
            next++;
        }
        if (next < trimmer->count && trimmer->items[next].desired == resource) {
            next++;
        } else {
            (void)yyjson_mut_arr_append(list, resource); /* does not allocate */
        }
    }
    TT_ASSERT(yyjson_mut_arr_size(list) > 0);
}

int tt_edit_trim(const struct tt_object *desired, yyjson_val *stored, struct tt_object *ret_old,
                 struct tt_str *ret_kept, struct tt_err *err)
{
    TT_ASSERT(tt_kind_is_stack(desired->kind));
    const struct tt_type *type = tt_path_type(desired->kind->type, TT_STR("spec.resources"));
    yyjson_mut_val *list = tt_json_mut_get(desired->root, "spec.resources");
    yyjson_val *before = tt_json_get(stored, "spec.resources"), *val;
    struct trimmer trimmer = {.count = yyjson_arr_size(before)};
    size_t i, n;
    if (trimmer.count == 0 || yyjson_mut_arr_size(list) == 0) {
        return TT_OK;
    }
    yyjson_mut_doc *doc = tt_json_new(desired->arena);
    trimmer.items = tt_arena_alloc(desired->arena, trimmer.count * sizeof *trimmer.items);
    if (doc == NULL || trimmer.items == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    yyjson_arr_foreach(before, i, n, val)
    {
        /* Reading a nested Stack's parameters needs the resources that they reference. */
        if (tt_str_eq_c(tt_json_get_str(val, "object.kind"), "Stack") && tt_may_vary(val)) {
            return TT_OK;
        }
        trimmer.items[i] = (struct item){.stored = val};
    }
    bool is_in_order = pair_up(&trimmer, type->item, list);
    tt_map_free(trimmer.by_name);
    if (!is_in_order) {
        return TT_OK;
    }
    yyjson_mut_val *root = trim_stored(&trimmer, doc, stored);
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    trim_desired(&trimmer, list);
    *ret_kept = trimmer.kept;
    yyjson_mut_doc_set_root(doc, root);
    *ret_old = (struct tt_object){
        .kind = desired->kind, .arena = desired->arena, .doc = doc, .root = root};
    return TT_OK;
}

const bool *tt_edit_find(const struct tt_object *stack, const struct tt_graph *before,
                         const struct tt_graph *after, struct tt_arena *arena)
{
    bool *is_edited = tt_arena_alloc(arena, after->resource_count * sizeof *is_edited);
    yyjson_mut_val *resource;
    size_t i, n;
    if (is_edited == NULL) {
        return NULL;
    }
    memset(is_edited, 0, after->resource_count * sizeof *is_edited);
    yyjson_mut_arr_foreach(tt_json_mut_get(stack->root, "spec.resources"), i, n, resource)
    {
        struct tt_str name = tt_json_mut_get_str(resource, "name");
        const struct tt_stack_resource *old = tt_graph_find(before, name),
                                       *current = tt_graph_find(after, name);
        if (current == NULL && tt_template_find(after, name) != NULL) {
            continue; /* instances are always checked */
        }
        if (current == NULL) {
            return NULL;
        }
        is_edited[current - after->resources] =
            old == NULL || !tt_json_same(yyjson_mut_obj_get(resource, "object"), old->object);
    }
    return is_edited;
}

/* Returns the serialized size in bytes, or a value above any object limit on overflow. */
static size_t size_of(yyjson_mut_val *object)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    tt_json_mut_write(&text, object);
    return tt_buf_ok(&text) ? text.len : SIZE_MAX / 2;
}

bool tt_stack_change_needs_full(const struct tt_stack_change *change)
{
    if (!change->is_trimmed || change->kind != TT_STACK_UPDATE) {
        return change->is_trimmed && change->kind != TT_STACK_UNCHANGED;
    }
    return change->item->value.bytes.len + size_of(change->desired.root) >
           TT_OBJECT_SIZE_MAX + size_of(change->old.root);
}

#include "model/stack/retention.h"

#define RETAIN  "retain"
#define PROTECT "protect"
#define RELEASE "release"
enum {
    ANNOTATION_SIZE_MAX = 128 << 10, /* half the 256 KiB limit of all annotations */
    RECORD_SIZE_MAX = TT_OBJECT_KEY_SIZE_MAX + sizeof PROTECT,
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 64 << 20,
};

static struct tt_str annotation_of(const struct tt_object *stack)
{
    return tt_json_mut_str_of(tt_json_member(tt_json_mut_get(stack->root, "metadata.annotations"),
                                             TT_STR(TT_STACK_RETAINED)));
}

/* Parses the annotation's next record, such as "retain/configmaps//default/web/". Returns false at
 * the end. Slashes separate the fields because no name contains one, whereas a Role may be named
 * "a, b". */
static bool next_record(struct tt_str *records, struct tt_str *ret_setting,
                        struct tt_object_ref *ret_ref)
{
    return records->len > 0 && tt_str_cut(records, '/', ret_setting) &&
           tt_str_cut(records, '/', &ret_ref->resource) &&
           tt_str_cut(records, '/', &ret_ref->group) && tt_str_cut(records, '/', &ret_ref->ns) &&
           tt_str_cut(records, '/', &ret_ref->name);
}

static void add_record(struct tt_buf *records, const char *setting, const struct tt_object_ref *ref)
{
    tt_buf_printf(records, "%s/%.*s/%.*s/%.*s/%.*s/", setting, TT_STR_ARG(ref->resource),
                  TT_STR_ARG(ref->group), TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
}

/* Reports whether the resource still manages the entry's object. */
static bool keeps_object(const struct tt_stack_resource *resource,
                         const struct tt_inventory_entry *entry)
{
    struct tt_stack_resource bound;
    if (resource == NULL) {
        return false;
    }
    bound = *resource;
    tt_graph_bind(&bound, &entry->ref, entry->base_name);
    return tt_is_same_object(&bound.ref, &entry->ref);
}

static bool is_listed(const struct tt_graph *graph, const struct tt_inventory_entry *entry)
{
    return keeps_object(tt_graph_find(graph, entry->name), entry) ||
           tt_graph_find_object(graph, &entry->ref) != NULL;
}

/* Returns what `index` holds for a setting of an object, or NULL. */
static void *look_up(const struct tt_map *index, const char *setting,
                     const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, RECORD_SIZE_MAX);
    add_record(&key, setting, ref);
    return tt_buf_ok(&key) ? tt_map_get(index, tt_buf_view(&key)) : NULL;
}

/* Returns an index of the first entry of each object, for row_of. The caller frees it. */
static struct tt_map *index_rows(const struct tt_inventory *inventory)
{
    struct tt_map *rows = tt_map_new(inventory->count + 1, NULL);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, RECORD_SIZE_MAX);
    for (size_t i = inventory->count; i-- > 0;) {
        tt_buf_reset(&key);
        add_record(&key, "", &inventory->items[i].ref);
        TT_IGNORE(tt_map_set(rows, tt_buf_view(&key), &inventory->items[i], NULL)); /* all fit */
    }
    return rows;
}

/* Returns the object's inventory entry, or NULL. */
static const struct tt_inventory_entry *row_of(const struct tt_map *rows,
                                               const struct tt_object_ref *ref)
{
    return look_up(rows, "", ref);
}

/* Copies the existing records whose objects are still in the inventory and not listed in the new
 * spec, and all releases. */
static void keep_records(const struct tt_retention_edit *edit, const struct tt_map *rows,
                         struct tt_str records, struct tt_buf *ret_records)
{
    struct tt_object_ref ref;
    struct tt_str setting;
    while (next_record(&records, &setting, &ref)) {
        const struct tt_inventory_entry *entry = row_of(rows, &ref);
        if (tt_str_eq_c(setting, RELEASE)) {
            add_record(ret_records, RELEASE, &ref);
        } else if (entry != NULL && !is_listed(edit->after, entry)) {
            add_record(ret_records, tt_str_eq_c(setting, RETAIN) ? RETAIN : PROTECT, &ref);
        }
    }
}

/* The document's depth bounds the recursion. */
bool tt_retention_protects(yyjson_val *stack, bool only_deleted)
{
    yyjson_val *item;
    size_t i, n;
    if (only_deleted && tt_str_eq_c(tt_json_get_str(stack, "spec.deletionPolicy"), "Retain")) {
        return false;
    }
    yyjson_arr_foreach(tt_json_get(stack, "spec.resources"), i, n, item)
    {
        yyjson_val *object = yyjson_obj_get(item, "object");
        bool is_skipped =
            only_deleted && tt_str_eq_c(tt_json_get_str(item, "deletionPolicy"), "Retain");
        if (yyjson_is_true(yyjson_obj_get(item, "protect")) ||
            (!is_skipped && tt_str_eq_c(tt_json_get_str(object, "kind"), "Stack") &&
             tt_retention_protects(object, only_deleted))) {
            return true;
        }
    }
    return false;
}

/* Reports whether the resource is a nested Stack that can be removed only because its manifest
 * retains its protected resources. The stored Stack may not have that setting yet. */
static bool relies_on_retain(const struct tt_stack_resource *resource)
{
    return resource->kind != NULL && tt_kind_is_stack(resource->kind) &&
           tt_retention_protects(resource->object, false) &&
           !tt_retention_protects(resource->object, true);
}

static bool has_settings(const struct tt_stack_resource *resource)
{
    return resource->is_retained || resource->is_protected || relies_on_retain(resource);
}

/* Returns the entry of the resource's object, or NULL. `own` is the entry with the resource's name,
 * which alone identifies the object if its kind is no longer served. */
static const struct tt_inventory_entry *entry_of(const struct tt_map *rows,
                                                 const struct tt_stack_resource *resource,
                                                 const struct tt_inventory_entry *own)
{
    if (resource->ref.name.len == 0) {
        return own->item != NULL ? own : NULL;
    }
    return own->item != NULL && keeps_object(resource, own) ? own : row_of(rows, &resource->ref);
}

/* Records the settings of an old resource that is being removed. Its object's row may have the name
 * of an earlier resource. */
static int record_resource(const struct tt_retention_edit *edit, const struct tt_map *rows,
                           const struct tt_stack_resource *resource, struct tt_buf *records,
                           struct tt_err *err)
{
    struct tt_inventory_entry own;
    int r = tt_inventory_get(edit->version, edit->arena, &edit->stack, resource->name, &own, err);
    const struct tt_inventory_entry *entry = r == TT_OK ? entry_of(rows, resource, &own) : NULL;
    if (entry == NULL || is_listed(edit->after, entry)) {
        return r;
    }
    if (resource->is_protected && edit->is_by_user) { /* a successor, which no spec names */
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "stacks." TT_STACK_GROUP ": resource %.*s is protected, and this change "
                       "would delete %.*s: set protect: false first",
                       TT_STR_ARG(resource->name), TT_STR_ARG(entry->ref.name));
    }
    if (resource->is_retained && !entry->is_retained) {
        add_record(records, RETAIN, &entry->ref);
    }
    if ((resource->is_protected && !entry->is_protected) || relies_on_retain(resource)) {
        add_record(records, PROTECT, &entry->ref);
    }
    return TT_OK;
}

/* Returns the name of the item of spec.resources for a row named NAME, NAME[KEY] or NAME@OBJECT. */
static struct tt_str item_name(struct tt_str row_name)
{
    size_t size = 0;
    while (size < row_name.len && row_name.ptr[size] != '[' && row_name.ptr[size] != '@') {
        size++;
    }
    return tt_str_head(row_name, size);
}

static bool retains_or_protects(yyjson_mut_val *item)
{
    return tt_str_eq_c(tt_json_mut_get_text(item, "deletionPolicy"), "Retain") ||
           yyjson_mut_is_true(yyjson_mut_obj_get(item, "protect"));
}

/* Reports whether the old spec has retention settings, but could not be expanded to a graph. */
static bool has_unread_settings(const struct tt_retention_edit *edit, const struct tt_object *old)
{
    yyjson_mut_arr_iter items =
        yyjson_mut_arr_iter_with(tt_json_mut_get(old->root, "spec.resources"));
    yyjson_mut_val *item;
    while (edit->before->resources == NULL && (item = yyjson_mut_arr_iter_next(&items)) != NULL) {
        if (retains_or_protects(item)) {
            return true;
        }
    }
    return false;
}

/* Retains the removed objects to which a setting of an unreadable spec may apply (ADR 0751). A row
 * that matches no item by name may belong to a renamed resource. */
static void record_by_name(const struct tt_retention_edit *edit, const struct tt_object *old,
                           const struct tt_inventory *rows, struct tt_buf *records)
{
    yyjson_mut_val *list = tt_json_mut_get(old->root, "spec.resources"), *item;
    struct tt_map *items = tt_map_new(yyjson_mut_arr_size(list), NULL);
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        TT_IGNORE(tt_map_set(items, tt_json_mut_get_text(item, "name"), item, NULL)); /* all fit */
    }
    for (i = 0; i < rows->count; i++) {
        const struct tt_inventory_entry *entry = &rows->items[i];
        item = tt_map_get(items, item_name(entry->name));
        if ((item == NULL || retains_or_protects(item)) && !entry->is_retained &&
            !entry->is_protected && !is_listed(edit->after, entry)) {
            add_record(records, RETAIN, &entry->ref);
        }
    }
    tt_map_free(items);
}

static bool put_annotation(struct tt_object *object, struct tt_str records)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    if (records.len == 0) {
        (void)tt_json_remove(annotations, TT_STR(TT_STACK_RETAINED)); /* may be absent */
        return true;
    }
    if (!yyjson_mut_is_obj(annotations)) {
        annotations = yyjson_mut_obj(object->doc);
        if (!tt_json_set(object->doc, object->root, "metadata.annotations", annotations)) {
            return false;
        }
    }
    return tt_json_put_str(object->doc, annotations, TT_STR(TT_STACK_RETAINED), records);
}

/* Reports whether the Stack has any retention settings. Most have none. */
static bool has_retention(const struct tt_retention_edit *edit, const struct tt_object *old)
{
    bool is_any = annotation_of(old).len > 0;
    for (uint32_t i = 0; !is_any && i < edit->before->resource_count; i++) {
        is_any = has_settings(&edit->before->resources[i]);
    }
    return is_any;
}

int tt_retention_record(const struct tt_retention_edit *edit, const struct tt_object *old,
                        struct tt_object *object, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf records;
    struct tt_inventory rows = {0};
    tt_buf_init(&records, ANNOTATION_SIZE_MAX);
    bool is_unread = has_unread_settings(edit, old);
    int r = is_unread || has_retention(edit, old)
                ? tt_inventory_read(edit->version, edit->arena, &edit->stack, &rows, err)
                : TT_OK;
    struct tt_map *index = index_rows(&rows);
    keep_records(edit, index, annotation_of(old), &records);
    for (uint32_t i = 0; r == TT_OK && rows.count > 0 && i < edit->before->resource_count; i++) {
        const struct tt_stack_resource *resource = &edit->before->resources[i];
        r = has_settings(resource) ? record_resource(edit, index, resource, &records, err) : r;
    }
    tt_map_free(index);
    if (is_unread) {
        record_by_name(edit, old, &rows, &records);
    }
    if (r == TT_OK && (!tt_buf_ok(&records) || !put_annotation(object, tt_buf_view(&records)))) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "too many retained resources are removed from the stack at once: remove "
                       "them in several steps");
    }
    return r;
}

int tt_retention_keep(const struct tt_object *old, struct tt_object *object, struct tt_err *err)
{
    return put_annotation(object, old != NULL ? annotation_of(old) : TT_STR(""))
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
}

int tt_retention_record_deletion(struct tt_version *version, const struct tt_kinds *kinds,
                                 struct tt_object *stack, struct tt_err *err)
{
    static const struct tt_graph empty;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_graph graph = {0};
    struct tt_issues issues;
    yyjson_doc *doc = NULL;
    yyjson_mut_val *spec = yyjson_mut_obj_get(stack->root, "spec");
    tt_arena_hold_secret(scratch);
    tt_issues_init(&issues, scratch);
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    if (spec == NULL) {
        return TT_OK;
    }
    tt_json_mut_write(&text, spec);
    const struct tt_retention_edit edit = {
        .version = version,
        .arena = scratch,
        .stack = {tt_object_namespace(stack), tt_object_name(stack)},
        .before = &graph,
        .after = &empty};
    int r = tt_json_read(scratch, tt_buf_view(&text), &doc, NULL);
    const struct tt_graph_source source = {.arena = scratch,
                                           .kinds = kinds,
                                           .ns = edit.stack.ns,
                                           .is_refs_only = true,
                                           .spec = r == TT_OK ? yyjson_doc_get_root(doc) : NULL};
    /* A spec becomes invalid if a kind is no longer served. Its graph still has the resources. */
    if (r != TT_OK || tt_graph_read(&source, &issues, &graph, NULL) == TT_ETOOLARGE) {
        graph = empty; /* it may be incomplete */
    }
    return tt_retention_record(&edit, stack, stack, err);
}

static struct tt_str stored_annotation_of(yyjson_val *stack)
{
    return tt_json_str_of(
        yyjson_obj_get(tt_json_get(stack, "metadata.annotations"), TT_STACK_RETAINED));
}

void tt_retention_add_release(struct tt_buf *releases, const struct tt_object_ref *ref)
{
    add_record(releases, RELEASE, ref);
}

bool tt_retention_has_release(const struct tt_buf *releases, const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf record;
    tt_buf_init(&record, RECORD_SIZE_MAX);
    add_record(&record, RELEASE, ref);
    return releases->len > 0 && tt_str_find_str(tt_buf_view(releases), tt_buf_view(&record)) >= 0;
}

void tt_retention_get_releases(yyjson_val *stack, struct tt_buf *releases)
{
    struct tt_str setting, records = stored_annotation_of(stack);
    struct tt_object_ref ref;
    while (next_record(&records, &setting, &ref)) {
        if (tt_str_eq_c(setting, RELEASE)) {
            add_record(releases, RELEASE, &ref);
        }
    }
}

int tt_retention_record_releases(struct tt_object *stack, const struct tt_buf *releases,
                                 struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf records;
    tt_buf_init(&records, ANNOTATION_SIZE_MAX);
    if (releases->len == 0 && tt_buf_ok(releases)) {
        return TT_OK;
    }
    tt_buf_str(&records, tt_buf_view(releases));
    tt_buf_str(&records, annotation_of(stack));
    return tt_buf_ok(releases) && tt_buf_ok(&records) &&
                   put_annotation(stack, tt_buf_view(&records))
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE,
                         "too many objects of the stack cannot be deleted: remove their resources "
                         "in several steps");
}

struct tt_map *tt_retention_index(yyjson_val *stack)
{
    struct tt_str setting, records = stored_annotation_of(stack);
    struct tt_map *index = records.len > 0 ? tt_map_new(records.len, NULL) : NULL;
    struct tt_object_ref ref;
    for (struct tt_str rest = records; next_record(&rest, &setting, &ref); records = rest) {
        struct tt_str record = tt_str_head(records, records.len - rest.len);
        TT_IGNORE(tt_map_set(index, record, index, NULL)); /* all fit */
    }
    return index;
}

void tt_retention_apply(const struct tt_map *index, struct tt_inventory_entry *entry)
{
    if (index != NULL) {
        entry->is_retained |= look_up(index, RETAIN, &entry->ref) != NULL ||
                              look_up(index, RELEASE, &entry->ref) != NULL;
        entry->is_protected |= look_up(index, PROTECT, &entry->ref) != NULL;
    }
}

/* Searches the inventory rows: those of one Stack for a managed object, and all rows for a
 * Namespace or a CustomResourceDefinition. A row counts only while its object exists.
 *
 * Failure: an unreadable row, or Stacks nested too deeply to follow, reject the deletion. */
#include "api/admission/protection.h"

#include "api/admission/capacity.h"
#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/plugins/auth/access_key.h"
#include "api/admission/plugins/infra/stack_resource.h"
#include "api/admission/seal.h"
#include "base/map.h"
#include "model/crd/crd.h"
#include "model/lookup/item.h"
#include "model/object/renames.h"
#include "model/object/secret.h"
#include "model/stack/retention.h"

enum { NESTING_MAX = 8, ROW_CHUNK = 4 << 10, ROW_MAX = 4 << 20, NESTED_MAX = 1 << 20 };
enum { STACK_MAX = 64 << 20 }; /* bytes, for one parsed Stack */
/* A search that fails is not cached, because the result depends on its path. The searches that
 * share a cache stop following nested Stacks once failed ones have read this many bytes there. */
enum { FAILED_SIZE_MAX = 16 << 20 };
#define FAILED_SIZE_KEY TT_STR("")
#define ROWS            "t/" TT_STACK_TABLE "/"

/* An inventory row whose object exists. */
struct row {
    struct tt_stack_id stack;
    struct tt_inventory_entry entry;
};
struct search {
    struct tt_version *version;      /* borrowed */
    const struct tt_object_ref *ref; /* borrowed; the object being deleted; may be NULL */
    struct tt_admission *admission;  /* borrowed; only for authorization */
    struct tt_buf *releases;         /* borrowed; see tt_authorize_inventory; may be NULL */
    struct tt_str needle;            /* skips the rows without this text; "": none */
    unsigned depth;                  /* of nested Stacks */
    struct tt_map *seen;             /* borrowed; the Stacks that visit_stack has reached */
    struct tt_map *cache;            /* borrowed; see check_cached and end_search; may be NULL */
    uint64_t *nested_size;           /* borrowed; bytes read at a depth above 0 */
    uint64_t *scanned_size;          /* borrowed; may be NULL */
    int (*visit)(const struct search *search, const struct row *row, struct tt_err *err);
};

static bool is_resource(const struct tt_object_ref *ref, const char *group, const char *resource)
{
    return tt_str_eq_c(ref->resource, resource) && tt_str_eq_c(ref->group, group);
}

static int visit_item(const struct search *search, struct tt_arena *arena,
                      const struct tt_item *item, struct tt_err *err)
{
    struct row row;
    struct tt_str name = tt_str_skip(item->key, sizeof ROWS - 1);
    if (!tt_str_cut(&name, '.', &row.stack.ns) || !tt_str_cut(&name, '.', &row.stack.name)) {
        return TT_OK;
    }
    int r = tt_inventory_get(search->version, arena, &row.stack, name, &row.entry, err);
    bool exists = r == TT_OK && row.entry.item != NULL &&
                  tt_object_item(search->version, &row.entry.ref) != NULL;
    return exists ? search->visit(search, &row, err) : r;
}

/* Visits the rows of one Stack, of all Stacks in a namespace if `name` is empty, or of all Stacks
 * if `ns` is empty too. */
static int each_row(const struct search *search, struct tt_str ns, struct tt_str name,
                    struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ROW_CHUNK, ROW_MAX);
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&from, ROWS "%.*s%s%.*s%s", TT_STR_ARG(ns), ns.len > 0 ? "." : "",
                  TT_STR_ARG(name), name.len > 0 ? "." : "");
    if (!tt_buf_ok(&from)) {
        return TT_OK; /* no Stack has so long a name */
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    int r = tt_scan_new(search->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        if (search->scanned_size != NULL) {
            *search->scanned_size += item->value.bytes.len;
        }
        if (search->depth > 0) {
            *search->nested_size += item->value.bytes.len;
        }
        if (search->needle.len == 0 || tt_str_find_str(item->value.bytes, search->needle) >= 0) {
            tt_arena_reset(arena);
            r = visit_item(search, arena, item, err);
        }
    }
    return r;
}

/* Reports whether the Stack `ref` is stored with deletionPolicy: Retain. Returns false if it
 * cannot be read. The write needs no compare, because removing that policy is authorized too. */
static bool is_retaining_stack(const struct tt_admission *admission,
                               const struct tt_object_ref *ref)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ROW_CHUNK, STACK_MAX);
    const struct tt_item *item = tt_version_get(admission->version, admission_key(admission, ref));
    struct tt_str text;
    yyjson_doc *doc = NULL;
    return item != NULL && tt_item_text(item, admission->sealer, arena, &text, NULL) == TT_OK &&
           tt_renames_read(arena, text, &doc, NULL) == TT_OK &&
           tt_str_eq_c(tt_json_get_str(yyjson_doc_get_root(doc), "spec.deletionPolicy"), "Retain");
}

static uintptr_t failed_size(const struct search *search)
{
    return search->cache != NULL ? (uintptr_t)tt_map_get(search->cache, FAILED_SIZE_KEY) : 0;
}

/* Visits the rows of the Stack `ref` once. Several inventories can list the same Stack, so
 * following every path would take exponential time. Authorization skips a retaining Stack. */
static int visit_stack(const struct search *search, const struct tt_object_ref *ref,
                       struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf id;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&id, "/%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    if (tt_map_get(search->seen, tt_buf_view(&id)) != NULL ||
        (search->cache != NULL && tt_map_get(search->cache, tt_buf_view(&id)) != NULL)) {
        return TT_OK;
    }
    if (failed_size(search) >= FAILED_SIZE_MAX) {
        return TT_FAIL(
            err, TT_ECONFLICT,
            "the stack %.*s/%.*s was not checked: unblock the deletion of other stacks first",
            TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    }
    if (search->depth > NESTING_MAX ||
        tt_map_set(search->seen, tt_buf_view(&id), search->seen, NULL) != TT_OK) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "the stack %.*s/%.*s is nested too deeply to check: delete it first",
                       TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    }
    return search->admission != NULL && is_retaining_stack(search->admission, ref)
               ? TT_OK
               : each_row(search, ref->ns, ref->name, err);
}

/* Continues the search in the inventory of the row's object, if that is a Stack. */
static int visit_nested(const struct search *search, const struct row *row, struct tt_err *err)
{
    struct search nested = *search;
    nested.depth++;
    return is_resource(&row->entry.ref, TT_STACK_GROUP, TT_STACK_PLURAL)
               ? visit_stack(&nested, &row->entry.ref, err)
               : TT_OK;
}

/* Records the result `r` in the cache, frees search->seen and returns `r`. After a success, later
 * searches skip all Stacks that this one has reached. Their keys start with a slash. */
static int end_search(const struct search *search, int r, struct tt_err *err)
{
    size_t cursor = 0;
    struct tt_str id;
    void *value;
    if (search->cache != NULL && r != TT_OK && *search->nested_size > 0) {
        uintptr_t size = failed_size(search) + (uintptr_t)*search->nested_size;
        if (tt_map_set(search->cache, FAILED_SIZE_KEY, (void *)size, NULL) != TT_OK) {
            r = TT_WRAP(err, r, "the cache of inventories is full");
        }
    }
    while (search->cache != NULL && r == TT_OK && tt_map_next(search->seen, &cursor, &id, &value)) {
        r = tt_map_set(search->cache, id, search->cache, err);
    }
    tt_map_free(search->seen);
    return r;
}

/* Visits the rows like each_row, for a search whose visitor follows nested Stacks. */
static int each_nested_row(struct search search, struct tt_str ns, struct tt_str name,
                           struct tt_err *err)
{
    uint64_t nested_size = 0;
    search.seen = tt_map_new(NESTED_MAX, NULL);
    search.nested_size = &nested_size;
    return end_search(&search, each_row(&search, ns, name, err), err);
}

static int reject(const struct row *row, struct tt_err *err)
{
    const struct tt_object_ref *ref = &row->entry.ref;
    return TT_FAIL(err, TT_ECONFLICT,
                   "%.*s %.*s%s%.*s is protected: set protect: false on resource %.*s of the stack "
                   "%.*s/%.*s first",
                   TT_STR_ARG(row->entry.kind), TT_STR_ARG(ref->ns), ref->ns.len > 0 ? "/" : "",
                   TT_STR_ARG(ref->name), TT_STR_ARG(row->entry.name), TT_STR_ARG(row->stack.ns),
                   TT_STR_ARG(row->stack.name));
}

static int reject_any(const struct search *search, const struct row *row, struct tt_err *err)
{
    return row->entry.is_protected ? reject(row, err) : visit_nested(search, row, err);
}

/* Rejects the deletion if the row's object is the deleted object, or is in that Namespace or of
 * that CustomResourceDefinition, whose name is "<resource>.<group>". */
static int reject_contained(const struct search *search, const struct row *row, struct tt_err *err)
{
    const struct tt_object_ref *deleted = search->ref, *ref = &row->entry.ref;
    struct tt_str group = deleted->name, resource = TT_STR("");
    bool is_contained =
        tt_is_same_object(ref, deleted) ||
        (is_resource(deleted, "", "namespaces") && tt_str_eq(ref->ns, deleted->name)) ||
        (is_resource(deleted, TT_DEFINITION_GROUP, TT_DEFINITION_RESOURCE) &&
         tt_str_cut(&group, '.', &resource) && tt_str_eq(ref->resource, resource) &&
         tt_str_eq(ref->group, group));
    return is_contained && row->entry.is_protected ? reject(row, err) : TT_OK;
}

/* Writes the cache key of an object in a Stack's inventory. */
static void cache_key(const struct tt_stack_id *stack, const struct tt_object_ref *ref,
                      struct tt_buf *key)
{
    tt_buf_init(key, 4 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(key, "%.*s.%.*s.%.*s/%.*s/%.*s/%.*s", TT_STR_ARG(stack->ns),
                  TT_STR_ARG(stack->name), TT_STR_ARG(ref->group), TT_STR_ARG(ref->resource),
                  TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
}

static int cache_row(const struct search *search, const struct row *row, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    cache_key(&row->stack, &row->entry.ref, &key);
    return row->entry.is_protected ? tt_map_set(search->cache, tt_buf_view(&key),
                                                (void *)(uintptr_t)row->entry.item, err)
                                   : TT_OK;
}

/* Visits the row that protects search->ref in the Stack's inventory, if there is one. The cache
 * maps each protected object to its row. A key with an empty reference marks a scanned Stack, and
 * its value is the cache itself unless the scan failed. */
static int check_cached(const struct search *search, const struct tt_stack_id *stack,
                        struct tt_err *err)
{
    const struct tt_object_ref none = {TT_STR(""), TT_STR(""), TT_STR(""), TT_STR("")};
    TT_AUTO_BUF struct tt_buf marker;
    TT_AUTO_BUF struct tt_buf key;
    cache_key(stack, &none, &marker);
    cache_key(stack, search->ref, &key);
    void *state = tt_map_get(search->cache, tt_buf_view(&marker));
    if (state == NULL) {
        struct search all = *search;
        all.visit = cache_row;
        int r = each_row(&all, stack->ns, stack->name, NULL);
        state = r == TT_OK ? (void *)search->cache : search->version;
        r = tt_map_set(search->cache, tt_buf_view(&marker), state, err);
        if (r != TT_OK) {
            return r;
        }
    }
    if (state != search->cache) {
        return TT_FAIL(err, TT_ECORRUPT, "cannot read the inventory of the stack %.*s/%.*s",
                       TT_STR_ARG(stack->ns), TT_STR_ARG(stack->name));
    }
    const struct tt_item *item = tt_map_get(search->cache, tt_buf_view(&key));
    if (item == NULL) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ROW_CHUNK, ROW_MAX);
    return visit_item(search, arena, item, err);
}

/* Reports whether `name` can be that of a namespace or a Stack. An annotation can be any text, and
 * one with dots would select a part of another Stack's rows. */
static bool is_label(struct tt_str name)
{
    return name.len > 0 && name.len < TT_OBJECT_KEY_SIZE_MAX && tt_str_find(name, '.') < 0;
}

int tt_protection_check(struct tt_version *version, const struct tt_protection_target *target,
                        struct tt_err *err)
{
    const struct tt_object_ref *ref = &target->ref;
    const struct search any = {.version = version,
                               .ref = ref,
                               .cache = target->cache,
                               .scanned_size = target->scanned_size,
                               .visit = reject_any};
    const struct search contained = {.version = version,
                                     .ref = ref,
                                     .needle = TT_STR("\"protect\":true"),
                                     .cache = target->cache,
                                     .scanned_size = target->scanned_size,
                                     .visit = reject_contained};
    bool is_namespace = is_resource(ref, "", "namespaces");
    struct tt_str name = target->stack, ns = TT_STR("");
    int r = TT_OK;
    if (is_namespace || is_resource(ref, TT_DEFINITION_GROUP, TT_DEFINITION_RESOURCE)) {
        r = each_row(&contained, TT_STR(""), TT_STR(""), err);
    } else if (name.len > 0 && tt_str_cut(&name, '/', &ns) && is_label(ns) && is_label(name)) {
        r = target->cache != NULL ? check_cached(&contained, &(struct tt_stack_id){ns, name}, err)
                                  : each_row(&contained, ns, name, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (is_namespace) {
        return each_nested_row(any, ref->name, TT_STR(""), err);
    }
    return target->checks_inventory && is_resource(ref, TT_STACK_GROUP, TT_STACK_PLURAL)
               ? each_nested_row(any, ref->ns, ref->name, err)
               : TT_OK;
}

/* Requires permission to delete the row's object and what that deletes in turn. Skips the objects
 * in search->ref, the deleted Namespace, if there is one. */
static int authorize_row(const struct search *search, const struct row *row, struct tt_err *err)
{
    const struct tt_object_ref *ref = &row->entry.ref;
    if (row->entry.is_retained || (search->ref != NULL && tt_str_eq(ref->ns, search->ref->name))) {
        return TT_OK;
    }
    if (!admission_writer_may(search->admission, "delete", ref)) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "deleting the stack %.*s/%.*s requires permission to delete its "
                       "resource %.*s",
                       TT_STR_ARG(row->stack.ns), TT_STR_ARG(row->stack.name),
                       TT_STR_ARG(row->entry.name));
    }
    int r = admission_authorize_stored_deletion(search->admission, row->entry.name, ref, err);
    r = r == TT_OK ? visit_nested(search, row, err) : r;
    if (search->releases == NULL || (r != TT_EFORBIDDEN && r != TT_ECONFLICT)) {
        return r;
    }
    /* Records each Stack that fails, because another path to it would skip it as seen. */
    tt_retention_add_release(search->releases, ref);
    return tt_str_eq(ref->ns, row->stack.ns) ? r : TT_OK;
}

/* Authorizes the deletion of the Stack that has the row, which is in the deleted Namespace. */
static int authorize_contained(const struct search *search, const struct row *row,
                               struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                      row->stack.ns, row->stack.name};
    struct search rows = *search;
    rows.visit = authorize_row;
    return visit_stack(&rows, &ref, err);
}

int tt_authorize_inventory(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                           struct tt_buf *releases, struct tt_err *err)
{
    const struct search managed = {.version = admission->version,
                                   .releases = releases,
                                   .admission = admission,
                                   .scanned_size = admission->scanned_size,
                                   .visit = authorize_row};
    struct tt_err why;
    tt_err_init(&why);
    int r = admission_is_superuser(admission) ? TT_OK : each_nested_row(managed, ns, name, &why);
    return r == TT_OK
               ? r
               : TT_FAIL(err, r == TT_ECONFLICT ? TT_EFORBIDDEN : r, "%s", tt_err_cause(&why));
}

int tt_authorize_nested(struct tt_admission *admission, const struct tt_object_ref *ref,
                        struct tt_map *cache, struct tt_buf *releases, struct tt_err *err)
{
    uint64_t nested_size = 0;
    if (admission_is_superuser(admission)) {
        return TT_OK;
    }
    const struct search managed = {.version = admission->version,
                                   .admission = admission,
                                   .releases = releases,
                                   .seen = tt_map_new(NESTED_MAX, NULL),
                                   .cache = cache,
                                   .nested_size = &nested_size,
                                   .scanned_size = admission->scanned_size,
                                   .visit = authorize_row};
    struct tt_err why;
    tt_err_init(&why);
    int r = end_search(&managed, visit_stack(&managed, ref, &why), &why);
    if (r == TT_OK && releases != NULL && tt_retention_has_release(releases, ref)) {
        /* An earlier call has reached it through another namespace, and has cached it. */
        r = TT_FAIL(&why, TT_ECONFLICT,
                    "deleting the stack %.*s/%.*s requires permission to delete its objects",
                    TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    }
    return r == TT_OK
               ? r
               : TT_FAIL(err, r == TT_ECONFLICT ? TT_EFORBIDDEN : r, "%s", tt_err_cause(&why));
}

/* Reports whether an administrator revokes access or releases the objects of a Stack, which the
 * protection of a tenant's Stack must not prevent. Neither deletes data (ADR 0894). */
static bool is_containment(struct tt_admission *admission, const struct tt_object *object,
                           const struct tt_protection_target *target, bool orphans)
{
    const struct tt_object_ref *ref = &target->ref;
    struct tt_str name = target->stack, ns = TT_STR("");
    struct tt_str type = tt_json_mut_get_str(object->root, "type");
    bool is_credential =
        is_resource(ref, "", "secrets") &&
        (tt_str_eq_c(type, TT_TOKEN_SECRET_TYPE) || tt_str_eq_c(type, TT_ACCESS_KEY_TYPE));
    bool is_step = is_credential || is_resource(ref, TT_RBAC_GROUP, "rolebindings") ||
                   is_resource(ref, TT_RBAC_GROUP, "roles") ||
                   is_resource(ref, "", "serviceaccounts") ||
                   (orphans && is_resource(ref, TT_STACK_GROUP, TT_STACK_PLURAL));
    return is_step && admission->subject != NULL && tt_str_cut(&name, '/', &ns) && is_label(ns) &&
           tt_capacity_has_tenants(admission->version, ns) &&
           tt_capacity_is_administrator(admission);
}

int tt_admit_cascade(struct tt_admission *admission, const struct tt_object *object, bool orphans,
                     struct tt_err *err)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    const struct tt_protection_target target = {
        .ref = admission_ref(object),
        .stack = tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_STACK_ANNOTATION)),
        .scanned_size = admission->scanned_size};
    struct tt_err why;
    tt_err_init(&why);
    int r = is_containment(admission, object, &target, orphans)
                ? TT_OK
                : tt_protection_check(admission->version, &target, &why);
    if (r == TT_OK && is_resource(&target.ref, "", "namespaces") && admission->subject != NULL) {
        const struct search outside = {.version = admission->version,
                                       .ref = &target.ref,
                                       .admission = admission,
                                       .visit = authorize_contained};
        r = each_nested_row(outside, target.ref.name, TT_STR(""), &why);
    }
    return r == TT_OK ? r
                      : TT_FAIL(err, r == TT_ECONFLICT ? TT_EFORBIDDEN : r, "%s is forbidden: %s",
                                admission_title(object, admission->arena), tt_err_cause(&why));
}

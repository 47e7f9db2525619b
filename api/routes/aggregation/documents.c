/* Adds aggregated APIs to discovery documents from stored state alone, so that an unresponsive
 * extension API server cannot delay discovery. Aggregated groups follow this server's own, in order
 * of priority. A version that is not Available is listed as Stale, without resources. */
#include <stdlib.h>

#include "api/routes/aggregation/aggregation.h"
#include "lib/json/build.h"
#include "model/object/condition.h"

enum { ARENA_MAX = 128 << 20, DOCUMENT_SIZE_MAX = 32 << 20 };

/* ---- conversion ---- */

static yyjson_mut_val *strings_of(yyjson_mut_doc *doc, yyjson_val *resource, const char *name)
{
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    yyjson_arr_iter items = yyjson_arr_iter_with(yyjson_obj_get(resource, name));
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        if (yyjson_is_str(item)) {
            (void)yyjson_mut_arr_append(list, yyjson_val_mut_copy(doc, item));
        }
    }
    return list;
}

static yyjson_mut_val *kind_of(yyjson_mut_doc *doc, yyjson_val *resource)
{
    return TT_JSON_BUILD(
        doc, "{group: %, version: %, kind: %}", TT_IN(tt_json_get_text(resource, "group")),
        TT_IN(tt_json_get_text(resource, "version")), TT_IN(tt_json_get_text(resource, "kind")));
}

/* `resource` is NULL for the parent of a subresource that is not itself served. */
static yyjson_mut_val *convert_resource(yyjson_mut_doc *doc, struct tt_str name,
                                        yyjson_val *resource, bool is_namespaced)
{
    return TT_JSON_BUILD(
        doc,
        "{resource: %, responseKind: %, scope: %, singularResource: %, verbs: %, "
        "shortNames: %, categories: %, subresources: %}",
        TT_IN(name), TT_IN(kind_of(doc, resource)),
        TT_IN(tt_str_c(is_namespaced ? "Namespaced" : "Cluster")),
        TT_IN(tt_json_get_text(resource, "singularName")),
        TT_IN(strings_of(doc, resource, "verbs")), TT_IN(strings_of(doc, resource, "shortNames")),
        TT_IN(strings_of(doc, resource, "categories")), TT_IN(yyjson_mut_arr(doc)));
}

static yyjson_mut_val *find_named(yyjson_mut_val *list, const char *path, struct tt_str name)
{
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(list);
    yyjson_mut_val *item;
    while ((item = yyjson_mut_arr_iter_next(&items)) != NULL &&
           !tt_str_eq(tt_json_mut_get_text(item, path), name)) {
    }
    return item;
}

/* Adds the resource if it is a subresource exactly when `is_sub` is set. */
static bool add_resource(yyjson_mut_doc *doc, yyjson_mut_val *all, yyjson_val *resource,
                         bool is_sub)
{
    enum { RESOURCES_MAX = 512 };
    struct tt_str name = tt_json_get_text(resource, "name");
    ptrdiff_t slash = tt_str_find(name, '/');
    bool is_namespaced = yyjson_is_true(yyjson_obj_get(resource, "namespaced"));
    if (name.len == 0 || (slash >= 0) != is_sub) {
        return true;
    }
    struct tt_str own = is_sub ? tt_str_head(name, (size_t)slash) : name;
    yyjson_mut_val *parent = is_sub ? find_named(all, "resource", own) : NULL;
    if (parent == NULL) {
        parent = convert_resource(doc, own, is_sub ? NULL : resource, is_namespaced);
        if ((is_sub && yyjson_mut_arr_size(all) >= RESOURCES_MAX) ||
            !yyjson_mut_arr_append(all, parent)) {
            return false;
        }
    }
    return !is_sub ||
           yyjson_mut_arr_append(yyjson_mut_obj_get(parent, "subresources"),
                                 TT_JSON_BUILD(doc, "{subresource: %, responseKind: %, verbs: %}",
                                               TT_IN(tt_str_skip(name, own.len + 1)),
                                               TT_IN(kind_of(doc, resource)),
                                               TT_IN(strings_of(doc, resource, "verbs"))));
}

bool aggregation_convert_resources(struct tt_arena *arena, struct tt_str list, struct tt_buf *out)
{
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *all = yyjson_mut_arr(doc);
    yyjson_doc *read = NULL;
    bool ok = all != NULL && tt_json_read_strict(arena, list, &read, NULL) == TT_OK &&
              yyjson_is_obj(yyjson_doc_get_root(read));
    for (int is_sub = 0; ok && is_sub < 2; is_sub++) {
        yyjson_arr_iter items =
            yyjson_arr_iter_with(yyjson_obj_get(yyjson_doc_get_root(read), "resources"));
        for (yyjson_val *item; ok && (item = yyjson_arr_iter_next(&items)) != NULL;) {
            ok = add_resource(doc, all, item, is_sub);
        }
    }
    tt_json_mut_write(out, all);
    return ok && tt_buf_ok(out);
}

/* ---- APIServices ---- */

struct entry {
    struct tt_str name, group, version;
    int64_t group_priority, version_priority;
    bool is_available;
};
struct merge {
    struct api_request *rq;
    struct tt_version *version;
    struct tt_arena *arena;
    yyjson_mut_doc *doc;
    struct entry *entries;
    size_t count;
};

static int by_priority(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;
    if (a->group_priority != b->group_priority) {
        return a->group_priority > b->group_priority ? -1 : 1;
    }
    if (a->version_priority != b->version_priority) {
        return a->version_priority > b->version_priority ? -1 : 1;
    }
    return tt_str_cmp(a->name, b->name);
}

static void add_entry(struct merge *m, const struct tt_item *item, yyjson_val *root)
{
    struct entry entry = {tt_json_get_text(root, "metadata.name"),
                          tt_json_get_text(root, "spec.group"),
                          tt_json_get_text(root, "spec.version"),
                          tt_json_get_i64(root, "spec.groupPriorityMinimum", 0),
                          tt_json_get_i64(root, "spec.versionPriority", 0),
                          tt_condition_is_true(root, "Available")};
    if (api_service_find(m->version, entry.group, entry.version) != item ||
        tt_kinds_has_group_version(m->rq->kinds, entry.group, entry.version)) {
        return;
    }
    for (size_t i = 0; i < m->count; i++) { /* a group has the highest priority of its versions */
        struct entry *other = &m->entries[i];
        if (tt_str_eq(other->group, entry.group) && other->group_priority > entry.group_priority) {
            entry.group_priority = other->group_priority;
        } else if (tt_str_eq(other->group, entry.group)) {
            other->group_priority = entry.group_priority;
        }
    }
    m->entries[m->count++] = entry;
}

static int collect(struct merge *m, struct tt_err *err)
{
    const struct tt_str from = TT_STR(API_SERVICE_PREFIX), to = TT_STR(API_SERVICE_END);
    TT_AUTO(tt_scan) scan = NULL;
    m->entries = tt_arena_alloc(m->arena, (tt_version_count_range(m->version, from, to) + 1) *
                                              sizeof *m->entries);
    if (m->entries == NULL) {
        return api_no_memory(err);
    }
    int r = tt_scan_new(m->version, from, to, 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        yyjson_doc *doc = NULL;
        r = tt_json_read(m->arena, item->value.bytes, &doc, err);
        if (r == TT_OK) {
            add_entry(m, item, yyjson_doc_get_root(doc));
        }
    }
    qsort(m->entries, m->count, sizeof *m->entries, by_priority);
    return r;
}

/* ---- documents ---- */

static bool add_to_discovery(struct merge *m, yyjson_mut_val *root, const struct entry *entry)
{
    yyjson_mut_val *groups = yyjson_mut_obj_get(root, "items");
    yyjson_mut_val *group = find_named(groups, "metadata.name", entry->group);
    if (group == NULL) {
        group = TT_JSON_BUILD(m->doc, "{metadata: {name: %}, versions: %}", TT_IN(entry->group),
                              TT_IN(yyjson_mut_arr(m->doc)));
        (void)yyjson_mut_arr_append(groups, group); /* a NULL group fails below */
    }
    TT_AUTO_FREE char *key =
        tt_xasprintf(AGGREGATION_RESOURCES_PREFIX "%.*s", TT_STR_ARG(entry->name));
    const struct tt_item *row =
        entry->is_available ? tt_version_get(m->version, tt_str_c(key)) : NULL;
    struct tt_str resources = row != NULL ? row->value.bytes : TT_STR("[]");
    return yyjson_mut_arr_append(
        yyjson_mut_obj_get(group, "versions"),
        TT_JSON_BUILD(m->doc, "{version: %, freshness: %, resources: %}", TT_IN(entry->version),
                      TT_IN(tt_str_c(row != NULL ? "Current" : "Stale")),
                      TT_IN(yyjson_mut_rawn(m->doc, resources.ptr, resources.len))));
}

static yyjson_mut_val *version_of(struct merge *m, const struct entry *entry)
{
    TT_AUTO_FREE char *text =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(entry->group), TT_STR_ARG(entry->version));
    return TT_JSON_BUILD(m->doc, "{groupVersion: %, version: %}", TT_IN(text),
                         TT_IN(entry->version));
}

/* Adds the version to an APIGroup, which may lack its name and versions so far. */
static bool add_to_group(struct merge *m, yyjson_mut_val *group, const struct entry *entry)
{
    if (yyjson_mut_obj_get(group, "name") == NULL &&
        !(tt_json_put_str(m->doc, group, TT_STR("name"), entry->group) &&
          tt_json_put(m->doc, group, TT_STR("versions"), yyjson_mut_arr(m->doc)) &&
          tt_json_put(m->doc, group, TT_STR("preferredVersion"), version_of(m, entry)))) {
        return false;
    }
    return yyjson_mut_arr_append(yyjson_mut_obj_get(group, "versions"), version_of(m, entry));
}

static bool add(struct merge *m, enum aggregation_document document, const struct entry *entry)
{
    yyjson_mut_val *root = yyjson_mut_doc_get_root(m->doc);
    if (document == AGGREGATION_DISCOVERY) {
        return add_to_discovery(m, root, entry);
    }
    if (document == AGGREGATION_GROUP) {
        return !tt_str_eq(entry->group, m->rq->path.group) || add_to_group(m, root, entry);
    }
    if (document == AGGREGATION_GROUP_LIST) {
        yyjson_mut_val *groups = yyjson_mut_obj_get(root, "groups");
        yyjson_mut_val *group = find_named(groups, "name", entry->group);
        return add_to_group(m, group != NULL ? group : yyjson_mut_arr_add_obj(m->doc, groups),
                            entry);
    }
    TT_AUTO_FREE char *url = tt_xasprintf("/openapi/v3/apis/%.*s/%.*s", TT_STR_ARG(entry->group),
                                          TT_STR_ARG(entry->version));
    return !entry->is_available ||
           tt_json_put(m->doc, yyjson_mut_obj_get(root, "paths"),
                       tt_str_c(url + strlen("/openapi/v3/")),
                       TT_JSON_BUILD(m->doc, "{serverRelativeURL: %}", TT_IN(url)));
}

bool aggregation_is_used(const struct api_request *rq)
{
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    return tt_version_count_range(version, TT_STR(API_SERVICE_PREFIX), TT_STR(API_SERVICE_END)) > 0;
}

int aggregation_extend(struct api_request *rq, enum aggregation_document document,
                       struct tt_buf *buf, struct tt_err *err)
{
    if (!aggregation_is_used(rq)) {
        return TT_OK;
    }
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_MAX);
    struct merge m = {.rq = rq, .version = version, .arena = arena};
    struct tt_str text =
        buf->len > 0 ? tt_buf_view(buf) : TT_STR("{\"kind\":\"APIGroup\",\"apiVersion\":\"v1\"}");
    yyjson_doc *read = NULL;
    int r = collect(&m, err);
    if (r == TT_OK) {
        r = tt_json_read_large(arena, text, DOCUMENT_SIZE_MAX, &read, err);
    }
    if (r == TT_OK) {
        r = tt_json_mutable(arena, yyjson_doc_get_root(read), &m.doc, err);
    }
    for (size_t i = 0; r == TT_OK && i < m.count; i++) {
        r = add(&m, document, &m.entries[i]) ? TT_OK : api_no_memory(err);
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(m.doc);
    if (r == TT_OK && (document != AGGREGATION_GROUP || yyjson_mut_obj_get(root, "name") != NULL)) {
        tt_buf_reset(buf);
        tt_json_mut_write(buf, root);
    }
    return r;
}

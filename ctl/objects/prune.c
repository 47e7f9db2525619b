/* Lists each type in each namespace by label, page by page, and collects the applied objects that
 * no manifest names and no Stack or hub manages. Each is then deleted with its UID as a
 * precondition, so that an object recreated in the meantime is kept.
 *
 * An object that is already deleted is not an error. Any other failure ends the run, and the next
 * apply prunes the rest. */
#include "ctl/objects/prune.h"

#include "base/json.h"
#include "base/map.h"
#include "ctl/common/listing.h"
#include "ctl/common/targets.h"
#include "lib/http/uri.h"
#include "model/kinds/site/placed.h"
#include "model/object/selector.h"
#include "model/patch/three_way.h"

enum {
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 64 << 20,
    VICTIMS_MAX = 20000,
    KEY_SIZE_MAX = 1024,
    BODY_SIZE_MAX = 512,
};

struct victim {
    const struct ctl_resource *resource; /* borrowed */
    const char *ns;                      /* in the arena, as are name and uid */
    const char *name;
    const char *uid; /* precondition of the delete */
};
struct ctl_prune {
    struct tt_arena *arena;                   /* owned; holds the selector and victims' strings */
    const char *labels;                       /* borrowed; the selector as text */
    const struct tt_label_selector *selector; /* parsed from `labels`; never empty */
    struct tt_map *kept;                      /* keys are "group/plural/ns/name" */
    struct tt_map *namespaces;                /* namespaces of the manifests */
    struct victim *victims;                   /* owned; complete before the first delete */
    size_t count;                             /* at most VICTIMS_MAX */
};

int ctl_prune_new(const char *labels, struct ctl_prune **ret, struct tt_err *err)
{
    struct ctl_prune *prune = TT_NEW(struct ctl_prune);
    prune->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    prune->labels = labels;
    prune->kept = tt_map_new(CTL_MANIFEST_OBJECTS_MAX, NULL);
    prune->namespaces = tt_map_new(CTL_MANIFEST_OBJECTS_MAX, NULL);
    int r = tt_label_selector_parse(prune->arena, tt_str_c(labels), &prune->selector, err);
    if (r == TT_OK && tt_label_selector_empty(prune->selector)) {
        r = TT_FAIL(err, TT_EBADREQUEST,
                    "--prune requires a non-empty selector, such as -l app=web");
    }
    if (r != TT_OK) {
        ctl_prune_free(prune);
        return r;
    }
    *ret = prune;
    return TT_OK;
}

void ctl_prune_free(struct ctl_prune *prune)
{
    if (prune != NULL) {
        tt_map_free(prune->kept);
        tt_map_free(prune->namespaces);
        tt_arena_free(prune->arena);
        tt_free(prune->victims);
        tt_free(prune);
    }
}

int ctl_prune_check(const struct ctl_prune *prune, const struct ctl_manifest *manifest,
                    struct tt_err *err)
{
    for (size_t i = 0; i < manifest->count; i++) {
        const struct ctl_object *object = &manifest->items[i];
        if (!tt_label_selector_match(prune->selector,
                                     tt_json_mut_get(object->root, "metadata.labels"))) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "%s:%u: the labels do not match -l %s, so a later --prune would not "
                           "find the object (add the labels, or apply it separately)",
                           object->source, object->line, prune->labels);
        }
    }
    return TT_OK;
}

static void key_of(const struct ctl_resource *resource, struct tt_str ns, struct tt_str name,
                   struct tt_buf *key)
{
    tt_buf_init(key, KEY_SIZE_MAX);
    tt_buf_printf(key, "%.*s/%.*s/%.*s/%.*s", TT_STR_ARG(resource->group),
                  TT_STR_ARG(resource->plural), TT_STR_ARG(ns), TT_STR_ARG(name));
}

int ctl_prune_keep(struct ctl_prune *prune, const struct ctl_resource *resource, struct tt_str ns,
                   struct tt_str name, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    key_of(resource, ns, name, &key);
    int r = tt_map_set(prune->kept, tt_buf_view(&key), prune, err);
    if (r == TT_OK && ns.len > 0) {
        r = tt_map_set(prune->namespaces, ns, prune, err);
    }
    return r;
}

/* ---- collecting ---- */

static int collect(struct ctl_prune *prune, const struct ctl_resource *resource, yyjson_val *item,
                   struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    struct tt_str ns = tt_json_get_str(item, "metadata.namespace");
    struct tt_str name = tt_json_get_str(item, "metadata.name");
    struct tt_str uid = tt_json_get_str(item, "metadata.uid");
    yyjson_val *annotations = tt_json_get(item, "metadata.annotations");
    key_of(resource, ns, name, &key);
    if (tt_map_get(prune->kept, tt_buf_view(&key)) != NULL ||
        tt_json_get(item, "metadata.deletionTimestamp") != NULL ||
        yyjson_obj_get(annotations, TT_LAST_APPLIED) == NULL || tt_is_placed(item) ||
        yyjson_obj_get(annotations, TT_STACK_ANNOTATION) != NULL) { /* Stacks write both */
        return TT_OK;
    }
    struct victim victim = {resource, tt_arena_strndup(prune->arena, ns.ptr, ns.len),
                            tt_arena_strndup(prune->arena, name.ptr, name.len),
                            tt_arena_strndup(prune->arena, uid.ptr, uid.len)};
    if (prune->count == VICTIMS_MAX || victim.ns == NULL || victim.name == NULL ||
        victim.uid == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %d objects would be pruned", VICTIMS_MAX);
    }
    prune->victims = tt_xrealloc(prune->victims, (prune->count + 1) * sizeof prune->victims[0]);
    prune->victims[prune->count++] = victim;
    return TT_OK;
}

struct listed {
    struct ctl_prune *prune;             /* borrowed */
    const struct ctl_resource *resource; /* borrowed */
};

static int collect_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    const struct listed *listed = ctx;
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "items"));
    yyjson_val *item;
    int r = TT_OK;
    while (r == TT_OK && (item = yyjson_arr_iter_next(&iter)) != NULL) {
        r = collect(listed->prune, listed->resource, item, err);
    }
    return r;
}

static int list_one(struct ctl_prune *prune, const struct ctl_prune_run *run,
                    const struct ctl_resource *resource, struct tt_str ns, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    struct listed listed = {prune, resource};
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(resource, ns, TT_STR(""), &path);
    tt_buf_c(&path, "?labelSelector=");
    tt_uri_encode(&path, tt_str_c(prune->labels));
    tt_buf_char(&path, '&');
    const struct ctl_listing listing = {
        .path = tt_buf_view(&path), .page = collect_page, .ctx = &listed};
    return ctl_list_pages(run->session, &listing, err);
}

static int list_all(struct ctl_prune *prune, const struct ctl_prune_run *run, struct tt_err *err)
{
    int r = TT_OK;
    struct tt_str ns;
    void *value;
    for (size_t n = 0; r == TT_OK && tt_map_next(prune->namespaces, &n, &ns, &value);) {
        for (size_t i = 0; r == TT_OK && i < ctl_resources_count(run->resources); i++) {
            const struct ctl_resource *resource = ctl_resources_at(run->resources, i);
            if (resource->namespaced && resource->is_stored) {
                r = list_one(prune, run, resource, ns, err);
            }
        }
    }
    return r;
}

/* ---- deleting ---- */

static int delete_one(const struct ctl_prune_run *run, const struct victim *victim,
                      struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    tt_buf_init(&body, BODY_SIZE_MAX);
    ctl_resource_path(victim->resource, tt_str_c(victim->ns), tt_str_c(victim->name), &path);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "propagationPolicy", "Background");
    tt_json_object(&w, "preconditions");
    tt_json_c(&w, "uid", victim->uid);
    tt_json_object_end(&w);
    if (run->is_server_dry_run) {
        tt_json_array(&w, "dryRun");
        tt_json_c(&w, NULL, "All");
        tt_json_array_end(&w);
    }
    tt_json_object_end(&w);
    const struct ctl_request request = {
        .method = "DELETE", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    struct tt_err cause;
    tt_err_init(&cause);
    int r = ctl_send_json(run->session, &request, &response, &cause);
    if (r == TT_ENOTFOUND) {
        return TT_OK;
    }
    if (r != TT_OK) {
        *err = cause;
        return TT_WRAP(err, r, "prune %s", victim->name);
    }
    return TT_OK;
}

int ctl_prune_run(struct ctl_prune *prune, const struct ctl_prune_run *run, struct tt_err *err)
{
    int r = list_all(prune, run, err);
    for (size_t i = 0; r == TT_OK && i < prune->count; i++) {
        const struct victim *victim = &prune->victims[i];
        TT_AUTO_BUF struct tt_buf label;
        tt_buf_init(&label, KEY_SIZE_MAX);
        ctl_resource_label(victim->resource, tt_str_c(victim->name), &label);
        r = run->is_client_dry_run ? TT_OK : delete_one(run, victim, err);
        if (r == TT_OK) {
            run->pruned(run->ctx, tt_buf_view(&label));
        }
    }
    return r;
}

/* Happy path: the row exists and its object has the expected uid. An object that is being deleted
 * remains valid until its grace period expires, because a pod needs its token to shut down. */
#include "api/admission/token.h"

#include "base/clock.h"
#include "base/intmath.h"
#include "base/mem.h"
#include "model/lookup/item.h"

enum { CACHED_MAX = 1 << 16 };

/* Returns the Unix time after which the object no longer supports a token. */
static uint64_t valid_until_ms(yyjson_val *object)
{
    uint64_t end_ms = 0;
    struct tt_str text = tt_json_get_str(object, "metadata.deletionTimestamp");
    if (text.len == 0) {
        return UINT64_MAX;
    }
    return tt_time_parse(text, &end_ms) ? end_ms + (uint64_t)TT_TOKEN_SKEW_S * 1000 : 0;
}

static const struct tt_item *find_item(const struct tt_version *version, const char *resource,
                                       struct tt_str ns, struct tt_str name)
{
    const struct tt_object_ref ref = {TT_STR(""), tt_str_c(resource), ns, name};
    return tt_object_item(version, &ref);
}

int tt_token_find(const struct tt_token_source *source, const char *resource, struct tt_str ns,
                  struct tt_str name, yyjson_val **ret_object, struct tt_err *err)
{
    const struct tt_item *item = find_item(source->version, resource, ns, name);
    struct tt_str text;
    yyjson_doc *doc = NULL;
    *ret_object = NULL;
    if (!item) {
        return TT_OK;
    }
    int r = tt_item_text(item, source->sealer, source->arena, &text, err);
    if (r == TT_OK) {
        r = tt_json_read(source->arena, text, &doc, err);
    }
    if (r) {
        return r;
    }
    yyjson_val *object = yyjson_doc_get_root(doc);
    *ret_object = source->wall_ms > valid_until_ms(object) ? NULL : object;
    return TT_OK;
}

/* An object that a token may be bound to. */
struct bound {
    const char *resource;          /* plural name in the core group */
    const char *kind;              /* for messages */
    struct tt_str ns;              /* "" for a Node */
    struct tt_token_object object; /* not bound if the name is empty */
};
enum { BOUND_COUNT = 4 };

/* The node in a pod's token is informational, not a binding. */
static void list_bounds(const struct tt_account_token *token, struct bound out[BOUND_COUNT])
{
    static const struct tt_token_object none;
    out[0] = (struct bound){"serviceaccounts", "ServiceAccount", token->ns, token->account};
    out[1] = (struct bound){"pods", "Pod", token->ns, token->pod};
    out[2] = (struct bound){"secrets", "Secret", token->ns, token->secret};
    out[3] =
        (struct bound){"nodes", "Node", TT_STR(""), token->pod.name.len > 0 ? none : token->node};
}

/* What tokens need to know about one revision of an object. */
struct cached {
    uint64_t revision;
    uint64_t until_ms; /* see valid_until_ms */
    size_t uid_size;
    char uid[];
};

struct tt_map *tt_token_cache_new(void)
{
    return tt_map_new(CACHED_MAX, tt_free);
}

/* Adds an object to the cache, which is emptied first if it is full. NULL: it has expired. */
static void remember(struct tt_map *cache, const struct tt_item *item, yyjson_val *object)
{
    struct tt_str uid = tt_json_get_str(object, "metadata.uid"), key;
    struct cached *entry = tt_xcalloc(1, sizeof *entry + uid.len);
    *entry =
        (struct cached){item->mod_revision, object != NULL ? valid_until_ms(object) : 0, uid.len};
    memcpy(entry->uid, uid.len > 0 ? uid.ptr : "", uid.len);
    (void)tt_map_remove(cache, item->key); /* may be absent */
    bool is_full = tt_map_count(cache) == CACHED_MAX;
    void *value;
    for (size_t i = 0; is_full && tt_map_next(cache, &i, &key, &value);) {
        (void)tt_map_remove(cache, key); /* removes the current entry */
    }
    if (tt_map_set(cache, item->key, entry, NULL) != TT_OK) {
        tt_free(entry);
    }
}

static int check_one(const struct tt_token_source *source, struct tt_map *cache,
                     const struct bound *bound, struct tt_err *err)
{
    const struct tt_item *item =
        find_item(source->version, bound->resource, bound->ns, bound->object.name);
    const struct cached *entry = item != NULL ? tt_map_get(cache, item->key) : NULL;
    bool is_valid;
    if (entry != NULL && entry->revision == item->mod_revision) {
        is_valid = source->wall_ms <= entry->until_ms &&
                   tt_str_eq(tt_str(entry->uid, entry->uid_size), bound->object.uid);
    } else {
        yyjson_val *object = NULL;
        int r = tt_token_find(source, bound->resource, bound->ns, bound->object.name, &object, err);
        if (r) {
            return r;
        }
        if (item != NULL) {
            remember(cache, item, object);
        }
        is_valid = object && tt_str_eq(tt_json_get_str(object, "metadata.uid"), bound->object.uid);
    }
    return is_valid ? TT_OK
                    : TT_FAIL(err, TT_ENOTFOUND, "the bearer token is invalid: its %s was deleted",
                              bound->kind);
}

int tt_token_check_cached(const struct tt_token_source *source, struct tt_map *cache,
                          const struct tt_account_token *token, struct tt_err *err)
{
    struct bound bounds[BOUND_COUNT];
    list_bounds(token, bounds);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < BOUND_COUNT; i++) {
        if (bounds[i].object.name.len > 0) {
            r = check_one(source, cache, &bounds[i], err);
        }
    }
    return r;
}

uint64_t tt_token_stamp(const struct tt_version *version, const struct tt_account_token *token)
{
    struct bound bounds[BOUND_COUNT];
    list_bounds(token, bounds);
    uint64_t newest = 0;
    for (size_t i = 0; i < BOUND_COUNT; i++) {
        if (bounds[i].object.name.len == 0) {
            continue;
        }
        const struct tt_item *item =
            find_item(version, bounds[i].resource, bounds[i].ns, bounds[i].object.name);
        if (!item) {
            return 0;
        }
        newest = tt_u64_max(newest, item->mod_revision);
    }
    return newest;
}

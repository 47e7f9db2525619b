/* Loads the configurations in one scan. Key order puts mutating configurations first and sorts each
 * kind by name, which is the order in which Kubernetes calls them. */
#include "api/admission/webhooks.h"

#include "api/admission/context.h"
#include "api/admission/reviews/redact.h"
#include "base/hash.h"
#include "model/object/secret.h"

enum {
    ARENA_CHUNK = 64 << 10,
    ARENA_MAX = 16 * TT_WEBHOOKS_SIZE_MAX, /* text plus parsed form */
    ARENA_TRY_MAX = ARENA_MAX / 2,         /* leaves headroom for concurrent writes */
    PER_OBJECT_MAX = 1 << 16,              /* webhooks; more cannot fit in one object */
};

struct loader {
    struct tt_webhooks *webhooks; /* borrowed; receives the result */
    size_t capacity;              /* of webhooks->items */
};

static int read_webhook(struct loader *loader, const struct tt_item *item, yyjson_val *root,
                        size_t index, struct tt_err *err)
{
    struct tt_webhooks *webhooks = loader->webhooks;
    TT_ASSERT(webhooks->count < loader->capacity && index < PER_OBJECT_MAX);
    struct tt_webhook *webhook = &webhooks->items[webhooks->count++];
    *webhook = (struct tt_webhook){
        .name = tt_json_get_str(root, "name"),
        .id = item->mod_revision * PER_OBJECT_MAX + index,
        .root = root,
        .is_mutating = tt_str_starts(item->key, TT_STR(TT_WEBHOOKS_PREFIX "mutating")),
        .allows_reinvocation = tt_str_eq_c(tt_json_get_str(root, "reinvocationPolicy"), "IfNeeded"),
        .is_optional = tt_str_eq_c(tt_json_get_str(root, "failurePolicy"), "Ignore")};
    int r = tt_filter_read(webhooks->arena, root, "rules", &webhook->filter, err);
    return r ? r
             : tt_conditions_read(webhooks->arena, yyjson_obj_get(root, "matchConditions"),
                                  TT_EXPRESSION_OF_WEBHOOK, &webhook->conditions, err);
}

static bool grow(struct loader *loader, size_t count)
{
    struct tt_webhooks *webhooks = loader->webhooks;
    size_t needed = webhooks->count + count;
    if (needed <= loader->capacity) {
        return true;
    }
    struct tt_webhook *items =
        tt_arena_alloc(webhooks->arena, 2 * needed * sizeof *webhooks->items);
    if (items != NULL && webhooks->count > 0) {
        memcpy(items, webhooks->items, webhooks->count * sizeof *items);
    }
    webhooks->items = items;
    loader->capacity = 2 * needed;
    return items != NULL;
}

static uint64_t group_bits(struct tt_str group)
{
    if (tt_str_eq_c(group, "events.k8s.io")) { /* equivalent to Events in the core group */
        group = TT_STR("");
    }
    /* The groups without a domain, which have the most writes, share a bit only with each other. */
    return tt_str_eq_c(group, "*") ? UINT64_MAX
           : tt_str_find(group, '.') < 0
               ? 1
               : UINT64_C(2) << tt_fnv1a_str(TT_FNV_OFFSET_BASIS, group) % 63;
}

static void add_groups(struct tt_webhooks *webhooks, yyjson_val *policy)
{
    yyjson_arr_iter rules =
        yyjson_arr_iter_with(tt_json_get(policy, "spec.matchConstraints.resourceRules"));
    for (yyjson_val *rule; (rule = yyjson_arr_iter_next(&rules)) != NULL;) {
        yyjson_arr_iter groups = yyjson_arr_iter_with(yyjson_obj_get(rule, "apiGroups"));
        for (yyjson_val *group; (group = yyjson_arr_iter_next(&groups)) != NULL;) {
            webhooks->groups |= group_bits(tt_json_str_of(group));
        }
    }
}

bool tt_webhooks_affect(const struct tt_webhooks *webhooks, struct tt_str group)
{
    return webhooks->count > 0 || (webhooks->groups & group_bits(group)) != 0;
}

static int read_item(struct loader *loader, const struct tt_item *item, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    size_t i, n;
    yyjson_val *root;
    int r = tt_json_read(loader->webhooks->arena, item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    if (tt_policies_is_key(item->key)) {
        add_groups(loader->webhooks, yyjson_doc_get_root(doc));
        bool is_mutating = tt_str_starts(item->key, TT_STR(TT_WEBHOOKS_PREFIX "mutating"));
        return tt_policies_read(is_mutating ? &loader->webhooks->mutating
                                            : &loader->webhooks->policies,
                                loader->webhooks->arena, item->key, yyjson_doc_get_root(doc), err);
    }
    yyjson_val *list = yyjson_obj_get(yyjson_doc_get_root(doc), "webhooks");
    if (list != NULL && !grow(loader, yyjson_arr_size(list))) {
        return TT_FAIL(err, TT_ETOOLARGE, "too many webhooks");
    }
    yyjson_arr_foreach(list, i, n, root)
    {
        r = r ? r : read_webhook(loader, item, root, i, err);
    }
    return r;
}

/* Loads all configurations except the one with the key `skip_key`, which may be "". */
static int read_all(struct loader *loader, struct tt_version *version, struct tt_str skip_key,
                    struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf end;
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *item;
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(TT_STR(TT_WEBHOOKS_PREFIX), &end);
    int r = tt_scan_new(version, TT_STR(TT_WEBHOOKS_PREFIX), tt_buf_view(&end), 0, &scan, err);
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        r = tt_str_eq(item->key, skip_key) ? TT_OK : read_item(loader, item, err);
    }
    return r;
}

int tt_webhooks_refresh(struct tt_webhooks *webhooks, struct tt_version *version,
                        struct tt_err *err)
{
    uint64_t changed_at = tt_version_marked(version, TT_MARK_WEBHOOKS);
    if (webhooks->arena != NULL && webhooks->changed_at == changed_at) {
        return TT_OK;
    }
    tt_webhooks_fini(webhooks);
    webhooks->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    webhooks->changed_at = changed_at;
    struct loader loader = {.webhooks = webhooks};
    int r = read_all(&loader, version, TT_STR(""), err);
    if (r) {
        tt_webhooks_fini(webhooks);
        return TT_WRAP(err, r, "load admission webhooks");
    }
    return TT_OK;
}

void tt_webhooks_fini(struct tt_webhooks *webhooks)
{
    tt_arena_free(webhooks->arena);
    *webhooks = (struct tt_webhooks){.arena = NULL};
}

int tt_webhook_match(const struct tt_webhook *webhook, struct tt_admission *admission,
                     const struct tt_review *review, const struct tt_kind **ret_as,
                     struct tt_err *err)
{
    struct tt_evaluation evaluation;
    struct tt_err why;
    bool matches = true;
    int r = tt_filter_match(&webhook->filter, admission, review, ret_as, err);
    if (r || *ret_as == NULL || webhook->conditions.count == 0) {
        return r;
    }
    tt_err_init(&why);
    tt_evaluation_begin(&evaluation, admission, review, *ret_as);
    r = tt_evaluation_load(&evaluation, webhook->conditions.variables, &why);
    r = r ? r : tt_conditions_match(&webhook->conditions, &evaluation, &matches, &why);
    if (r == TT_OK && matches) {
        return TT_OK;
    }
    *ret_as = NULL;
    if (r == TT_OK || webhook->is_optional) {
        return TT_OK;
    }
    struct tt_str cause = admission_redact(admission, review, tt_str_c(tt_err_cause(&why)));
    return admission_reject(
        admission, TT_EFORBIDDEN,
        tt_arena_printf(admission->arena,
                        "cannot evaluate the matchConditions of webhook \"%.*s\": %.*s",
                        TT_STR_ARG(webhook->name), TT_STR_ARG(cause)),
        err);
}

/* Loads the object as it will be stored, together with the other configurations. */
static int try_load(struct loader *loader, struct tt_version *version,
                    const struct tt_object *object, struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR(TT_REVIEW_GROUP),
                                      .resource = object->kind->plural,
                                      .ns = TT_STR(""),
                                      .name = tt_object_name(object)};
    TT_AUTO_BUF struct tt_buf key;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&text, TT_SECRET_JSON_MAX);
    int r = tt_key_object(&key, &ref, err);
    tt_json_mut_write(&text, object->root);
    if (r || !tt_buf_ok(&text)) {
        return r ? r : TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    }
    /* Errors in other configurations must not block repairs, but the memory limit applies to
     * all. */
    r = read_all(loader, version, tt_buf_view(&key), NULL);
    const struct tt_item item = {.key = tt_buf_view(&key), .value = {.bytes = tt_buf_view(&text)}};
    return r == TT_ETOOLARGE
               ? TT_FAIL(err, r, "the configurations together exceed the memory limit")
               : read_item(loader, &item, err);
}

/* Every write waits until all configurations are loaded, so a stored one that fails to load would
 * block all writes. This check rejects it even if the schema misses the problem. */
int admission_webhooks_try(const struct tt_admission *admission, const struct tt_object *object,
                           struct tt_err *err)
{
    struct tt_webhooks webhooks = {.arena = tt_arena_new(ARENA_CHUNK, ARENA_TRY_MAX)};
    struct loader loader = {.webhooks = &webhooks};
    struct tt_err why;
    tt_err_init(&why);
    int r = try_load(&loader, admission->version, object, &why);
    tt_webhooks_fini(&webhooks);
    return r ? TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: the servers would be unable to load it: %s",
                       admission_title(object, admission->arena), tt_err_cause(&why))
             : TT_OK;
}

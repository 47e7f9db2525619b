/* The first failure allocates a list, so an admission without failures does no work here. The list
 * is an entry of reviews->completed, which frees it. That entry has no body, unlike a webhook's
 * call, and the code TT_EBUSY, which tt_reviews_find skips. */
#include "api/admission/policy/audit.h"

#include "base/elided.h"
#include "base/json.h"
#include "model/object/keys.h"

enum { ARENA_CHUNK = 4 << 10, ARENA_MAX = 8 << 20, MESSAGE_SIZE_MAX = 200, TEXT_SIZE_MAX = 4096 };

struct failure {
    struct failure *next;
    struct tt_str key;  /* of the object in the store */
    struct tt_str json; /* one element of the annotation */
};
struct failures {
    struct tt_webhook_call call; /* its arena holds everything */
    struct failure *first;
    size_t count; /* including those that were taken */
};

/* Returns the link to the list's entry, or the final link if there is none. */
static struct tt_webhook_call **link_of(struct tt_reviews *reviews)
{
    struct tt_webhook_call **link = &reviews->completed;
    while (*link != NULL && (*link)->body.ptr != NULL) {
        link = &(*link)->next;
    }
    return link;
}

static struct failures *get_or_create(struct tt_reviews *reviews)
{
    struct tt_webhook_call **link = link_of(reviews);
    if (*link == NULL) {
        struct tt_arena *arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
        struct failures *failures = tt_arena_alloc(arena, sizeof *failures);
        TT_ASSERT(failures != NULL); /* first allocation in a large arena */
        *failures = (struct failures){.call = {.arena = arena, .code = TT_EBUSY}};
        *link = &failures->call;
    }
    return TT_CONTAINER_OF(*link, struct failures, call);
}

static struct tt_str keep(struct failures *failures, const struct tt_buf *buf)
{
    const char *copy =
        tt_buf_ok(buf) ? tt_arena_strndup(failures->call.arena, buf->ptr, buf->len) : NULL;
    return copy != NULL ? tt_str(copy, buf->len) : TT_STR("");
}

static void write_failure(struct tt_buf *out, const struct tt_policy_binding *binding,
                          const struct tt_policy_rule *rule, bool is_error)
{
    struct tt_str message = is_error || rule == NULL ? TT_STR("the policy could not be evaluated")
                                                     : tt_json_get_str(rule->root, "message");
    struct tt_json_writer w;
    yyjson_val *action;
    size_t i, n;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "message",
                message.len > 0 ? TT_ELIDED(message, MESSAGE_SIZE_MAX)
                                : TT_STR("failed expression"));
    tt_json_str(&w, "policy", binding->policy->name);
    tt_json_str(&w, "binding", binding->name);
    tt_json_u64(&w, "expressionIndex", rule != NULL ? (size_t)(rule - binding->policy->rules) : 0);
    tt_json_array(&w, "validationActions");
    yyjson_arr_foreach(yyjson_obj_get(binding->spec, "validationActions"), i, n, action)
    {
        tt_json_str(&w, NULL, tt_json_str_of(action));
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}

void admission_audit_add(struct tt_reviews *reviews, const struct tt_policy_binding *binding,
                         const struct tt_policy_rule *rule, const struct tt_review *review,
                         bool is_error)
{
    const struct tt_kind *kind = review->kind->stored != NULL ? review->kind->stored : review->kind;
    const struct tt_object_ref ref = {kind->group, kind->plural,
                                      kind->namespaced ? review->ns : TT_STR(""), review->name};
    TT_AUTO_BUF struct tt_buf key;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, TEXT_SIZE_MAX);
    if (reviews->is_dry_run || tt_key_object(&key, &ref, NULL) != TT_OK) {
        return;
    }
    struct failures *failures = get_or_create(reviews);
    if (failures->count == TT_POLICY_AUDIT_FAILURES_MAX) {
        return;
    }
    write_failure(&json, binding, rule, is_error);
    struct failure **link = &failures->first;
    for (; *link != NULL; link = &(*link)->next) { /* a pass may admit an object repeatedly */
        if (tt_str_eq((*link)->key, tt_buf_view(&key)) &&
            tt_str_eq((*link)->json, tt_buf_view(&json))) {
            return;
        }
    }
    const struct failure kept = {.key = keep(failures, &key), .json = keep(failures, &json)};
    if (kept.key.len > 0 && kept.json.len > 0 &&
        (*link = tt_arena_alloc(failures->call.arena, sizeof kept)) != NULL) {
        **link = kept;
        failures->count++;
    }
}

struct tt_str tt_policy_audit_take(struct tt_reviews *reviews, struct tt_str *key, size_t size_max)
{
    struct tt_webhook_call *call = reviews != NULL ? *link_of(reviews) : NULL;
    if (call == NULL) {
        return TT_STR("");
    }
    struct failures *failures = TT_CONTAINER_OF(call, struct failures, call);
    TT_AUTO_BUF struct tt_buf detail;
    tt_buf_init(&detail, size_max + 2 * TEXT_SIZE_MAX);
    for (struct failure **link = &failures->first; *link != NULL;) {
        const struct failure *at = *link;
        *key = key->len > 0 ? *key : at->key;
        if (!tt_str_eq(at->key, *key)) {
            link = &(*link)->next;
            continue;
        }
        if (detail.len > 0 && detail.len + at->json.len + 2 > size_max) {
            break;
        }
        tt_buf_char(&detail, detail.len == 0 ? '[' : ',');
        tt_buf_str(&detail, at->json);
        *link = at->next;
    }
    if (detail.len == 0) {
        return TT_STR("");
    }
    tt_buf_char(&detail, ']');
    return keep(failures, &detail);
}

void tt_policy_audit_reset(struct tt_reviews *reviews)
{
    struct tt_webhook_call **link = link_of(reviews), *call = *link;
    if (call != NULL) {
        *link = call->next;
        tt_arena_free(call->arena);
    }
}

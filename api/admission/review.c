/* Mutating policies and then webhooks run in order, each with the output of the previous one. Those
 * with reinvocationPolicy IfNeeded are called again if the object changed after their turn.
 * Validating webhooks run in parallel: all their calls are recorded before the attempt ends.
 *
 * Every attempt replays the responses received so far. Only calls and responses are retained, so
 * the object that was validated is the object that is written.
 *
 * Failure: an unreachable webhook rejects the request unless its failurePolicy is Ignore. A call
 * that was not sent because of a concurrency limit is retried, never skipped. An exhausted arena
 * rejects the request regardless of any failurePolicy. */
#include "api/admission/review.h"

#include "api/admission/chain.h"
#include "api/admission/context.h"
#include "api/admission/policy/mutating.h"
#include "api/admission/review_text.h"
#include "api/admission/reviews/equivalent.h"
#include "api/admission/reviews/redact.h"
#include "api/admission/seal.h"
#include "base/siphash.h"
#include "lib/json/patch.h"
#include "model/object/secret.h"

enum {
    BODY_MAX = 3 * TT_SECRET_JSON_MAX,
    TIMEOUT_S_DEFAULT = 10,
    ROUNDS = 2, /* of mutating webhooks: all, then reinvocations */
};

static int no_memory(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the object is too large to send to admission webhooks");
}

/* ---- responses ---- */

static void warn(struct tt_reviews *reviews, yyjson_val *warnings)
{
    size_t i, n;
    yyjson_val *warning;
    yyjson_arr_foreach(warnings, i, n, warning)
    {
        struct tt_str text = tt_json_str_of(warning);
        if (reviews->warnings != NULL && text.len > 0) {
            tt_issues_add(reviews->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""), "%.*s",
                          TT_STR_ARG(text));
        }
    }
}

static int call_failed(struct tt_admission *admission, const struct tt_webhook *webhook,
                       const char *why, struct tt_err *err)
{
    if (webhook->is_optional) {
        return TT_OK;
    }
    return admission_reject(
        admission, TT_EINTERNAL,
        tt_arena_printf(admission->arena,
                        "Internal error occurred: failed calling webhook \"%.*s\": %s",
                        TT_STR_ARG(webhook->name), why),
        err);
}

static int denied(struct tt_admission *admission, const struct review_request *request,
                  const struct review_response *response, struct tt_err *err)
{
    const struct tt_webhook *webhook = request->webhook;
    struct tt_str why =
        admission_redact(admission, request->review,
                         response->message.len > 0 ? response->message : response->reason);
    const char *text = tt_arena_printf(
        admission->arena, "admission webhook \"%.*s\" denied the request%s%.*s",
        TT_STR_ARG(webhook->name), why.len > 0 ? ": " : " without explanation", TT_STR_ARG(why));
    return admission_reject(admission, response->code, text, err);
}

/* Applies a webhook's verdict. Sets *ret_patch to "" if the object is unchanged. */
static int handle_response(struct tt_admission *admission, const struct review_request *request,
                           const struct tt_webhook_call *call, struct tt_str *ret_patch,
                           struct tt_err *err)
{
    struct review_response response;
    *ret_patch = TT_STR("");
    if (call->code != TT_OK) {
        return call_failed(admission, request->webhook, call->message, err);
    }
    review_read(admission->arena, call, &response);
    if (response.problem != NULL) {
        return call_failed(admission, request->webhook, response.problem, err);
    }
    warn(admission->reviews, response.warnings);
    if (!response.is_allowed) {
        return denied(admission, request, &response, err);
    }
    *ret_patch = request->webhook->is_mutating ? response.patch : TT_STR("");
    return TT_OK;
}

/* Applies the webhook's response to this request, or records a pending call if there is none. */
static int consult(struct tt_admission *admission, const struct review_request *request,
                   struct tt_str *ret_patch, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_webhook_call probe = {.webhook_id = request->webhook->id,
                                    .ns_hash = tt_keyed_hash(request->review->ns)};
    tt_buf_init(&body, BODY_MAX);
    probe.version = review_write(&body, request, admission, &probe.uid_end);
    if (!tt_buf_ok(&body)) {
        return no_memory(err);
    }
    probe.body = tt_buf_view(&body);
    const struct tt_webhook_call *call = tt_reviews_find(admission->reviews, &probe);
    if (call != NULL) {
        return handle_response(admission, request, call, ret_patch, err);
    }
    yyjson_val *root = request->webhook->root;
    const struct tt_webhook_options options = {
        .client = yyjson_obj_get(root, "clientConfig"),
        .name = request->webhook->name,
        .timeout_s = (uint32_t)tt_json_get_i64(root, "timeoutSeconds", TIMEOUT_S_DEFAULT),
        .is_secret = tt_kind_is_sealed(request->review->kind)};
    return tt_reviews_enqueue(admission->reviews, &probe, &options, err);
}

/* Sets request->as, which is NULL if the webhook does not apply. Otherwise replaces request->review
 * with *ret_review, which has the objects in that version. */
static int match(struct tt_admission *admission, struct review_request *request,
                 struct tt_review *ret_review, struct tt_err *err)
{
    const struct tt_webhook *webhook = request->webhook;
    struct tt_err why __attribute__((uninitialized));
    int r = tt_filter_match(&webhook->filter, admission, request->review, &request->as, err);
    if (r != TT_OK || request->as == NULL) {
        return r;
    }
    tt_err_init(&why);
    r = admission_present(admission, request->review, request->as, ret_review, &why);
    if (r != TT_OK) {
        request->as = NULL;
        return r == TT_EINTERNAL ? call_failed(admission, webhook, tt_err_cause(&why), err)
                                 : TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    request->review = ret_review;
    return webhook->conditions.count > 0
               ? tt_webhook_match(webhook, admission, ret_review, &request->as, err)
               : TT_OK;
}

/* ---- mutation ---- */

/* A webhook may change an object's content, but not its identity. */
static int check_identity(const struct tt_object *object, const struct tt_review *review,
                          struct tt_err *err)
{
    struct tt_str ns = tt_object_namespace(object);
    return tt_str_eq(tt_object_name(object), review->name) &&
                   (ns.len == 0 || tt_str_eq(ns, review->ns))
               ? TT_OK
               : TT_FAIL(err, TT_EINTERNAL, "it changes the object's name or namespace");
}

static int patch_object(struct tt_object *object, const struct tt_review *review,
                        struct tt_str text, struct tt_err *err)
{
    yyjson_mut_doc *patch = NULL;
    struct tt_issues ignored; /* unknown fields are pruned, as in Kubernetes */
    yyjson_mut_val *root = object->root;
    tt_issues_init(&ignored, object->arena);
    int r = tt_json_parse(object->arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &patch, err);
    if (r == TT_OK) {
        r = tt_json_patch(object->doc, root, yyjson_mut_doc_get_root(patch), &root, err);
    }
    if (r) {
        return r;
    }
    object->root = root;
    yyjson_mut_doc_set_root(object->doc, root);
    if (!tt_json_put_str(object->doc, root, TT_STR("apiVersion"), object->kind->api_version)) {
        return no_memory(err);
    }
    r = tt_object_adopt(object, TT_FIELDS_IGNORE, &ignored, err);
    return r ? r : check_identity(object, review, err);
}

/* Consults one mutating webhook and applies its patch. */
static int mutate_with(struct tt_admission *admission, const struct tt_webhook *webhook,
                       struct tt_review *review, struct tt_object *object, size_t *changes,
                       struct tt_err *err)
{
    struct tt_str patch = TT_STR("");
    struct tt_err why;
    struct review_request request = {.webhook = webhook, .review = review};
    review->doc = object->doc;
    review->object = object->root;
    struct tt_review presented;
    int r = match(admission, &request, &presented, err);
    if (r == TT_OK && request.as != NULL) {
        r = consult(admission, &request, &patch, err);
    }
    tt_err_init(&why);
    if (r || patch.len == 0) {
        return r;
    }
    ++*changes;
    bool is_converted = admission_needs_conversion(review, request.as);
    struct tt_object converted = {.kind = request.as,
                                  .arena = admission->arena,
                                  .doc = presented.doc,
                                  .root = presented.object};
    bool is_patched =
        patch_object(is_converted ? &converted : object, review, patch, &why) == TT_OK;
    if (is_patched && is_converted) {
        r = admission_convert_back(admission, &converted, object, err);
    }
    review->object = object->root;
    if (is_patched) {
        return r;
    }
    struct tt_str cause = admission_redact(admission, review, tt_str_c(tt_err_cause(&why)));
    /* The object may be partially patched, so fail even if the webhook is optional. */
    return admission_reject(
        admission, TT_EINTERNAL,
        tt_arena_printf(admission->arena,
                        "Internal error occurred: the patch of webhook \"%.*s\" cannot be "
                        "applied: %.*s",
                        TT_STR_ARG(webhook->name), TT_STR_ARG(cause)),
        err);
}

int tt_review_mutate(struct tt_admission *admission, struct tt_review *review,
                     struct tt_object *object, bool *ret_changed, struct tt_err *err)
{
    *ret_changed = false;
    const struct tt_webhooks *webhooks = admission->reviews ? admission->reviews->webhooks : NULL;
    size_t count = 0;
    while (webhooks != NULL && count < webhooks->count && webhooks->items[count].is_mutating) {
        count++;
    }
    if (webhooks == NULL || count + webhooks->mutating.binding_count == 0) {
        return TT_OK;
    }
    size_t failure_count = tt_arena_failure_count(admission->arena);
    struct tt_mutating mutating = {
        .admission = admission, .review = review, .object = object, .can_wait = true};
    /* Value of mutating.changes after each webhook. */
    size_t *seen = tt_arena_alloc(admission->arena, (count + 1) * sizeof *seen);
    int r = seen != NULL ? TT_OK : no_memory(err);
    for (size_t round = 0; r == TT_OK && round < ROUNDS; round++) {
        r = tt_mutating_round(&mutating, err);
        for (size_t i = 0; r == TT_OK && i < count; i++) {
            const struct tt_webhook *webhook = &webhooks->items[i];
            if (round == 0 || (webhook->allows_reinvocation && seen[i] != mutating.changes)) {
                r = mutate_with(admission, webhook, review, object, &mutating.changes, err);
                seen[i] = mutating.changes;
            }
        }
    }
    *ret_changed = mutating.changes > 0;
    return admission_check_memory(admission, failure_count, r, err);
}

/* ---- validation ---- */

static int consult_one(struct tt_admission *admission, const struct tt_webhook *webhook,
                       const struct tt_review *review, struct tt_err *err)
{
    struct tt_str patch = TT_STR("");
    struct review_request request = {.webhook = webhook, .review = review};
    struct tt_review presented;
    int r = match(admission, &request, &presented, err);
    if (r == TT_OK && request.as != NULL) {
        r = consult(admission, &request, &patch, err);
    }
    return r || patch.len == 0
               ? r
               : call_failed(admission, webhook,
                             "it returned a patch, but this request cannot be mutated", err);
}

/* Records all calls before waiting for any of them. A known rejection is returned immediately. */
static int consult_all(struct tt_admission *admission, const struct tt_review *review,
                       bool is_mutating, struct tt_err *err)
{
    const struct tt_webhooks *webhooks = admission->reviews->webhooks;
    bool is_pending = false;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < webhooks->count; i++) {
        if (webhooks->items[i].is_mutating == is_mutating) {
            r = consult_one(admission, &webhooks->items[i], review, err);
        }
        is_pending |= r == TT_EPENDING;
        r = r == TT_EPENDING ? TT_OK : r;
    }
    return r == TT_OK && is_pending ? TT_FAIL(err, TT_EPENDING, "waiting for admission webhooks")
                                    : r;
}

int tt_review_validate(struct tt_admission *admission, const struct tt_review *review,
                       struct tt_err *err)
{
    if (admission->reviews == NULL) {
        return TT_OK;
    }
    size_t failure_count = tt_arena_failure_count(admission->arena);
    int r = admission_policies(admission, review, err); /* first, because they need no call */
    if (r == TT_OK) {
        r = consult_all(admission, review, false, err);
    }
    return admission_check_memory(admission, failure_count, r, err);
}

int tt_review_readonly(struct tt_admission *admission, struct tt_review *review, struct tt_err *err)
{
    if (admission->reviews == NULL) {
        return TT_OK;
    }
    size_t failure_count = tt_arena_failure_count(admission->arena);
    int r = consult_all(admission, review, true, err);
    if (r == TT_OK) {
        r = tt_review_validate(admission, review, err);
    }
    return admission_check_memory(admission, failure_count, r, err);
}

/* Mutating webhooks are called in order, each with the output of the previous one. Those with
 * reinvocationPolicy IfNeeded are called again if the object changed after their turn. Validating
 * webhooks run in parallel: all their calls are recorded before the attempt ends.
 *
 * Every attempt replays the responses received so far. Only calls and responses are retained, so
 * the object that was validated is the object that is written.
 *
 * Failure: an unreachable webhook rejects the request unless its failurePolicy is Ignore. A call
 * that was not sent because of a concurrency limit is retried, never skipped. */
#include "api/admission/review.h"

#include "api/admission/context.h"
#include "api/admission/review_text.h"
#include "api/admission/seal.h"
#include "lib/json/patch.h"

enum {
    ARENA_CHUNK = 8 << 10,
    /* Fits two copies of the object, its patch and a response, all parsed. */
    ARENA_MAX = 4 * TT_OBJECT_GROWN_MAX + 4 * TT_WEBHOOK_ANSWER_SIZE_MAX,
    BODY_MAX = 3 * TT_OBJECT_GROWN_MAX,
    TIMEOUT_S_DEFAULT = 10,
    PORT_DEFAULT = 443,
    EXPRESSION_WORK = 500000, /* steps; about 20 ms */
    ROUNDS = 2, /* of mutating webhooks: all, then reinvocations */
};

/* ---- calls ---- */

struct tt_webhook_call *tt_webhook_call_new(void)
{
    struct tt_arena *arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct tt_webhook_call *call = tt_arena_alloc(arena, sizeof *call);
    TT_ASSERT(call != NULL); /* first allocation in a large arena */
    memset(call, 0, sizeof *call);
    call->arena = arena;
    return call;
}

void tt_webhook_call_free(struct tt_webhook_call *call)
{
    if (call != NULL) {
        tt_arena_free(call->arena);
    }
}

static void free_all(struct tt_webhook_call *calls)
{
    while (calls != NULL) {
        struct tt_webhook_call *next = calls->next;
        tt_webhook_call_free(calls);
        calls = next;
    }
}

void tt_reviews_begin(struct tt_reviews *reviews, const struct tt_webhooks *webhooks)
{
    for (const struct tt_webhook_call *call = reviews->wanted; call != NULL; call = call->next) {
        reviews->count--;
        reviews->size -= call->body.len;
    }
    free_all(TT_TAKE(reviews->wanted));
    reviews->webhooks = webhooks;
    reviews->work = EXPRESSION_WORK;
    reviews->refusal = TT_STR("");
}

struct tt_webhook_call *tt_reviews_take(struct tt_reviews *reviews)
{
    struct tt_webhook_call *call = reviews->wanted;
    if (call != NULL) {
        reviews->wanted = TT_TAKE(call->next);
    }
    return call;
}

void tt_reviews_answer(struct tt_reviews *reviews, struct tt_webhook_call *call)
{
    call->next = reviews->answered;
    reviews->answered = call;
}

void tt_reviews_forget(struct tt_reviews *reviews)
{
    free_all(TT_TAKE(reviews->wanted));
    free_all(TT_TAKE(reviews->answered));
    reviews->count = 0;
    reviews->size = 0;
}

void tt_reviews_fini(struct tt_reviews *reviews)
{
    tt_reviews_forget(reviews);
}

/* ---- requests ---- */

static struct tt_str keep(struct tt_arena *arena, struct tt_str text)
{
    char *copy = tt_arena_strndup(arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR_NONE;
}

/* Decodes a caBundle. An undecodable bundle is kept unchanged, so that no CA is trusted instead of
 * all system CAs. */
static struct tt_str decode_bundle(struct tt_arena *arena, struct tt_str encoded)
{
    if (encoded.len == 0) {
        return TT_STR("");
    }
    char *pem = tt_arena_alloc(arena, encoded.len);
    ptrdiff_t size = pem != NULL ? tt_base64_decode(encoded, pem, encoded.len) : -1;
    return size > 0 ? tt_str(pem, (size_t)size) : keep(arena, encoded);
}

bool tt_webhook_call_to(struct tt_webhook_call *call, yyjson_val *client)
{
    struct tt_arena *arena = call->arena;
    call->place = (struct tt_webhook_place){
        .url = keep(arena, tt_json_get_str(client, "url")),
        .ns = keep(arena, tt_json_get_str(client, "service.namespace")),
        .service = keep(arena, tt_json_get_str(client, "service.name")),
        .port = (uint16_t)tt_json_get_i64(client, "service.port", PORT_DEFAULT),
        .path = keep(arena, tt_json_get_str(client, "service.path")),
        .ca_pem = decode_bundle(arena, tt_json_get_str(client, "caBundle"))};
    return call->place.url.ptr != NULL && call->place.ns.ptr != NULL &&
           call->place.service.ptr != NULL && call->place.path.ptr != NULL &&
           call->place.ca_pem.ptr != NULL;
}

static int no_memory(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the object is too large to send to admission webhooks");
}

int tt_reviews_want(struct tt_reviews *reviews, const struct tt_webhook_call *like,
                    const struct tt_webhook_wanted *wanted, struct tt_err *err)
{
    if (reviews->count == TT_REVIEW_QUESTIONS_MAX ||
        reviews->size + like->body.len > TT_REVIEW_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "webhook calls exceed the count or size limit");
    }
    struct tt_webhook_call *call = tt_webhook_call_new();
    if (wanted->is_secret) {
        tt_arena_hold_secret(call->arena);
    }
    call->body = keep(call->arena, like->body);
    call->uid_end = like->uid_end;
    call->version = like->version;
    call->asked = like->asked;
    call->timeout_ms = 1000 * wanted->timeout_s;
    if (call->body.ptr == NULL || !tt_webhook_call_to(call, wanted->client)) {
        tt_webhook_call_free(call);
        return no_memory(err);
    }
    call->next = reviews->wanted;
    reviews->wanted = call;
    reviews->count++;
    reviews->size += call->body.len;
    return TT_FAIL(err, TT_EPENDING, "waiting for webhook \"%.*s\"",
                   TT_STR_ARG(wanted->name));
}

const struct tt_webhook_call *tt_reviews_find(const struct tt_reviews *reviews,
                                              const struct tt_webhook_call *like)
{
    struct tt_str asked = tt_str_skip(like->body, like->uid_end);
    const struct tt_webhook_call *call = reviews->answered;
    while (call != NULL && (call->asked != like->asked || call->code == TT_EBUSY ||
                            !tt_str_eq(tt_str_skip(call->body, call->uid_end), asked))) {
        call = call->next;
    }
    return call;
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

static int failed(struct tt_admission *admission, const struct tt_webhook *webhook, const char *why,
                  struct tt_err *err)
{
    if (webhook->is_optional) {
        return TT_OK;
    }
    return admission_refuse(
        admission, TT_EINTERNAL,
        tt_arena_printf(admission->arena,
                        "Internal error occurred: failed calling webhook \"%.*s\": %s",
                        TT_STR_ARG(webhook->name), why),
        err);
}

static int denied(struct tt_admission *admission, const struct tt_webhook *webhook,
                  const struct review_answer *answer, struct tt_err *err)
{
    struct tt_str why = answer->message.len > 0 ? answer->message : answer->reason;
    const char *text = tt_arena_printf(
        admission->arena, "admission webhook \"%.*s\" denied the request%s%.*s",
        TT_STR_ARG(webhook->name), why.len > 0 ? ": " : " without explanation", TT_STR_ARG(why));
    return admission_refuse(admission, answer->code, text, err);
}

/* Applies a webhook's verdict. Sets *ret_patch to "" if the object is unchanged. */
static int judge(struct tt_admission *admission, const struct review_question *question,
                 const struct tt_webhook_call *call, struct tt_str *ret_patch, struct tt_err *err)
{
    struct review_answer answer;
    *ret_patch = TT_STR("");
    if (call->code != TT_OK) {
        return failed(admission, question->webhook, call->message, err);
    }
    review_read(admission->arena, call, &answer);
    if (answer.problem != NULL) {
        return failed(admission, question->webhook, answer.problem, err);
    }
    warn(admission->reviews, answer.warnings);
    if (!answer.is_allowed) {
        return denied(admission, question->webhook, &answer, err);
    }
    *ret_patch = question->webhook->is_mutating ? answer.patch : TT_STR("");
    return TT_OK;
}

/* Applies the webhook's response to this request, or records a pending call if there is none. */
static int consult(struct tt_admission *admission, const struct review_question *question,
                   struct tt_str *ret_patch, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_webhook_call like = {.asked = question->webhook->id};
    tt_buf_init(&body, BODY_MAX);
    like.version = review_write(&body, question, admission, &like.uid_end);
    if (!tt_buf_ok(&body)) {
        return no_memory(err);
    }
    like.body = tt_buf_view(&body);
    const struct tt_webhook_call *call = tt_reviews_find(admission->reviews, &like);
    if (call != NULL) {
        return judge(admission, question, call, ret_patch, err);
    }
    yyjson_val *root = question->webhook->root;
    const struct tt_webhook_wanted wanted = {
        .client = yyjson_obj_get(root, "clientConfig"),
        .name = question->webhook->name,
        .timeout_s = (uint32_t)tt_json_get_i64(root, "timeoutSeconds", TIMEOUT_S_DEFAULT),
        .is_secret = tt_kind_is_sealed(question->review->kind)};
    return tt_reviews_want(admission->reviews, &like, &wanted, err);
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
    int r = tt_json_parse(object->arena, text, TT_JSON_DUPLICATES_REFUSE, NULL, &patch, err);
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
    struct review_question question = {.webhook = webhook, .review = review};
    review->doc = object->doc;
    review->object = object->root;
    int r = tt_webhook_match(webhook, admission, review, &question.as, err);
    if (r == TT_OK && question.as != NULL) {
        r = consult(admission, &question, &patch, err);
    }
    tt_err_init(&why);
    if (r || patch.len == 0) {
        return r;
    }
    ++*changes;
    r = patch_object(object, review, patch, &why);
    review->object = object->root;
    if (r == TT_OK) {
        return TT_OK;
    }
    /* The object may be partially patched, so fail even if the webhook is optional. */
    return admission_refuse(
        admission, TT_EINTERNAL,
        tt_arena_printf(admission->arena,
                        "Internal error occurred: the patch of webhook \"%.*s\" cannot be "
                        "applied: %s",
                        TT_STR_ARG(webhook->name), tt_err_cause(&why)),
        err);
}

int tt_review_mutate(struct tt_admission *admission, struct tt_review *review,
                     struct tt_object *object, bool *ret_changed, struct tt_err *err)
{
    *ret_changed = false;
    const struct tt_webhooks *webhooks = admission->reviews ? admission->reviews->webhooks : NULL;
    size_t count = 0, changes = 0;
    while (webhooks != NULL && count < webhooks->count && webhooks->items[count].is_mutating) {
        count++;
    }
    if (count == 0) {
        return TT_OK;
    }
    size_t *seen = tt_arena_alloc(admission->arena, count * sizeof *seen); /* value of changes after each webhook */
    int r = seen != NULL ? TT_OK : no_memory(err);
    for (size_t k = 0; r == TT_OK && k < ROUNDS * count; k++) {
        const struct tt_webhook *webhook = &webhooks->items[k % count];
        bool is_again = k >= count;
        if (!is_again || (webhook->is_asked_again && seen[k % count] != changes)) {
            r = mutate_with(admission, webhook, review, object, &changes, err);
            seen[k % count] = changes;
        }
    }
    *ret_changed = changes > 0;
    return r;
}

/* ---- validation ---- */

static int ask_one(struct tt_admission *admission, const struct tt_webhook *webhook,
                   const struct tt_review *review, struct tt_err *err)
{
    struct tt_str patch = TT_STR("");
    struct review_question question = {.webhook = webhook, .review = review};
    int r = tt_webhook_match(webhook, admission, review, &question.as, err);
    if (r == TT_OK && question.as != NULL) {
        r = consult(admission, &question, &patch, err);
    }
    return r || patch.len == 0
               ? r
               : failed(admission, webhook, "it returned a patch, but this request cannot be mutated", err);
}

/* Records all calls before waiting for any of them. A known rejection is returned immediately. */
static int ask_all(struct tt_admission *admission, const struct tt_review *review, bool is_mutating,
                   struct tt_err *err)
{
    const struct tt_webhooks *webhooks = admission->reviews->webhooks;
    bool is_pending = false;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < webhooks->count; i++) {
        if (webhooks->items[i].is_mutating == is_mutating) {
            r = ask_one(admission, &webhooks->items[i], review, err);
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
    int r = admission_policies(admission, review, err); /* first, because they need no call */
    return r ? r : ask_all(admission, review, false, err);
}

int tt_review_act(struct tt_admission *admission, struct tt_review *review, struct tt_err *err)
{
    if (admission->reviews == NULL) {
        return TT_OK;
    }
    int r = ask_all(admission, review, true, err);
    r = r ? r : admission_policies(admission, review, err);
    return r ? r : ask_all(admission, review, false, err);
}

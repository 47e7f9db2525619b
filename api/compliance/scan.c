/* Visits the objects of the kinds that the policies name, and presents each changed one to the
 * admission code as a request to create it. If the status reports an observed state, the object is
 * evaluated again in that state. Each report is rebuilt, so it cannot keep the result of an
 * object or a policy that no longer exists.
 *
 * Limits: once the messages exceed MESSAGES_SIZE_MAX, or those of a namespace a quarter of it,
 * further violations have no message. Once the unusually expensive objects of a namespace have used
 * NAMESPACE_STEPS_MAX, its other objects are left to the next scan, so that one tenant cannot delay
 * the reports of the others.
 *
 * Failure: an object that is not evaluated has the result "error". */
#include "api/compliance/scan.h"

#include <sched.h>
#include <stdlib.h>

#include "api/admission/context.h"
#include "api/admission/review.h"
#include "api/admission/reviews/equivalent.h"
#include "api/admission/seal.h"
#include "api/compliance/observed.h"
#include "base/hash.h"
#include "base/intmath.h"
#include "base/map.h"
#include "lib/json/find.h"
#include "model/kinds/policy/exception.h"
#include "model/patch/three_way.h"

enum {
    ARENA_CHUNK = 256 << 10,
    ARENA_MAX = 64 << 20,
    MESSAGE_SIZE_MAX = 1024,
    OWNER_SIZE_MAX = 256,
    VIOLATIONS_MAX = 256, /* per object */
    MESSAGES_SIZE_MAX = 128 << 20,
    NAMESPACE_MESSAGES_SIZE_MAX = MESSAGES_SIZE_MAX / 4,
    OBJECT_STEPS_FREE = 5000, /* of expressions; an ordinary object needs fewer */
    NAMESPACE_STEPS_MAX = 10000000,
    BYTES_PER_STEP = 16,
    OBJECTS_PER_YIELD = 32, /* about 0.3 ms */
};

/* What a namespace has used in this scan. */
struct spent {
    uint64_t steps; /* beyond the free ones */
    size_t messages_size;
};

struct scan {
    struct tt_reviews reviews;
    const struct tt_compliance_input *input;
    struct tt_compliance_report *report;
    const struct tt_compliance_report *reusable; /* NULL if the rules have changed */
    struct tt_arena *arena;                      /* for one object */
    size_t capacity;                             /* of report->findings */
    size_t messages_size;                        /* of the findings */
    const struct tt_kind *kind;                  /* being visited */
    uint32_t first_binding;                      /* the first scanned one that names the kind */
    struct tt_str ns;                            /* of the latest object */
    const struct tt_item *ns_item;               /* NULL if there is none */
    bool has_same_params;                        /* for `ns`, as in `reusable` */
    yyjson_val *param_ref;                       /* being hashed */
    struct tt_map *spent;                        /* namespace → struct spent */
    struct spent *ns_spent;                      /* of `ns` */
    uint64_t steps;                              /* of the object being evaluated */
    bool is_observed;                            /* the state being evaluated */
    size_t violation_count;
    struct tt_compliance_violation violations[VIOLATIONS_MAX];
};

/* ---- reports ---- */

const char *tt_compliance_result_name(enum tt_compliance_result result)
{
    static const char *const names[] = {"fail", "warn", "error", "skip"};
    return names[result];
}

struct tt_compliance_report *tt_compliance_report_ref(struct tt_compliance_report *report)
{
    atomic_fetch_add(&report->refs, 1);
    return report;
}

void tt_compliance_report_free(struct tt_compliance_report *report)
{
    if (report == NULL || atomic_fetch_sub(&report->refs, 1) > 1) {
        return;
    }
    for (size_t i = 0; i < report->count; i++) {
        if (atomic_fetch_sub(&report->findings[i]->refs, 1) == 1) {
            tt_free(report->findings[i]);
        }
    }
    tt_free(report->findings);
    tt_map_free(report->param_hashes);
    tt_arena_free(report->arena);
    tt_free(report);
}

size_t tt_compliance_report_seek(const struct tt_compliance_report *report, struct tt_str key)
{
    size_t low = 0, high = report->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (tt_str_cmp(report->findings[middle]->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void add_finding(struct scan *scan, struct tt_compliance_finding *finding)
{
    struct tt_compliance_report *report = scan->report;
    if (report->count == scan->capacity) {
        scan->capacity = 2 * scan->capacity + 16;
        report->findings = tt_xrealloc(report->findings, scan->capacity * sizeof finding);
    }
    atomic_fetch_add(&finding->refs, 1);
    report->findings[report->count++] = finding;
    for (size_t i = 0; i < finding->count; i++) {
        scan->messages_size += finding->violations[i].message.len;
        scan->ns_spent->messages_size += finding->violations[i].message.len;
        report->bindings[finding->violations[i].binding].counts[finding->violations[i].result]++;
    }
}

static int compare_findings(const void *a, const void *b)
{
    const struct tt_compliance_finding *const *x = a, *const *y = b;
    return tt_str_cmp((*x)->key, (*y)->key);
}

/* ---- rules ---- */

static struct tt_str copy_text(struct tt_arena *arena, struct tt_str text)
{
    char *copy = text.len > 0 ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

static bool list_has(yyjson_val *list, struct tt_str word)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(list);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        struct tt_str text = tt_json_str_of(item);
        if (tt_str_eq(text, word) || tt_str_eq_c(text, "*") || tt_str_eq_c(text, "*/*")) {
            return true;
        }
    }
    return false;
}

/* Reports whether the policy may match the creation of an object of `kind`, or of any kind if
 * `kind` is NULL. */
static bool may_match(const struct tt_policy *policy, const struct tt_kind *kind)
{
    yyjson_arr_iter rules = yyjson_arr_iter_with(policy->filter.rules);
    for (yyjson_val *rule; (rule = yyjson_arr_iter_next(&rules)) != NULL;) {
        if (list_has(yyjson_obj_get(rule, "operations"), TT_STR("CREATE")) &&
            (kind == NULL || (list_has(yyjson_obj_get(rule, "apiGroups"), kind->group) &&
                              list_has(yyjson_obj_get(rule, "resources"), kind->plural)))) {
            return true;
        }
    }
    return false;
}

static bool depends_on_requester(const struct tt_policy *policy)
{
    static const char *const lists[] = {"matchConditions", "variables", "validations"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        yyjson_arr_iter items = yyjson_arr_iter_with(yyjson_obj_get(policy->spec, lists[i]));
        for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
            struct tt_str text = tt_json_get_str(item, "expression");
            if (tt_str_find_str(text, TT_STR("userInfo")) >= 0 ||
                tt_str_find_str(text, TT_STR("authorizer.")) >= 0) {
                return true;
            }
        }
    }
    return false;
}

static struct tt_admission admission_of(struct scan *scan)
{
    return (struct tt_admission){.version = scan->input->version,
                                 .arena = scan->arena,
                                 .kinds = scan->input->kinds,
                                 .reviews = &scan->reviews,
                                 .now_ms = scan->input->now_ms};
}

static void hash_number(uint64_t *hash, uint64_t number)
{
    *hash = tt_fnv1a_str(*hash, tt_str((const char *)&number, sizeof number));
}

static uint64_t param_hash_of(const struct tt_compliance_report *report, struct tt_str ns)
{
    const uint64_t *hash = tt_map_get(report->param_hashes, ns);
    return hash != NULL ? *hash : 0;
}

/* Hashes an object if it is the binding's parameter. If the binding names no namespace, the object
 * affects only its own, so that a tenant cannot invalidate the results of other namespaces. */
static int hash_param(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct scan *scan = ctx;
    struct tt_object_ref ref;
    if (!tt_key_parse(item->key, &ref) ||
        !tt_str_eq(ref.name, tt_json_get_str(scan->param_ref, "name"))) {
        return TT_OK;
    }
    if (ref.ns.len == 0 || tt_json_get_str(scan->param_ref, "namespace").len > 0) {
        hash_number(&scan->report->rules_hash, item->mod_revision);
        return TT_OK;
    }
    uint64_t *hash = TT_NEW(uint64_t);
    *hash = param_hash_of(scan->report, ref.ns) ^ TT_FNV_OFFSET_BASIS;
    hash_number(hash, item->mod_revision);
    int r = tt_map_set(scan->report->param_hashes, ref.ns, hash, err);
    if (r != TT_OK) {
        tt_free(hash);
    }
    return r;
}

static int hash_exception(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct scan *scan = ctx;
    yyjson_doc *doc = NULL;
    tt_arena_reset(scan->arena);
    int r = tt_json_read(scan->arena, item->value.bytes, &doc, err);
    uint64_t expiry_ms = tt_exception_expiry_ms(yyjson_doc_get_root(doc));
    if (expiry_ms > scan->input->now_ms) {
        hash_number(&scan->report->rules_hash, item->mod_revision);
        scan->report->valid_until_ms = tt_u64_min(scan->report->valid_until_ms, expiry_ms);
    }
    return r;
}

/* Adds a binding to the report, and its parameters to the hash of the rules. */
static int add_binding(struct scan *scan, const struct tt_policy_binding *binding,
                       struct tt_err *err)
{
    const struct tt_policy *policy = binding->policy;
    struct tt_compliance_report *report = scan->report;
    struct tt_admission admission = admission_of(scan);
    struct tt_object_ref ref = {TT_STR(TT_REVIEW_GROUP), TT_STR("validatingadmissionpolicies"),
                                TT_STR(""), policy->name};
    yyjson_val *root = NULL;
    tt_arena_reset(scan->arena);
    int r = admission_find(&admission, &ref, &root, err);
    yyjson_val *notes = tt_json_get(root, "metadata.annotations");
    bool is_off = yyjson_equals_str(yyjson_obj_get(notes, "policy.tutti.dev/scan"), "false");
    report->bindings[report->binding_count++] = (struct tt_compliance_binding){
        .name = copy_text(report->arena, binding->name),
        .policy = copy_text(report->arena, policy->name),
        .severity = copy_text(report->arena,
                              tt_json_str_of(yyjson_obj_get(notes, "policy.tutti.dev/severity"))),
        .skip_reason = tt_str_c(is_off                         ? "its annotation disables the scan"
                                : !may_match(policy, NULL)     ? "it does not match CREATE"
                                : depends_on_requester(policy) ? "it depends on the requester"
                                                               : ""),
        .is_enforced =
            list_has(yyjson_obj_get(binding->spec, "validationActions"), TT_STR("Deny"))};
    const struct tt_kind *kind =
        yyjson_obj_get(policy->spec, "paramKind") == NULL
            ? NULL
            : tt_kinds_kind(admission.kinds, tt_json_get_str(policy->spec, "paramKind.apiVersion"),
                            tt_json_get_str(policy->spec, "paramKind.kind"));
    if (r != TT_OK || kind == NULL) {
        return r;
    }
    scan->param_ref = yyjson_obj_get(binding->spec, "paramRef");
    ref = (struct tt_object_ref){
        kind->group, kind->plural,
        kind->namespaced ? tt_json_get_str(scan->param_ref, "namespace") : TT_STR(""), TT_STR("")};
    return admission_each(&admission, &ref, hash_param, scan, err);
}

/* Fills in the report's bindings and the hash of everything but the objects and Namespaces that the
 * results depend on. */
static int read_rules(struct scan *scan, struct tt_err *err)
{
    const struct tt_policies *policies = &scan->input->policies->policies;
    struct tt_compliance_report *report = scan->report;
    report->bindings =
        tt_arena_alloc(report->arena, (policies->binding_count + 1) * sizeof *report->bindings);
    int r = report->bindings != NULL ? TT_OK : TT_TOO_LARGE(err, "the list of policies");
    hash_number(&report->rules_hash, tt_version_marked(scan->input->version, TT_MARK_WEBHOOKS));
    hash_number(&report->rules_hash, report->kinds_generation);
    for (const struct tt_policy_binding *each = policies->bindings; r == TT_OK && each != NULL;
         each = each->next) {
        r = add_binding(scan, each, err);
    }
    const struct tt_admission admission = admission_of(scan);
    const struct tt_object_ref exceptions = {TT_STR(TT_POLICY_GROUP), TT_STR(TT_POLICY_EXCEPTIONS),
                                             TT_STR(""), TT_STR("")};
    return r != TT_OK ? r : admission_each(&admission, &exceptions, hash_exception, scan, err);
}

/* Encrypted objects are not scanned, because a message could quote them. Sets
 * scan->first_binding. */
static bool is_scanned(struct scan *scan, const struct tt_kind *kind)
{
    const struct tt_policy_binding *binding = scan->input->policies->policies.bindings;
    if (kind->is_other_version || tt_kind_is_sealed(kind)) {
        return false;
    }
    const struct tt_kind *other = tt_kind_in_other_group(kind, scan->input->kinds);
    for (size_t i = 0; binding != NULL; binding = binding->next, i++) {
        const struct tt_policy *policy = binding->policy;
        if (scan->report->bindings[i].skip_reason.len == 0 &&
            (may_match(policy, kind) ||
             (other != NULL && !policy->filter.is_exact && may_match(policy, other)))) {
            scan->first_binding = (uint32_t)i;
            return true;
        }
    }
    return false;
}

/* ---- objects ---- */

static void collect(struct tt_reviews *reviews, const struct tt_policy_failure *failure)
{
    struct scan *scan = TT_CONTAINER_OF(reviews, struct scan, reviews);
    uint32_t index = (uint32_t)failure->binding->index;
    const struct tt_compliance_binding *binding = &scan->report->bindings[index];
    struct tt_str message = tt_utf8_head(failure->message, MESSAGE_SIZE_MAX);
    if (binding->skip_reason.len > 0 || scan->violation_count == VIOLATIONS_MAX) {
        return;
    }
    for (size_t i = 0; scan->is_observed && i < scan->violation_count; i++) {
        if (scan->violations[i].binding == index &&
            tt_str_eq(scan->violations[i].message, message)) {
            return;
        }
    }
    scan->violations[scan->violation_count++] =
        (struct tt_compliance_violation){.message = copy_text(scan->arena, message),
                                         .binding = index,
                                         .result = failure->is_excepted   ? TT_COMPLIANCE_SKIP
                                                   : failure->is_error    ? TT_COMPLIANCE_ERROR
                                                   : binding->is_enforced ? TT_COMPLIANCE_FAIL
                                                                          : TT_COMPLIANCE_WARN,
                                         .is_observed = scan->is_observed};
}

/* Returns the object's own owner tag or label, or else the label of its Namespace. */
static struct tt_str owner_of(struct scan *scan, yyjson_mut_val *root)
{
    static const char *const paths[] = {"spec.tags.owner", "spec.arguments.tags.owner",
                                        "spec.arguments.labels.owner", "metadata.labels.owner"};
    yyjson_doc *doc = NULL;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        struct tt_str owner = tt_json_mut_get_str(root, paths[i]);
        if (owner.len > 0) {
            return tt_utf8_head(owner, OWNER_SIZE_MAX);
        }
    }
    return scan->ns_item != NULL &&
                   tt_json_read(scan->arena, scan->ns_item->value.bytes, &doc, NULL) == TT_OK
               ? tt_json_get_str(yyjson_doc_get_root(doc), "metadata.labels.owner")
               : TT_STR("");
}

/* Copies *text to *at, points *text to the copy, and advances *at. */
static void move_text(struct tt_str *text, char **at)
{
    if (text->len > 0) {
        memcpy(*at, text->ptr, text->len);
    }
    text->ptr = *at;
    *at += text->len;
}

/* Returns a new finding, without references, for the collected violations. */
static struct tt_compliance_finding *finding_new(struct scan *scan, struct tt_str key,
                                                 yyjson_mut_val *root, struct tt_str owner)
{
    yyjson_mut_val *notes = tt_json_mut_get(root, "metadata.annotations");
    struct tt_compliance_finding head = {
        .key = key,
        .api_version = scan->kind->api_version,
        .kind = scan->kind->kind,
        .uid = tt_json_mut_get_str(root, "metadata.uid"),
        .created = tt_json_mut_get_str(root, "metadata.creationTimestamp"),
        .owner = owner,
        .stack = tt_utf8_head(tt_json_mut_str_of(yyjson_mut_obj_get(notes, TT_STACK_ANNOTATION)),
                              MESSAGE_SIZE_MAX),
        .count = scan->violation_count,
        .size = sizeof head + scan->violation_count * sizeof *head.violations};
    struct tt_str *const texts[] = {&head.key,     &head.api_version, &head.kind, &head.uid,
                                    &head.created, &head.owner,       &head.stack};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        head.size += texts[i]->len;
    }
    for (size_t i = 0; i < head.count; i++) {
        if (scan->messages_size > MESSAGES_SIZE_MAX ||
            scan->ns_spent->messages_size > NAMESPACE_MESSAGES_SIZE_MAX) {
            scan->violations[i].message = TT_STR("");
        }
        head.size += scan->violations[i].message.len;
    }
    struct tt_compliance_finding *finding = tt_xmalloc(head.size);
    char *at = (char *)&finding->violations[head.count];
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        move_text(texts[i], &at);
    }
    memcpy(finding, &head, sizeof head);
    for (size_t i = 0; i < head.count; i++) {
        finding->violations[i] = scan->violations[i];
        move_text(&finding->violations[i].message, &at);
    }
    return finding;
}

static int evaluate_state(struct scan *scan, const struct tt_review *review, bool is_observed,
                          struct tt_err *err)
{
    struct tt_admission admission = admission_of(scan);
    scan->is_observed = is_observed;
    tt_reviews_begin(&scan->reviews, scan->input->policies);
    uint64_t budget = scan->reviews.budget;
    int r = admission_policies(&admission, review, err);
    scan->steps += budget - scan->reviews.budget;
    return r;
}

static int evaluate(struct scan *scan, const struct tt_item *item, const struct tt_object_ref *ref,
                    struct tt_err *err)
{
    struct tt_object object;
    tt_arena_reset(scan->arena);
    scan->violation_count = 0;
    /* Despite the low priority, the kernel lets a runnable thread wait for the next timer tick. */
    if (++scan->report->evaluated_count % OBJECTS_PER_YIELD == 0) {
        (void)sched_yield(); /* cannot fail */
    }
    int r = tt_object_stored(scan->kind, scan->arena, item->value.bytes, 0, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_review review = {.operation = TT_REVIEW_CREATE,
                                     .kind = scan->kind,
                                     .subresource = TT_STR(""),
                                     .ns = ref->ns,
                                     .name = ref->name,
                                     .body_kind = TT_STR(""),
                                     .body_version = TT_STR(""),
                                     .doc = object.doc,
                                     .object = object.root};
    /* A request to create an object has no status; only the observed state has one. */
    yyjson_mut_val *status = yyjson_mut_obj_get(object.root, "status");
    bool has_drift =
        tt_json_mut_get(status, "drift") != NULL || tt_json_mut_get(status, "attributes") != NULL;
    if (has_drift) {
        (void)tt_json_remove(object.root, TT_STR("status")); /* it is present */
    }
    r = evaluate_state(scan, &review, false, err);
    struct tt_str owner =
        scan->violation_count > 0 || has_drift ? owner_of(scan, object.root) : TT_STR("");
    if (r == TT_OK && has_drift) {
        r = tt_json_put(object.doc, object.root, TT_STR("status"), status)
                ? TT_OK
                : TT_TOO_LARGE(err, "the object");
        (void)compliance_observe(&object); /* a policy may also read the status itself */
        if (r == TT_OK) {
            r = evaluate_state(scan, &review, true, err);
        }
    }
    if (scan->violation_count == 0) {
        return r;
    }
    /* A policy that exhausts the arena has been reported as an error of this object. */
    add_finding(scan, finding_new(scan, item->key, object.root, owner));
    return TT_OK;
}

/* Returns an object that holds the item's uid, which is found without parsing the item. */
static yyjson_mut_val *read_metadata(struct scan *scan, const struct tt_item *item)
{
    struct tt_str metadata = tt_json_find_value(item->value.bytes, TT_STR("metadata"));
    struct tt_str uid = metadata.len > 0 ? tt_json_find_value(metadata, TT_STR("uid")) : metadata;
    yyjson_mut_doc *doc = tt_json_new(scan->arena);
    yyjson_mut_val *root = yyjson_mut_obj(doc);
    return uid.len > 2 && root != NULL &&
                   tt_json_set_str(doc, root, "metadata.uid", tt_str(uid.ptr + 1, uid.len - 2))
               ? root
               : NULL;
}

/* Reports an object that was not evaluated as an error of the first policy that names its kind. */
static void add_unevaluated(struct scan *scan, const struct tt_item *item, const char *why,
                            bool is_deferred)
{
    scan->violations[0] = (struct tt_compliance_violation){
        .message = tt_str_c(why), .binding = scan->first_binding, .result = TT_COMPLIANCE_ERROR};
    scan->violation_count = 1;
    tt_arena_reset(scan->arena);
    struct tt_compliance_finding *finding =
        finding_new(scan, item->key, read_metadata(scan, item), TT_STR(""));
    finding->is_deferred = is_deferred;
    scan->report->deferred_count += is_deferred;
    add_finding(scan, finding);
}

static void evaluate_fairly(struct scan *scan, const struct tt_item *item,
                            const struct tt_object_ref *ref)
{
    if (scan->ns_spent->steps > NAMESPACE_STEPS_MAX) {
        add_unevaluated(scan, item,
                        "not scanned yet, because other objects in its namespace are expensive to "
                        "check: retry later",
                        true);
        return;
    }
    if (scan->input->guard->is_quarantined(scan->input->guard, item->key)) {
        add_unevaluated(scan, item, "not scanned: the object is quarantined", true);
        return;
    }
    scan->steps = item->value.bytes.len / BYTES_PER_STEP;
    tt_crash_enter((struct tt_crash_site){.controller = TT_COMPLIANCE_CONTROLLER,
                                          .object = item->key,
                                          .revision = item->mod_revision});
    int evaluated = evaluate(scan, item, ref, NULL);
    tt_crash_leave();
    if (evaluated != TT_OK) {
        add_unevaluated(scan, item, "not scanned: the object is too large or unreadable", false);
    }
    if (scan->steps > OBJECT_STEPS_FREE) {
        scan->ns_spent->steps += scan->steps - OBJECT_STEPS_FREE;
    }
}

static void find_namespace(struct scan *scan, struct tt_str ns)
{
    char key[TT_OBJECT_KEY_SIZE_MAX + 32];
    int size = snprintf(key, sizeof key, "o/core/namespaces//%.*s", TT_STR_ARG(ns));
    scan->ns = ns;
    scan->ns_item = tt_version_get(scan->input->version, tt_str(key, (size_t)size));
    scan->has_same_params = scan->reusable != NULL &&
                            param_hash_of(scan->reusable, ns) == param_hash_of(scan->report, ns);
    scan->ns_spent = tt_map_get(scan->spent, ns);
    if (scan->ns_spent == NULL) {
        scan->ns_spent = tt_xcalloc(1, sizeof *scan->ns_spent);
        int r = tt_map_set(scan->spent, ns, scan->ns_spent, NULL);
        TT_ASSERT(r == TT_OK); /* a store cannot hold that many namespaces */
    }
}

static struct tt_compliance_finding *find_finding(const struct tt_compliance_report *report,
                                                  struct tt_str key)
{
    size_t at = tt_compliance_report_seek(report, key);
    return at < report->count && tt_str_eq(report->findings[at]->key, key) ? report->findings[at]
                                                                           : NULL;
}

static int visit(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct scan *scan = ctx;
    const struct tt_compliance_report *old = scan->reusable;
    struct tt_object_ref ref;
    if (atomic_load_explicit(scan->input->is_cancelled, memory_order_relaxed)) {
        return TT_FAIL(err, TT_ECLOSED, "the server is stopping");
    }
    if (item->value.codec != TT_CODEC_JSON || !tt_key_parse(item->key, &ref)) {
        return TT_OK;
    }
    if (!tt_str_eq(ref.ns, scan->ns)) {
        find_namespace(scan, ref.ns);
    }
    scan->report->object_count++;
    bool is_current = scan->has_same_params && item->mod_revision <= old->revision &&
                      (scan->ns_item == NULL || scan->ns_item->mod_revision <= old->revision);
    struct tt_compliance_finding *found = is_current ? find_finding(old, item->key) : NULL;
    if (!is_current || (found != NULL && found->is_deferred)) {
        evaluate_fairly(scan, item, &ref);
    } else if (found != NULL) {
        add_finding(scan, found);
    }
    return TT_OK;
}

static int visit_kinds(struct scan *scan, struct tt_err *err)
{
    const struct tt_admission admission = admission_of(scan);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < tt_kinds_count(admission.kinds); i++) {
        scan->kind = tt_kinds_at(admission.kinds, i);
        const struct tt_object_ref ref = {scan->kind->group, scan->kind->plural, TT_STR(""),
                                          TT_STR("")};
        if (is_scanned(scan, scan->kind)) {
            r = admission_each(&admission, &ref, visit, scan, err);
        }
    }
    if (scan->report->count > 1) {
        qsort(scan->report->findings, scan->report->count, sizeof *scan->report->findings,
              compare_findings);
    }
    return r;
}

int tt_compliance_scan(const struct tt_compliance_input *input,
                       struct tt_compliance_report **ret_report, struct tt_err *err)
{
    int r = tt_webhooks_refresh(input->policies, input->version, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO(tt_compliance_report) report = TT_NEW(struct tt_compliance_report);
    *report = (struct tt_compliance_report){.refs = 1,
                                            .arena = tt_arena_new(4 << 10, ARENA_MAX),
                                            .param_hashes = tt_map_new(UINT32_MAX, tt_free),
                                            .revision = tt_version_revision(input->version),
                                            .kinds_generation = tt_kinds_generation(input->kinds),
                                            .time_ms = input->now_ms,
                                            .valid_until_ms = UINT64_MAX,
                                            .rules_hash = TT_FNV_OFFSET_BASIS};
    struct scan scan = {
        .reviews = {.collect = collect}, .input = input, .report = report, .arena = arena};
    r = read_rules(&scan, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_compliance_report *old = input->previous;
    if (old != NULL && old->rules_hash == report->rules_hash && old->revision <= report->revision) {
        scan.reusable = old;
    }
    scan.spent = tt_map_new(UINT32_MAX, tt_free);
    find_namespace(&scan, TT_STR(""));
    r = visit_kinds(&scan, err);
    tt_map_free(scan.spent);
    if (r == TT_OK) {
        *ret_report = TT_TAKE(report);
    }
    return r;
}

/* The planner reports each write to `review`, which runs the mutating and then the validating
 * policies and keeps the verdict. The verdicts are then joined with the plan, which also has the
 * objects that are invalid.
 *
 * A Namespace that was not added exists without labels, other than the one with its name. */
#include "api/admission/policy/offline.h"

#include "api/admission/chain.h"
#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/policy/mutating.h"
#include "api/admission/policy/type_check.h"
#include "api/auth/rbac.h"
#include "base/elide.h"
#include "lib/json/build.h"
#include "model/stack/plan.h"
#include "model/stack/unknown.h"
#include "store/store.h"

#define UID "00000000-0000-0000-0000-000000000000"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 1 << 30 };

struct tt_offline {
    struct tt_str ns;
    const struct tt_subject *subject;
    uint64_t now_ms;
    struct tt_arena *arena;       /* owned; the text of definitions */
    struct tt_arena *scratch;     /* owned; one object */
    struct tt_store *store;       /* owned */
    uint64_t index;               /* of the last command */
    struct tt_registry *registry; /* owned */
    struct tt_kinds *kinds;       /* owned */
    struct tt_definition definitions[TT_DEFINITIONS_MAX];
    size_t definition_count;
    struct tt_webhooks webhooks;
    struct tt_rbac *rbac;     /* owned; built by the first check */
    yyjson_mut_doc *doc;      /* during a check */
    yyjson_mut_val *verdicts; /* during a check: by key_of */
};
/* The review of one object. */
struct attempt {
    struct tt_reviews reviews;
    struct tt_admission admission;
    struct tt_issues causes, notes;
    yyjson_mut_doc *doc;
    yyjson_mut_val *violations;
    bool is_denied, has_warning, is_full;
};

int tt_offline_new(struct tt_str ns, const struct tt_subject *subject, uint64_t now_ms,
                   struct tt_offline **ret_offline, struct tt_err *err)
{
    struct tt_registry *registry = NULL;
    int r = tt_registry_new(&registry, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_offline *offline = *ret_offline = TT_NEW(struct tt_offline);
    offline->ns = ns;
    offline->subject = subject;
    offline->now_ms = now_ms;
    offline->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    offline->scratch = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    offline->store = tt_store_new();
    offline->registry = registry;
    offline->kinds = tt_registry_get(registry);
    tt_store_mark(offline->store, TT_MARK_WEBHOOKS, TT_STR(TT_WEBHOOKS_PREFIX));
    return TT_OK;
}

void tt_offline_free(struct tt_offline *offline)
{
    if (offline != NULL) {
        tt_rbac_unref(offline->rbac);
        tt_webhooks_fini(&offline->webhooks);
        tt_kinds_unref(offline->kinds);
        tt_registry_free(offline->registry);
        tt_store_free(offline->store);
        tt_arena_free(offline->scratch);
        tt_arena_free(offline->arena);
        tt_free(offline);
    }
}

/* ---- existing objects ---- */

/* Copies `root` into a new object of `kind` in the scratch arena. */
static int copy_object(struct tt_offline *offline, const struct tt_kind *kind, yyjson_mut_val *root,
                       struct tt_object *ret_object, struct tt_err *err)
{
    *ret_object = (struct tt_object){
        .kind = kind, .arena = offline->scratch, .doc = tt_json_new(offline->scratch)};
    ret_object->root =
        ret_object->doc != NULL && root != NULL ? tt_json_copy_values(ret_object->doc, root) : NULL;
    yyjson_mut_doc_set_root(ret_object->doc, ret_object->root);
    return ret_object->root != NULL ? TT_OK : TT_TOO_LARGE(err, "the object");
}

static int prepare_create(const struct tt_offline *offline, struct tt_object *object,
                          struct tt_str ns, struct tt_err *err)
{
    const struct tt_object_create params = {
        .ns = ns, .now_ms = offline->now_ms, .uid = UID, .name_suffix = "xxxxx"};
    return tt_object_prepare_create(object, &params, err);
}

const struct tt_kind *tt_offline_kind(const struct tt_offline *offline, yyjson_mut_val *root,
                                      struct tt_err *err)
{
    struct tt_str version = tt_json_mut_get_text(root, "apiVersion"),
                  name = tt_json_mut_get_text(root, "kind");
    const struct tt_kind *kind = tt_kinds_kind(offline->kinds, version, name);
    if (kind == NULL) {
        (void)TT_FAIL(err, TT_EINVALID,
                      "the kind %.*s in %.*s is unknown: add its CustomResourceDefinition",
                      TT_STR_ARG(name), TT_STR_ARG(version));
    }
    return kind;
}

/* Decodes, defaults and validates `root`, which may have been exported from a cluster. */
static int read_object(struct tt_offline *offline, yyjson_mut_val *root,
                       struct tt_object *ret_object, struct tt_err *err)
{
    struct tt_str ns = tt_json_mut_get_text(root, "metadata.namespace");
    const struct tt_kind *kind = tt_offline_kind(offline, root, err);
    struct tt_issues issues;
    if (kind == NULL) {
        return TT_EINVALID;
    }
    tt_issues_init(&issues, offline->scratch);
    int r = copy_object(offline, kind, root, ret_object, err);
    if (r == TT_OK) {
        (void)tt_json_remove_path(ret_object->root, "metadata.resourceVersion");
        r = tt_object_adopt(ret_object, TT_FIELDS_STRICT, &issues, err);
    }
    if (r == TT_OK) {
        r = prepare_create(offline, ret_object,
                           !kind->namespaced ? TT_STR("")
                           : ns.len > 0      ? ns
                                             : offline->ns,
                           err);
    }
    return r != TT_OK ? r : tt_object_validate(ret_object, &issues, err);
}

static int store_object(struct tt_offline *offline, const struct tt_object *object,
                        struct tt_err *err)
{
    const struct tt_object_ref ref = admission_ref(object);
    struct tt_txn_op put = {.kind = TT_OP_PUT, .value.codec = TT_CODEC_JSON};
    struct tt_apply_result result;
    struct tt_bytes *command = NULL;
    TT_AUTO_BUF struct tt_buf key;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&text, TT_VALUE_SIZE_MAX);
    int r = tt_key_object(&key, &ref, err);
    if (r != TT_OK || (r = tt_object_encode(object, &text, &put.value.splice, err)) != TT_OK) {
        return r;
    }
    put.key = tt_buf_view(&key);
    put.value.bytes = tt_buf_view(&text);
    r = tt_txn_encode(&(struct tt_txn){.ops = &put, .op_count = 1}, &command, err);
    if (r == TT_OK) {
        r = tt_store_apply(offline->store, ++offline->index, tt_bytes_view(command), &result, err);
    }
    tt_bytes_unref(command);
    tt_store_publish(offline->store);
    return r;
}

static bool is_definition(yyjson_mut_val *root)
{
    return tt_str_eq_c(tt_json_mut_get_text(root, "kind"), "CustomResourceDefinition");
}

int tt_offline_define(struct tt_offline *offline, yyjson_mut_val *root, struct tt_err *err)
{
    struct tt_object object;
    TT_AUTO_BUF struct tt_buf text;
    uint32_t splice;
    tt_buf_init(&text, TT_VALUE_SIZE_MAX);
    if (!is_definition(root)) {
        return TT_OK;
    }
    tt_arena_reset(offline->scratch);
    int r = read_object(offline, root, &object, err);
    if (r != TT_OK || (r = tt_object_encode(&object, &text, &splice, err)) != TT_OK) {
        return r;
    }
    const char *name = tt_arena_printf(offline->arena, "%.*s", TT_STR_ARG(tt_object_name(&object)));
    const char *json = tt_arena_strndup(offline->arena, text.ptr, text.len);
    if (name == NULL || json == NULL || offline->definition_count == TT_DEFINITIONS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "there are too many CustomResourceDefinitions");
    }
    size_t at = 0;
    while (at < offline->definition_count && !tt_str_eq_c(offline->definitions[at].name, name)) {
        at++;
    }
    offline->definition_count += at == offline->definition_count;
    offline->definitions[at] =
        (struct tt_definition){tt_str_c(name), tt_str(json, text.len), ++offline->index};
    tt_registry_define(offline->registry, offline->definitions, offline->definition_count,
                       offline->index);
    tt_kinds_unref(offline->kinds);
    offline->kinds = tt_registry_get(offline->registry);
    return TT_OK;
}

int tt_offline_add(struct tt_offline *offline, yyjson_mut_val *root, struct tt_issues *warnings,
                   struct tt_err *err)
{
    struct tt_object object;
    if (is_definition(root)) {
        return TT_OK;
    }
    tt_arena_reset(offline->scratch);
    int r = read_object(offline, root, &object, err);
    if (r == TT_OK) {
        r = admission_policy_check_types(offline->kinds, &object, warnings, err);
    }
    return r != TT_OK ? r : store_object(offline, &object, err);
}

static int ensure_namespace(struct tt_offline *offline, struct tt_str name, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(offline->store);
    const struct tt_admission admission = {.arena = offline->scratch};
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), name};
    yyjson_mut_doc *doc = tt_json_new(offline->scratch);
    struct tt_object object;
    if (name.len == 0 || tt_version_get(version, admission_key(&admission, &ref)) != NULL) {
        return TT_OK;
    }
    yyjson_mut_val *root = TT_JSON_BUILD(doc, "{apiVersion: %, kind: %, metadata: {name: %}}",
                                         TT_IN("v1"), TT_IN("Namespace"), TT_IN(name));
    int r = read_object(offline, root, &object, err);
    return r != TT_OK ? r : store_object(offline, &object, err);
}

/* ---- reviews ---- */

static void collect(struct tt_reviews *reviews, const struct tt_policy_failure *failure)
{
    struct attempt *attempt = TT_CONTAINER_OF(reviews, struct attempt, reviews);
    const struct tt_policy_binding *binding = failure->binding;
    const char *action = "Audit";
    if (failure->is_excepted) {
        action = "Excepted";
    } else if (admission_binding_has_action(binding, "Deny")) {
        action = "Deny";
        attempt->is_denied = true;
    } else {
        action = admission_binding_has_action(binding, "Warn") ? "Warn" : action;
        attempt->has_warning = true;
    }
    attempt->is_full |= !yyjson_mut_arr_append(
        attempt->violations,
        TT_JSON_BUILD(attempt->doc, "{policy: %, binding: %, action: %, message: %}",
                      TT_IN(binding->policy->name), TT_IN(binding->name), TT_IN(action),
                      TT_IN(failure->message)));
}

/* Applies the defaults, as a server does before and after the mutations. */
static int prepare(const struct tt_offline *offline, const struct tt_stack_change *change,
                   struct tt_object *object, struct tt_err *err)
{
    return change->kind == TT_STACK_UPDATE
               ? tt_object_prepare_update(object, &change->old, TT_PART_MAIN, err)
               : prepare_create(offline, object, change->resource->ref.ns, err);
}

/* Mutates and validates `object`, a copy of change->desired. */
static int admit(const struct tt_offline *offline, struct attempt *attempt,
                 const struct tt_stack_change *change, struct tt_object *object, struct tt_err *err)
{
    bool is_update = change->kind == TT_STACK_UPDATE;
    struct tt_review review = {.operation = is_update ? TT_REVIEW_UPDATE : TT_REVIEW_CREATE,
                               .kind = object->kind,
                               .ns = change->resource->ref.ns,
                               .name = change->resource->ref.name,
                               .old = is_update ? change->old.root : NULL};
    struct tt_mutating mutating = {.admission = &attempt->admission,
                                   .review = &review,
                                   .object = object,
                                   .planned =
                                       change->unknown_count > 0 ? change->desired.root : NULL,
                                   .notes_changes = true};
    if (mutating.planned != NULL) {
        tt_unknown_remove(object->root);
    }
    int r = tt_object_adopt(object, TT_FIELDS_IGNORE, &attempt->causes, err);
    if (r == TT_OK) {
        r = prepare(offline, change, object, err);
    }
    for (int round = 0; r == TT_OK && round < 2; round++) {
        r = tt_mutating_round(&mutating, err);
    }
    if (r != TT_OK || (r = prepare(offline, change, object, err)) != TT_OK) {
        return r;
    }
    if (mutating.changes > 0 && mutating.planned == NULL &&
        (r = tt_object_validate(object, &attempt->causes, err)) != TT_OK) {
        return r;
    }
    review.doc = object->doc;
    review.object = object->root;
    return admission_policies_planned(&attempt->admission, &review, mutating.planned, err);
}

static struct tt_str key_of(struct tt_arena *arena, struct tt_str version, struct tt_str kind,
                            struct tt_str ns, struct tt_str name)
{
    return tt_str_c(tt_arena_printf(arena, "%.*s %.*s %.*s/%.*s", TT_STR_ARG(version),
                                    TT_STR_ARG(kind), TT_STR_ARG(ns), TT_STR_ARG(name)));
}

static bool keep_verdict(struct tt_offline *offline, const struct attempt *attempt,
                         const struct tt_stack_change *change, const struct tt_object *object)
{
    yyjson_mut_doc *doc = offline->doc;
    yyjson_mut_val *notes = yyjson_mut_arr(doc), *copy = tt_json_copy(doc, object->root);
    const char *result = attempt->is_denied ? "fail" : attempt->has_warning ? "warn" : "pass";
    const struct tt_object_ref *ref = &change->resource->ref;
    bool ok = !attempt->is_full;
    for (size_t i = 0; ok && i < attempt->notes.count; i++) {
        ok = yyjson_mut_arr_add_strncpy(doc, notes, attempt->notes.items[i].message.ptr,
                                        attempt->notes.items[i].message.len);
    }
    (void)tt_json_remove_path(copy, "metadata.uid");
    (void)tt_json_remove_path(copy, "metadata.creationTimestamp");
    struct tt_str key =
        key_of(offline->arena, object->kind->api_version, object->kind->kind, ref->ns, ref->name);
    return ok &&
           yyjson_mut_obj_add(offline->verdicts, yyjson_mut_strn(doc, key.ptr, key.len),
                              TT_JSON_BUILD(doc, "{result: %, violations: %, notes: %, object: %}",
                                            TT_IN(result), TT_IN(attempt->violations), TT_IN(notes),
                                            TT_IN(copy)));
}

static int review(void *ctx, const struct tt_stack_world *world, struct tt_stack_change *change,
                  struct tt_err *err)
{
    struct tt_offline *offline = ctx;
    struct attempt attempt = {.reviews = {.warnings = &attempt.notes, .collect = collect},
                              .doc = offline->doc,
                              .violations = yyjson_mut_arr(offline->doc)};
    struct tt_object object;
    struct tt_err why;
    tt_err_init(&why);
    tt_arena_reset(offline->scratch);
    int r = ensure_namespace(offline, change->resource->ref.ns, err);
    if (r != TT_OK || (r = copy_object(offline, change->resource->kind, change->desired.root,
                                       &object, err)) != TT_OK) {
        return r;
    }
    TT_AUTO(tt_version) version = tt_store_version(offline->store);
    const struct tt_deputy deputy = {.subject = *offline->subject, .rbac = offline->rbac};
    tt_issues_init(&attempt.causes, offline->scratch);
    tt_issues_init(&attempt.notes, offline->scratch);
    tt_reviews_begin(&attempt.reviews, &offline->webhooks);
    /* The Stack controller writes a Stack's objects on behalf of the user. */
    attempt.admission =
        (struct tt_admission){.version = version,
                              .arena = offline->scratch,
                              .subject = world->stack.name.len == 0 ? offline->subject : NULL,
                              .deputy = &deputy,
                              .rbac = offline->rbac,
                              .kinds = offline->kinds,
                              .reviews = &attempt.reviews,
                              .now_ms = offline->now_ms,
                              .causes = &attempt.causes};
    if (admit(offline, &attempt, change, &object, &why) != TT_OK) {
        TT_AUTO_FREE char *text = tt_err_text(&why);
        attempt.is_denied = true;
        tt_issues_add(&attempt.notes, TT_ISSUE_INVALID, TT_STR(""), "%s", text);
    }
    if (!keep_verdict(offline, &attempt, change, &object)) {
        return TT_TOO_LARGE(err, "the report");
    }
    bool is_namespace = object.kind->group.len == 0 && tt_str_eq_c(object.kind->kind, "Namespace");
    return is_namespace ? store_object(offline, &object, err) : TT_OK;
}

static bool stored_text(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                        struct tt_str *ret_text)
{
    (void)ctx, (void)arena;
    *ret_text = item->value.bytes;
    return true;
}

/* Returns the result for one change of the plan, or NULL if the arena is full. */
static yyjson_mut_val *result_of(struct tt_offline *offline, yyjson_mut_val *change)
{
    static const char *const members[] = {"apiVersion", "kind", "namespace", "name", "stack"};
    struct tt_str texts[sizeof members / sizeof members[0]],
        why = tt_json_mut_get_text(change, "why");
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        texts[i] = tt_json_mut_get_text(change, members[i]);
    }
    struct tt_str key = key_of(offline->scratch, texts[0], texts[1], texts[2], texts[3]);
    yyjson_mut_val *result = tt_json_member(offline->verdicts, key);
    bool is_refused = tt_str_eq_c(tt_json_mut_get_text(change, "action"), "refuse");
    if (result == NULL || is_refused) {
        const char *outcome = is_refused ? "fail" : "skip";
        why = is_refused ? why
                         : TT_STR("not checked, because it does not change the existing object");
        result = TT_JSON_BUILD(offline->doc, "{result: %, violations: [], notes: [%]}",
                               TT_IN(outcome), TT_IN(why));
    } else {
        (void)tt_json_remove(offline->verdicts, key);
    }
    bool ok = result != NULL && tt_json_put_i64(offline->doc, result, TT_STR("index"),
                                                tt_json_mut_get_i64(change, "object", 0));
    for (size_t i = 0; ok && i < sizeof members / sizeof members[0]; i++) {
        ok = texts[i].len == 0 ||
             tt_json_put_str(offline->doc, result, tt_str_c(members[i]), texts[i]);
    }
    return ok ? result : NULL;
}

int tt_offline_check(struct tt_offline *offline, yyjson_mut_val *objects, yyjson_mut_doc *doc,
                     yyjson_mut_val *results, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(offline->store);
    const struct tt_admission admission = {.arena = offline->arena};
    const struct tt_plan_source source = {.version = version,
                                          .kinds = offline->kinds,
                                          .ns = offline->ns,
                                          .objects = admission_freeze(&admission, objects),
                                          .is_full = true,
                                          .now_ms = offline->now_ms,
                                          .text = stored_text,
                                          .review = review,
                                          .reviewer = offline,
                                          .needs_full_stacks = true};
    yyjson_mut_val *plan = NULL, *change;
    size_t i, n;
    offline->doc = doc;
    offline->verdicts = yyjson_mut_obj(doc);
    offline->rbac = offline->rbac != NULL ? offline->rbac : tt_rbac_new(version);
    int r = source.objects != NULL ? tt_webhooks_refresh(&offline->webhooks, version, err)
                                   : TT_TOO_LARGE(err, "the input");
    if (r == TT_OK &&
        offline->webhooks.policies.binding_count + offline->webhooks.mutating.binding_count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "no policy has a binding, so nothing would be checked: add the policies and "
                       "their bindings");
    }
    if (r != TT_OK || (r = tt_plan_create(&source, doc, &plan, err)) != TT_OK) {
        return r;
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(plan, "changes"), i, n, change)
    {
        if (!yyjson_mut_arr_append(results, result_of(offline, change))) {
            return TT_TOO_LARGE(err, "the report");
        }
    }
    return TT_OK;
}

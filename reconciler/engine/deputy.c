/* Resolves the identity of an object: its ServiceAccount, else the identity of the Stack that wrote
 * and still specifies it, else its author. Failure: an identity that no longer exists, or that
 * cannot be read, is TT_EFORBIDDEN, which pauses the object.
 *
 * Also implements deletions by controllers, which respect deletion protection. */
#include "reconciler/engine/deputy.h"

#include "api/admission/reviews/budget.h"
#include "base/intmath.h"
#include "base/map.h"
#include "base/service_account.h"
#include "lib/json/build.h"
#include "lib/json/stored.h"
#include "model/patch/three_way.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/pass_convert.h"

enum {
    NESTING_MAX = 32,
    MATCH_STEPS_MAX = 1 << 24, /* for all Stacks above one object */
    STEP_SIZE = 16,            /* bytes of compared text */
};
#define STACK_GROUP "infra.tutti.dev"

static struct tt_str managing_stack(yyjson_val *object)
{
    return tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_STACK_ANNOTATION));
}

/* Returns the recorded author, or NULL. A StateMachineVersion has it in its spec. */
static yyjson_val *author_of(yyjson_val *object)
{
    yyjson_val *author = tt_json_get(object, "status.author");
    return author != NULL ? author : tt_json_get(object, "spec.author");
}

/* Returns what follows the ${...} at the start of `pattern`, which may contain map literals. */
static struct tt_str skip_expression(struct tt_str pattern)
{
    size_t depth = 0;
    for (size_t i = 0; i < pattern.len; i++) {
        depth += pattern.ptr[i] == '{';
        if (pattern.ptr[i] == '}' && --depth == 0) {
            return tt_str_skip(pattern, i + 1);
        }
    }
    return TT_STR("");
}

/* How strictly a part of a Stack's resource must match a stored value. */
enum {
    MATCH_LITERAL = 1 << 0, /* the Stack does not resolve the references in it */
    MATCH_CLOSED = 1 << 1,  /* objects have no additional members */
    MATCH_JSON = 1 << 2,    /* a reference must not add members to JSON text */
};

/* Deducts `steps` from *budget. Returns false if it is exhausted, so that nothing matches. Without
 * a budget, each of a Stack's resources could cause a traversal of the whole object. */
static bool spend(size_t *budget, size_t steps)
{
    *budget -= tt_size_min(*budget, steps);
    return *budget > 0;
}

static bool may_stand_for(struct tt_str text, unsigned match)
{
    return !(match & MATCH_JSON) || (tt_str_find(text, '"') < 0 && tt_str_find(text, '\\') < 0);
}

/* Applies may_stand_for to every string in `value`. The document depth limit bounds the
 * recursion. */
static bool may_stand_for_value(yyjson_val *value, unsigned match, size_t *budget)
{
    yyjson_val *key, *item;
    size_t i, count;
    bool is_allowed = spend(budget, 1 + tt_json_str_of(value).len / STEP_SIZE) &&
                      (!yyjson_is_str(value) || may_stand_for(tt_json_str_of(value), match));
    yyjson_arr_foreach(value, i, count, item)
    {
        is_allowed = is_allowed && may_stand_for_value(item, match, budget);
    }
    yyjson_obj_foreach(value, i, count, key, item)
    {
        is_allowed = is_allowed && may_stand_for_value(key, match, budget) &&
                     may_stand_for_value(item, match, budget);
    }
    return is_allowed;
}

/* Reports whether `value`, which is not a string, can result from the string `pattern`. */
static bool is_rendered_value(struct tt_str pattern, yyjson_val *value, unsigned match,
                              size_t *budget)
{
    return !(match & MATCH_LITERAL) && tt_str_starts(pattern, TT_STR("${")) &&
           may_stand_for_value(value, match, budget);
}

/* Returns the offset of `literal` in `text`, or -1 if it is absent or the budget is exhausted. Each
 * searched byte costs a step, because repetitive text makes a search slower than a comparison. */
static ptrdiff_t find_literal(struct tt_str text, struct tt_str literal, size_t *budget)
{
    ptrdiff_t at = tt_str_find_str(text, literal);
    return spend(budget, at < 0 ? text.len : (size_t)at) ? at : -1;
}

/* Reports whether `text` can result from `pattern` by replacing its references. */
static bool is_rendered_text(struct tt_str pattern, struct tt_str text, unsigned match,
                             size_t *budget)
{
    for (bool is_first = true;; is_first = false) {
        ptrdiff_t open = match & MATCH_LITERAL ? -1 : tt_str_find_str(pattern, TT_STR("${"));
        if (open < 0) {
            return is_first ? tt_str_eq(text, pattern)
                            : tt_str_ends(text, pattern) &&
                                  may_stand_for(tt_str_head(text, text.len - pattern.len), match);
        }
        struct tt_str literal = tt_str_head(pattern, (size_t)open);
        ptrdiff_t at = !is_first                      ? find_literal(text, literal, budget)
                       : tt_str_starts(text, literal) ? 0
                                                      : -1;
        pattern = tt_str_skip(pattern, (size_t)open);
        if (at < 0 || !may_stand_for(tt_str_head(text, (size_t)at), match)) {
            return false;
        }
        text = tt_str_skip(text, (size_t)at + literal.len);
        pattern = skip_expression(pattern);
    }
}

static bool is_rendered(yyjson_val *pattern, yyjson_val *value, unsigned match, size_t *budget);

static bool is_rendered_object(yyjson_val *pattern, yyjson_val *value, unsigned match,
                               size_t *budget)
{
    yyjson_obj_iter members = yyjson_obj_iter_with(value);
    yyjson_val *key, *part;
    size_t i, count;
    /* The only default of a Stack's resource. */
    size_t known = spend(budget, members.max) &&
                   yyjson_obj_get(pattern, "deletionPolicy") == NULL &&
                   yyjson_equals_str(yyjson_obj_get(value, "deletionPolicy"), "Delete");
    yyjson_obj_foreach(pattern, i, count, key, part)
    {
        size_t start = members.idx;
        yyjson_val *member =
            yyjson_obj_iter_getn(&members, yyjson_get_str(key), yyjson_get_len(key));
        size_t searched = member != NULL && members.idx > start ? members.idx - start : members.max;
        if (!spend(budget, searched) || !is_rendered(part, member, match, budget)) {
            return false;
        }
        known += member != NULL;
    }
    return !(match & MATCH_CLOSED) || known == yyjson_obj_size(value);
}

static bool is_unset(yyjson_val *value)
{
    return value == NULL || yyjson_is_null(value);
}

/* Reports whether `value` can result from `pattern`, a part of a Stack's resource. Either may be
 * NULL. The document depth limit bounds the recursion. */
static bool is_rendered(yyjson_val *pattern, yyjson_val *value, unsigned match, size_t *budget)
{
    if (!spend(budget, 1 + tt_json_str_of(value).len / STEP_SIZE)) {
        return false;
    }
    if (is_unset(pattern)) {
        return !(match & MATCH_CLOSED) || is_unset(value);
    }
    if (yyjson_is_str(pattern)) {
        struct tt_str text = tt_json_str_of(pattern);
        return yyjson_is_str(value) ? is_rendered_text(text, tt_json_str_of(value), match, budget)
                                    : is_rendered_value(text, value, match, budget);
    }
    if (!yyjson_is_ctn(pattern)) {
        return tt_json_iequal(pattern, value);
    }
    if (!is_unset(value) && yyjson_get_type(value) != yyjson_get_type(pattern)) {
        return false;
    }
    if (yyjson_is_obj(pattern)) {
        return is_rendered_object(pattern, value, match, budget);
    }
    bool is_same = yyjson_arr_size(pattern) == yyjson_arr_size(value);
    yyjson_arr_iter items = yyjson_arr_iter_with(value), parts = yyjson_arr_iter_with(pattern);
    for (yyjson_val *part; is_same && (part = yyjson_arr_iter_next(&parts)) != NULL;) {
        is_same = is_rendered(part, yyjson_arr_iter_next(&items), match, budget);
    }
    return is_same;
}

/* A field of a spec that determines what its object does. A NULL name ends a list. */
struct content {
    const char *field;
    unsigned match;
};

/* Reports whether a resource of this kind in the Stack specifies the content of `object`. It must
 * list the first field. */
static bool has_resource(yyjson_val *stack, const char *kind, const struct content *content,
                         yyjson_val *object, size_t *budget)
{
    yyjson_val *resource, *actual = yyjson_obj_get(object, "spec");
    size_t i, count;
    yyjson_arr_foreach(tt_json_get(stack, "spec.resources"), i, count, resource)
    {
        yyjson_val *spec = tt_json_get(resource, "object.spec");
        bool is_same = tt_str_eq_c(tt_json_get_str(resource, "object.kind"), kind) &&
                       !is_unset(yyjson_obj_get(spec, content->field));
        for (const struct content *at = content; is_same && at->field != NULL; at++) {
            is_same = is_rendered(yyjson_obj_get(spec, at->field),
                                  yyjson_obj_get(actual, at->field), at->match, budget);
        }
        if (is_same) {
            return true;
        }
    }
    return false;
}

/* Reports whether the Stack's current spec lists what the object does, so that its identity has
 * accepted it. That excludes earlier versions, and objects that the Stack has not updated or
 * deleted yet (ADR 0341). */
static bool is_specified_by(yyjson_val *stack, yyjson_val *object, size_t *budget)
{
    static const struct content of_machines[] = {{"definition", MATCH_JSON}, {NULL, 0}};
    static const struct content of_placements[] = {{"overrides", 0}, {NULL, 0}};
    static const struct content of_stacks[] = {
        {"resources", MATCH_LITERAL | MATCH_CLOSED},
        {"parameterDefinitions", MATCH_LITERAL | MATCH_CLOSED},
        {"locals", MATCH_LITERAL | MATCH_CLOSED},
        {"outputs", MATCH_LITERAL | MATCH_CLOSED},
        {"parameters", MATCH_CLOSED | MATCH_JSON}, /* they can become part of a definition */
        {NULL, 0}};
    if (tt_json_get(object, "spec.definition") != NULL) {
        return has_resource(stack, "StateMachine", of_machines, object, budget);
    }
    if (tt_json_get(object, "metadata.deletionTimestamp") != NULL) {
        return true; /* it only deletes what it has created */
    }
    return tt_json_get(object, "spec.resources") != NULL
               ? has_resource(stack, "Stack", of_stacks, object, budget)
               : tt_json_get(object, "spec.overrides") == NULL ||
                     has_resource(stack, "Placement", of_placements, object, budget);
}

/* Reports whether the Stack has rolled back to the spec of an earlier author who wrote the object.
 * The object then has that author's values, even if it matches the failed spec. */
static bool is_restored_by(yyjson_val *stack, yyjson_val *object)
{
    struct tt_str user = tt_json_get_str(author_of(object), "username");
    return tt_json_get(stack, "status.failedGeneration") != NULL &&
           tt_str_eq(user, tt_json_get_str(stack, "status.lastReadyIdentity.username")) &&
           (tt_json_get(stack, "status.author.stack") != NULL || /* it may inherit another one */
            !tt_author_may_restore(tt_json_get(stack, "status.author"), author_of(object)));
}

/* Finds the Stack whose identity the object inherits. ret_stack->root is NULL if there is none. */
static int find_parent(struct tt_pass *pass, yyjson_val *object, size_t *budget,
                       struct tt_view *ret_stack, struct tt_err *err)
{
    yyjson_val *stack = yyjson_obj_get(author_of(object), "stack");
    const struct tt_object_ref ref = {TT_STR(STACK_GROUP), TT_STR("stacks"),
                                      tt_json_get_str(stack, "namespace"),
                                      tt_json_get_str(stack, "name")};
    *ret_stack = (struct tt_view){.item = NULL};
    if (stack == NULL || tt_json_get_str(object, "spec.serviceAccountName").len > 0 ||
        (managing_stack(object).len == 0 && tt_json_get(object, "spec.author") == NULL)) {
        return TT_OK;
    }
    int r = tt_pass_get(pass, &ref, ret_stack, err);
    if (r == TT_OK && (!tt_str_eq(tt_view_uid(ret_stack), tt_json_get_str(stack, "uid")) ||
                       is_restored_by(ret_stack->root, object) ||
                       !is_specified_by(ret_stack->root, object, budget))) {
        ret_stack->root = NULL;
    }
    return r;
}

/* Checks that the ServiceAccount `ref` exists, and records its uid and revision. An author without
 * a uid was impersonated and need not have existed. */
static int check_account(struct tt_pass *pass, const struct tt_object_ref *ref,
                         struct tt_subject *subject, struct tt_identity *identity,
                         struct tt_err *err)
{
    yyjson_val *author = identity->author;
    struct tt_view account = {.item = NULL};
    bool exists = tt_pass_get(pass, ref, &account, NULL) == TT_OK && account.item != NULL;
    subject->uid = tt_view_uid(&account);
    identity->account_revision = exists ? account.item->create_revision : 0;
    if (!exists && (author == NULL || tt_json_get_str(author, "uid").len > 0)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the ServiceAccount does not exist");
    }
    identity->needs_takeover = tt_author_is_former(pass->version, pass->ns, author);
    if (!identity->needs_takeover) {
        return TT_OK;
    }
    /* A record without a revision does not show whether the namespace was recreated too. */
    bool has_revision = tt_json_get_i64(author, "revision", 0) > 0;
    return TT_FAIL(err, TT_EFORBIDDEN, "%s was created after this spec was written",
                   has_revision ? "the ServiceAccount's current namespace"
                                : "the current ServiceAccount");
}

/* Checks a ServiceAccount, or that a user's certificates were not revoked after the user became
 * identity->author. */
static int check_valid(struct tt_pass *pass, struct tt_subject *subject,
                       struct tt_identity *identity, struct tt_err *err)
{
    struct tt_str user = subject->user;
    uint64_t since = (uint64_t)tt_json_get_i64(identity->author, "revision", 0);
    struct tt_object_ref ref = {.group = TT_STR(""), .resource = TT_STR("serviceaccounts")};
    if (tt_service_account_parse(user, &ref.ns, &ref.name)) {
        return check_account(pass, &ref, subject, identity, err);
    }
    const char *key = tt_arena_printf(pass->arena, "t/revocations/user.%.*s", TT_STR_ARG(user));
    if (key == NULL) {
        return TT_TOO_LARGE(err, "the pass");
    }
    const struct tt_item *revocation = tt_version_get(pass->version, tt_str_c(key));
    identity->needs_takeover = revocation != NULL && revocation->mod_revision > since;
    return identity->needs_takeover
               ? TT_FAIL(err, TT_EFORBIDDEN, "the user's certificates were revoked")
               : TT_OK;
}

static const struct tt_rbac *current_rbac(struct tt_version *version, struct tt_rbac **rbac)
{
    if (*rbac == NULL ||
        tt_rbac_revision(*rbac) < tt_version_marked(version, TT_MARK_PERMISSIONS) ||
        tt_rbac_revision(*rbac) > tt_version_revision(version)) {
        tt_rbac_unref(*rbac);
        *rbac = tt_rbac_new(version);
    }
    return *rbac;
}

/* Replaces *object and *ns with those of the outermost Stack whose identity the object inherits. */
static int find_source(struct tt_pass *pass, yyjson_val **object, struct tt_str *ns,
                       struct tt_err *err)
{
    size_t budget = MATCH_STEPS_MAX;
    for (unsigned depth = 0; depth < NESTING_MAX; depth++) {
        struct tt_view parent;
        int r = find_parent(pass, *object, &budget, &parent, err);
        if (r != TT_OK || parent.root == NULL) {
            return r;
        }
        *object = parent.root;
        *ns = parent.ref.ns;
    }
    return TT_FAIL(err, TT_EFORBIDDEN, "its stacks are nested too deeply");
}

static struct tt_identity no_identity(const struct tt_pass *pass)
{
    const struct tt_sealer *sealer = pass->seal != NULL ? pass->seal->sealer : NULL;
    return (struct tt_identity){.admission = {.version = pass->version,
                                              .arena = pass->arena,
                                              .sealer = sealer,
                                              .kinds = pass->kinds,
                                              .now_ms = pass->now_ms}};
}

/* Gives `identity` the subject, which is NULL if the arena is full. `author` is NULL for a
 * named ServiceAccount. */
static int assume(struct tt_pass *pass, struct tt_rbac **rbac, const struct tt_subject *subject,
                  yyjson_val *author, struct tt_identity *identity, struct tt_err *err)
{
    struct tt_deputy *deputy = tt_arena_alloc(pass->arena, sizeof *deputy);
    if (deputy == NULL || subject == NULL) {
        return TT_TOO_LARGE(err, "the pass");
    }
    identity->is_restricted = tt_auth_uses_rbac(subject);
    *deputy = (struct tt_deputy){.subject = *subject,
                                 .rbac = identity->is_restricted ? current_rbac(pass->version, rbac)
                                                                 : NULL};
    identity->deputy = deputy;
    identity->author = author;
    identity->admission.subject = &deputy->subject;
    identity->admission.rbac = deputy->rbac;
    return check_valid(pass, &deputy->subject, identity, err);
}

int tt_pass_identity(struct tt_pass *pass, struct tt_rbac **rbac, struct tt_str ns,
                     yyjson_val *object, struct tt_identity *ret_identity, struct tt_err *err)
{
    *ret_identity = no_identity(pass);
    int r = find_source(pass, &object, &ns, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str account = tt_json_get_str(object, "spec.serviceAccountName");
    return account.len > 0 ? assume(pass, rbac, tt_deputy_account(pass->arena, ns, account), NULL,
                                    ret_identity, err)
                           : tt_pass_author(pass, rbac, author_of(object), ret_identity, err);
}

int tt_pass_author(struct tt_pass *pass, struct tt_rbac **rbac, yyjson_val *author,
                   struct tt_identity *ret_identity, struct tt_err *err)
{
    *ret_identity = no_identity(pass);
    return author != NULL ? assume(pass, rbac, tt_deputy_subject(pass->arena, author), author,
                                   ret_identity, err)
                          : TT_OK;
}

yyjson_mut_val *tt_deputy_author(const struct tt_identity *identity, yyjson_mut_doc *doc)
{
    if (identity->author != NULL) {
        return yyjson_val_mut_copy(doc, identity->author);
    }
    const struct tt_subject *account = &identity->deputy->subject;
    yyjson_mut_val *groups = yyjson_mut_arr(doc);
    bool ok = groups != NULL;
    for (uint32_t i = 0; ok && i < account->group_count; i++) {
        ok =
            yyjson_mut_arr_add_strncpy(doc, groups, account->groups[i].ptr, account->groups[i].len);
    }
    return ok ? TT_JSON_BUILD(doc, "{username: %, uid: %, groups: %, revision: %}",
                              TT_IN(account->user), TT_IN(account->uid), TT_IN(groups),
                              TT_IN((int64_t)identity->account_revision))
              : NULL;
}

struct tt_str tt_pass_pause(struct tt_pass *pass, const struct tt_identity *identity,
                            const struct tt_err *cause)
{
    return tt_pass_pause_with_advice(
        pass, identity, cause,
        "take over by setting the annotation " TT_REAUTHORIZE_ANNOTATION
        " to the object's UID/GENERATION");
}

struct tt_str tt_pass_pause_with_advice(struct tt_pass *pass, const struct tt_identity *identity,
                                        const struct tt_err *cause, const char *advice)
{
    struct tt_str user = identity->deputy != NULL ? identity->deputy->subject.user : TT_STR("");
    struct tt_str why = tt_str_c(tt_err_cause(cause));
    const char *message = tt_arena_printf(
        pass->arena, "paused because it runs as \"%.*s\", who is not authorized: %.*s; %s%s",
        TT_STR_ARG(user), TT_STR_ARG(tt_utf8_head(why, why.len)),
        identity->needs_takeover ? "" : "grant the permission, or ", advice);
    tt_pass_requeue_after(pass, TT_PAUSED_POLL_MS);
    return tt_str_c(message != NULL ? message : "paused because its identity is not authorized");
}

bool tt_pass_set_paused(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                        struct tt_str message, bool *ret_changed)
{
    const struct tt_condition paused = {TT_REASON_PAUSED, "True", "Forbidden", message};
    struct tt_str before = tt_json_get_str(tt_view_condition(view, paused.type), "message");
    if (tt_str_eq(before, message)) {
        return true;
    }
    *ret_changed = true;
    if (message.len == 0) {
        tt_object_remove_condition(object, paused.type);
        return true;
    }
    tt_pass_event(pass, view, TT_EVENT_WARNING, TT_REASON_PAUSED, "%.*s", TT_STR_ARG(message));
    return tt_object_set_condition(object, &paused, pass->now_ms, false);
}

bool tt_predicate_revokes(const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer)
{
    (void)observer; /* the key suffices */
    return change->prev != NULL && ref->ns.len == 0 && tt_str_eq(ref->group, TT_STR(TT_RBAC_GROUP));
}

bool tt_predicate_revokes_locally(const struct tt_change *change, const struct tt_object_ref *ref,
                                  struct tt_observer *observer)
{
    (void)observer; /* the key suffices */
    return change->prev != NULL && ref->ns.len > 0 && tt_str_eq(ref->group, TT_STR(TT_RBAC_GROUP));
}

bool tt_predicate_account_deleted(const struct tt_change *change, const struct tt_object_ref *ref,
                                  struct tt_observer *observer)
{
    (void)observer; /* the key suffices */
    return change->item == NULL && ref->group.len == 0 &&
           tt_str_eq(ref->resource, TT_STR("serviceaccounts"));
}

int tt_pass_apply(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                  yyjson_mut_val *manifest, struct tt_err *err)
{
    const struct tt_deputy *identity = pass->deputy;
    if (identity == NULL || manifest == NULL) {
        return tt_pass_update_admitted(pass, view, object, err);
    }
    struct tt_deputy deputy = *identity;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, manifest);
    deputy.applied = tt_buf_view(&text); /* if truncated, it is invalid and sets no field */
    pass->deputy = &deputy;
    int r = tt_pass_update_admitted(pass, view, object, err);
    pass->deputy = identity;
    return r;
}

struct tt_map *tt_pass_protection_cache(struct tt_pass *pass)
{
    enum { PROTECTED_ROWS_MAX = 1 << 24 };
    if (pass->protected_rows == NULL) {
        pass->protected_rows = tt_map_new(PROTECTED_ROWS_MAX, NULL);
    }
    return pass->protected_rows;
}

int tt_pass_check_protection(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    const struct tt_protection_target target = {
        .ref = view->ref,
        .stack = managing_stack(view->root),
        .checks_inventory = !tt_str_eq_c(tt_view_str(view, "spec.deletionPolicy"), "Retain"),
        .cache = tt_pass_protection_cache(pass),
        .scanned_size = &pass->scanned_size};
    return tt_view_is_deleting(view) ? TT_OK : tt_protection_check(pass->version, &target, err);
}

static int review_delete(struct tt_pass *pass, const struct tt_view *view,
                         const struct tt_deputy *deputy, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    const struct tt_kind *kind = pass_stored_kind(pass, view, scratch);
    struct tt_object object;
    struct tt_str text;
    tt_arena_hold_secret(scratch);
    if (kind == NULL || !tt_item_json(pass->seal, view->item, scratch, &text)) {
        return TT_OK; /* an unreadable object must remain deletable */
    }
    int r = tt_object_stored(kind, scratch, text, view->item->mod_revision, &object, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_admission admission = no_identity(pass).admission;
    admission.arena = scratch;
    admission.reviews = pass->reviews;
    admission.deputy = deputy;
    struct tt_review review = {.operation = TT_REVIEW_DELETE,
                               .kind = kind,
                               .ns = view->ref.ns,
                               .name = view->ref.name,
                               .doc = object.doc,
                               .old = object.root};
    r = tt_review_readonly(&admission, &review, err);
    pass->reviews->rejection = TT_STR(""); /* it was in the scratch arena */
    return r;
}

int tt_pass_review_delete(struct tt_pass *pass, const struct tt_view *view,
                          const struct tt_deputy *deputy, struct tt_err *err)
{
    const struct tt_webhooks *webhooks = pass->reviews != NULL ? pass->reviews->webhooks : NULL;
    if (webhooks == NULL || (webhooks->count == 0 && webhooks->policies.bindings == NULL) ||
        tt_view_is_deleting(view)) {
        return TT_OK;
    }
    uint64_t left;
    int r = tt_reviews_begin_object(pass->reviews, pass->write_count > 0, &left, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_err why;
    tt_err_init(&why);
    r = review_delete(pass, view, deputy, &why);
    tt_reviews_end_object(pass->reviews, left);
    if (r == TT_OK) {
        return TT_OK;
    }
    if (r == TT_EPENDING) {
        pass->is_pending = true;
        return TT_OK;
    }
    return deputy != NULL ? TT_FAIL(err, TT_ECONFLICT, "cannot delete as \"%.*s\": %s",
                                    TT_STR_ARG(deputy->subject.user), tt_err_cause(&why))
                          : TT_FAIL(err, TT_ECONFLICT, "%s", tt_err_cause(&why));
}

/* Deletes an object unless it is protected. */
static int delete_parsed(struct tt_pass *pass, const struct tt_view *view, struct tt_arena *scratch,
                         struct tt_deletion_options options, struct tt_err *err)
{
    enum { PROTECTED_RETRY_MS = 60000 };
    struct tt_object object;
    enum tt_deletion deletion = TT_DELETION_UNCHANGED;
    struct tt_err why;
    tt_err_init(&why);
    if (tt_pass_check_protection(pass, view, &why) != TT_OK) {
        tt_pass_event(pass, view, TT_EVENT_WARNING, "DeletionBlocked", "it is not deleted: %s",
                      tt_err_cause(&why));
        tt_pass_requeue_after(pass, PROTECTED_RETRY_MS);
        return TT_OK;
    }
    const struct tt_kind *kind = pass_stored_kind(pass, view, scratch);
    if (kind == NULL) {
        return TT_FAIL(err, TT_EINVALID, "cannot delete %.*s: its kind is unknown",
                       TT_STR_ARG(view->item->key));
    }
    int r = tt_object_parsed(kind, scratch, view->root, 0, &object, err);
    if (r == TT_OK) {
        options.now_ms = pass->now_ms;
        options.propagation = tt_object_propagation(&object, options.propagation);
        r = tt_object_prepare_delete(&object, &options, &deletion, err);
    }
    if (r != TT_OK || deletion == TT_DELETION_UNCHANGED) {
        return r;
    }
    return deletion == TT_DELETION_REMOVE ? tt_pass_remove(pass, view, err)
                                          : tt_pass_replace(pass, view, &object, err);
}

/* In the pass's arena, a few large objects would make every pass that deletes them fail. */
static int delete_stored(struct tt_pass *pass, const struct tt_view *view,
                         struct tt_deletion_options options, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    struct tt_str text;
    yyjson_doc *doc;
    if (!tt_item_json(pass->seal, view->item, scratch, &text)) {
        return tt_pass_remove(pass, view, err); /* unreadable, so its finalizers are unknown */
    }
    int r = tt_json_read_stored(scratch, text, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read stored %.*s", TT_STR_ARG(view->item->key));
    }
    const struct tt_view parsed = {
        .item = view->item, .ref = view->ref, .root = yyjson_doc_get_root(doc), .arena = scratch};
    return delete_parsed(pass, &parsed, scratch, options, err);
}

int tt_pass_delete(struct tt_pass *pass, const struct tt_view *view, int64_t grace_seconds,
                   struct tt_err *err)
{
    const struct tt_deletion_options options = {.grace_seconds = grace_seconds};
    return delete_stored(pass, view, options, err);
}

int tt_pass_delete_foreground(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    const struct tt_deletion_options options = {.grace_seconds = -1,
                                                .propagation = TT_PROPAGATE_FOREGROUND};
    return delete_stored(pass, view, options, err);
}

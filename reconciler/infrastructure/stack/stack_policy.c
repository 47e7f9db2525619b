/* Each pass plans the remaining changes. Once the policies accept a plan, a row records its
 * changes, so that later passes and nested Stacks proceed without another evaluation or Approval:
 *
 *   {"spec": UID/GENERATION, "rollback": BOOL, "policies": {UID/GENERATION: whether it is waived},
 *    "changes": {STACK/RESOURCE/KIND: flags of the accepted actions}, "digests": {DIGEST: true}}
 *
 * A change that the row does not cover, such as an update that a provider turns into a replacement,
 * causes a new evaluation. So does a change whose values differ from its digest, except for the
 * waived policies: those whose violation was accepted. The row is removed when no change remains,
 * unless it records that a rollback has used its exemption.
 *
 * Failure: a plan that cannot be computed is denied. */
#include "reconciler/infrastructure/stack/stack_policy.h"

#include <openssl/sha.h>

#include "api/admission/context.h"
#include "base/hash.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "lib/json/members.h"
#include "model/object/repair.h"
#include "model/stack/policy/plan_policy.h"
#include "model/stack/settled.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/prices.h"
#include "reconciler/engine/digest/digest.h"
#include "reconciler/infrastructure/stack/stack_approval.h"
#include "reconciler/infrastructure/stack/stack_blocked.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 128 << 20, RETRY_MS = 30000, LISTED_MAX = 100 };
enum { LINES_MAX = 1 << 22 }; /* more than fit in the arena */
enum { CREATE = 1, UPDATE = 2, REPLACE = 4, DELETE = 8, RELEASE = 16 }; /* flags */
enum { DIGEST_SIZE = 12, DIGEST_TEXT_SIZE = 2 * DIGEST_SIZE + 1 };

struct gate {
    struct stack_pass *stack;
    struct tt_admission *reader;    /* authorizes the reads of the plan; may be NULL */
    const struct tt_deputy *deputy; /* the audit log attributes those reads to it; may be NULL */
    struct tt_plan_subject subject;
    struct tt_plan_policy *policies;
    yyjson_mut_doc *doc;       /* in the subject's arena */
    yyjson_mut_val *approvals; /* its keys name the Approvals to keep */
    struct tt_str message;     /* explains stack->plan_reason */
    yyjson_mut_val *changes;   /* all remaining ones; the subject may have fewer */
    yyjson_mut_val *row;       /* the row that covers their actions; NULL if there is none */
    bool is_exempt;            /* this is the first plan of a rollback */
};

static struct tt_str version_of(const struct stack_pass *stack, yyjson_val *object)
{
    return stack_printf(stack, "%.*s/%lld", TT_STR_ARG(tt_json_get_str(object, "metadata.uid")),
                        (long long)tt_json_get_i64(object, "metadata.generation", 0));
}

/* Stops the Stack. A denial takes precedence over a pending Approval. */
static void stop(struct gate *gate, const char *reason, struct tt_str message)
{
    const char *before = gate->stack->plan_reason;
    if (before == NULL || (strcmp(before, STACK_PLAN_DENIED) != 0 && strcmp(before, reason) != 0)) {
        gate->stack->plan_reason = reason;
        gate->message = message;
    }
}

/* ---- planning ---- */

/* Reads an object on behalf of the Stack's identity. The check's writes, such as Approvals, remain
 * the controller's own. */
static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    const struct gate *gate = ctx;
    const struct tt_stack_world *world = &gate->stack->world;
    gate->stack->pass->deputy = gate->deputy;
    bool ok = world->text(world->ctx, item, arena, ret_text);
    gate->stack->pass->deputy = NULL;
    return ok;
}

static int convert(void *ctx, const struct tt_kind *kind, struct tt_arena *arena,
                   struct tt_str *text, struct tt_err *err)
{
    const struct tt_stack_world *world = &((const struct gate *)ctx)->stack->world;
    return world->convert(world->ctx, kind, arena, text, err);
}

/* Authorizes a read. A stored nested Stack can have resources that this Stack does not specify, and
 * for which its identity was never authorized. A reference without a name stands for the sensitive
 * attributes of a readable resource (model/stack/sensitive.h), which the pass uses too. */
static int may_read(void *ctx, const struct tt_object_ref *ref, struct tt_err *err)
{
    const struct gate *gate = ctx;
    return gate->reader == NULL || ref->name.len == 0 ||
                   tt_is_same_object(ref, &gate->stack->view.ref) ||
                   admission_allows_verb(gate->reader, "get", ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN, "the stack requires permission to get %.*s",
                         TT_STR_ARG(ref->resource));
}

static int allow_deletion(void *ctx, struct tt_object *object, const struct tt_item *item,
                          struct tt_err *err)
{
    (void)ctx, (void)object, (void)item, (void)err;
    return TT_OK;
}

/* Adds a line to `lines`, which indexes them by "NAMESPACE/STACK/RESOURCE". */
static int index_line(struct tt_map *lines, yyjson_mut_val *line, struct tt_err *err)
{
    TT_AUTO_FREE char *key =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(tt_json_mut_get_text(line, "stack")),
                     TT_STR_ARG(tt_json_mut_get_text(line, "resource")));
    return tt_map_set(lines, tt_str_c(key), line, err);
}

/* Lists the resource as replaced if `decision` (stack_replace.c) names its current object. */
static int add_replacement(struct gate *gate, struct tt_map *lines, const struct tt_stack_id *id,
                           struct tt_str resource, yyjson_val *decision, struct tt_err *err)
{
    struct tt_inventory_entry entry;
    int r = tt_inventory_get(gate->subject.version, gate->subject.arena, id, resource, &entry, err);
    if (r != TT_OK || entry.item == NULL ||
        !stack_is_decided_for(decision, tt_world_item(&gate->stack->world, &entry.ref))) {
        return r;
    }
    const char *key = tt_arena_printf(gate->subject.arena, "%.*s/%.*s/%.*s", TT_STR_ARG(id->ns),
                                      TT_STR_ARG(id->name), TT_STR_ARG(resource));
    if (key == NULL) {
        return TT_TOO_LARGE(err, "the plan");
    }
    yyjson_mut_val *line = tt_map_get(lines, tt_str_c(key));
    if (line != NULL) {
        return tt_json_set_str(gate->doc, line, "action", TT_STR("replace"))
                   ? TT_OK
                   : TT_TOO_LARGE(err, "the plan");
    }
    struct tt_str owner = tt_str(key, id->ns.len + 1 + id->name.len);
    line = TT_JSON_BUILD(gate->doc,
                         "{action: %, stack: %, resource: %, kind: %, namespace: %?, name: %}",
                         TT_IN("replace"), TT_IN(owner), TT_IN(resource), TT_IN(entry.kind),
                         TT_IN(entry.ref.ns), TT_IN(entry.ref.name));
    return yyjson_mut_arr_append(gate->subject.changes, line) ? index_line(lines, line, err)
                                                              : TT_TOO_LARGE(err, "the plan");
}

/* Adds the replacements that providers have required, which a plan alone cannot find. */
static int add_replacements(struct gate *gate, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    yyjson_val *row = stack_replacements_row(stack, &stack->id), *key, *item;
    size_t i, n;
    int r = TT_OK;
    if (row == NULL || (!tt_str_eq(tt_json_get_str(row, "spec"), stack_spec_id(stack)) &&
                        !stack_is_from_root(stack, row))) {
        return TT_OK;
    }
    struct tt_map *lines = tt_map_new(LINES_MAX, NULL);
    yyjson_mut_val *line;
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        r = r ? r : index_line(lines, line, err);
    }
    yyjson_obj_foreach(yyjson_obj_get(row, "decisions"), i, n, key, item)
    {
        r = r ? r : add_replacement(gate, lines, &stack->id, tt_json_str_of(key), item, err);
    }
    yyjson_arr_foreach(yyjson_obj_get(row, "deletions"), i, n, item)
    {
        const struct tt_stack_id id = {tt_json_get_str(item, "namespace"),
                                       tt_json_get_str(item, "stack")};
        r = r ? r : add_replacement(gate, lines, &id, tt_json_get_str(item, "resource"), item, err);
    }
    tt_map_free(lines);
    return r;
}

/* Sets the subject's changes and cost. */
static int compute_plan(struct gate *gate, struct tt_err *err)
{
    const struct stack_pass *stack = gate->stack;
    TT_AUTO_PRICE_CACHE struct tt_price_cache prices = {0};
    yyjson_doc *names = NULL;
    yyjson_mut_val *plan = NULL, *line;
    struct tt_str list = stack_printf(stack, "[\"%.*s\"]", TT_STR_ARG(stack->id.name));
    int r = tt_json_read(gate->subject.arena, list, &names, err);
    const struct tt_plan_source source = {
        .version = stack->pass->version,
        .kinds = stack->pass->kinds,
        .ns = stack->id.ns,
        .stacks = yyjson_doc_get_root(names),
        .revision = stack->revision,
        .is_destroy = gate->subject.is_destroy,
        .omits_kept_drift = !tt_repair_is_requested(stack->view.root),
        .omits_foreign_stacks = true,
        .prices = tt_price_cache_get(&prices, stack->pass->version),
        .now_ms = stack->pass->now_ms,
        .cpu_ns = stack->pass->cpu_ns,
        .must_be_complete =
            true, /* passes would apply the changes that the policies have not seen */
        .text = text_of,
        .convert = convert,
        .may_read = may_read,
        .admit_delete = allow_deletion,
        .mutate = stack->world.mutate,
        .reviewer = stack->world.mutator,
        .ctx = gate};
    if (r != TT_OK || (r = tt_plan_create(&source, gate->doc, &plan, err)) != TT_OK) {
        return r;
    }
    gate->subject.changes = yyjson_mut_obj_get(plan, "changes");
    gate->subject.monthly_change = tt_json_mut_get(plan, "cost.monthlyChange");
    yyjson_mut_arr_iter lines = yyjson_mut_arr_iter_with(gate->subject.changes);
    while ((line = yyjson_mut_arr_iter_next(&lines)) != NULL) {
        if (!tt_plan_is_change(line)) {
            tt_json_remove_item(&lines);
        }
    }
    return gate->subject.is_destroy ? TT_OK : add_replacements(gate, err);
}

/* ---- accepted plans ---- */

static int64_t flag_of(yyjson_mut_val *line)
{
    struct tt_str action = tt_json_mut_get_str(line, "action");
    return tt_str_eq_c(action, "create")    ? CREATE
           : tt_str_eq_c(action, "update")  ? UPDATE
           : tt_str_eq_c(action, "replace") ? REPLACE
           : tt_str_eq_c(action, "delete")  ? DELETE
                                            : RELEASE;
}

/* Writes the key of a line. The former object of a resource is listed as RESOURCE@OBJECT. */
static struct tt_str key_of(yyjson_mut_val *line, struct tt_buf *key)
{
    struct tt_str row = tt_json_mut_get_text(line, "resource"), former = stack_former_of(row);
    struct tt_str resource = former.len > 0 ? former : row;
    tt_buf_reset(key);
    tt_buf_printf(key, "%.*s/%.*s/%.*s", TT_STR_ARG(tt_json_mut_get_str(line, "stack")),
                  TT_STR_ARG(resource), TT_STR_ARG(tt_json_mut_get_text(line, "kind")));
    return tt_buf_view(key);
}

static bool lists_policies(const struct gate *gate, yyjson_mut_val *row)
{
    bool is_listed = true;
    for (const struct tt_plan_policy *p = gate->policies; is_listed && p != NULL; p = p->next) {
        is_listed = tt_json_member(yyjson_mut_obj_get(row, "policies"),
                                   version_of(gate->stack, p->root)) != NULL;
    }
    return is_listed;
}

/* Writes the digest of everything that a policy can see of a line. Returns "" if the line is too
 * large. */
static struct tt_str digest_of(yyjson_mut_val *line, char text[DIGEST_TEXT_SIZE])
{
    static const char *const members[] = {"action",    "stack", "resource", "kind",
                                          "namespace", "name",  "fields",   "moreHash"};
    unsigned char digest[SHA256_DIGEST_LENGTH];
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, TT_JSON_SIZE_MAX);
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        yyjson_mut_val *member = yyjson_mut_obj_get(line, members[i]);
        if (member != NULL) {
            tt_json_mut_write(&json, member);
        }
        tt_buf_char(&json, ',');
    }
    if (!tt_buf_ok(&json) || SHA256((const unsigned char *)json.ptr, json.len, digest) == NULL) {
        return TT_STR("");
    }
    for (size_t i = 0; i < 2 * DIGEST_SIZE; i++) {
        text[i] = "0123456789abcdef"[digest[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
    }
    return tt_str(text, 2 * DIGEST_SIZE);
}

/* Returns the row of the Stack `owner`, or NULL if it has none for its current spec. */
static yyjson_mut_val *read_row(const struct gate *gate, const struct tt_view *owner)
{
    const struct tt_stack_id id = {owner->ref.ns, owner->ref.name};
    const struct tt_item *item = NULL;
    yyjson_mut_doc *doc = NULL;
    yyjson_doc *stored = NULL;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_settled_id(&id, &key);
    if (tt_pass_row(gate->stack->pass, TT_STR(STACK_PLANS_TABLE), tt_buf_view(&key), &item, NULL) !=
            TT_OK ||
        item == NULL ||
        tt_json_read(gate->subject.arena, item->value.bytes, &stored, NULL) != TT_OK ||
        !tt_str_eq(tt_json_get_str(yyjson_doc_get_root(stored), "spec"),
                   version_of(gate->stack, owner->root)) ||
        tt_json_mutable(gate->subject.arena, yyjson_doc_get_root(stored), &doc, NULL) != TT_OK) {
        return NULL;
    }
    return yyjson_mut_doc_get_root(doc);
}

/* Returns the accepted actions of the line's resource. `changes` indexes that member of a row. */
static int64_t accepted_flags(const struct tt_json_members *changes, yyjson_mut_val *line)
{
    TT_AUTO_BUF struct tt_buf key;
    int64_t flags = 0;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    return tt_json_mut_to_i64(tt_json_members_get(changes, key_of(line, &key)), &flags) ? flags : 0;
}

/* Reports whether the row covers the actions of the subject's changes. */
static bool covers_actions(const struct gate *gate, yyjson_mut_val *row)
{
    struct tt_json_members changes = tt_json_members_of(yyjson_mut_obj_get(row, "changes"));
    bool is_covered = row != NULL && lists_policies(gate, row);
    yyjson_mut_val *line;
    size_t i, n;
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        is_covered = is_covered && (accepted_flags(&changes, line) & flag_of(line)) != 0;
    }
    tt_json_members_fini(&changes);
    return is_covered;
}

/* Reports whether each change that writes an object has the values that the row records. */
static bool covers_values(const struct gate *gate, yyjson_mut_val *row)
{
    struct tt_json_members digests = tt_json_members_of(yyjson_mut_obj_get(row, "digests"));
    char text[DIGEST_TEXT_SIZE];
    bool is_covered = true;
    yyjson_mut_val *line;
    size_t i, n;
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        is_covered = is_covered && (flag_of(line) >= DELETE ||
                                    tt_json_members_get(&digests, digest_of(line, text)) != NULL);
    }
    tt_json_members_fini(&digests);
    return is_covered;
}

/* Reports whether the row of the Stack or of an enclosing one covers the subject's changes. Sets
 * gate->row to the innermost row that covers their actions. */
static bool is_accepted(struct gate *gate)
{
    struct tt_view owner = gate->stack->view, parent;
    for (unsigned depth = 0; depth <= STACK_NESTING_MAX; depth++) {
        yyjson_mut_val *row = read_row(gate, &owner);
        if (covers_actions(gate, row)) {
            gate->row = gate->row != NULL ? gate->row : row;
            if (covers_values(gate, row)) {
                return true;
            }
        }
        if (!stack_get_parent(gate->stack, &owner, &parent)) {
            break;
        }
        owner = parent;
    }
    return false;
}

static bool is_waived(const struct gate *gate, const struct tt_plan_policy *policy)
{
    return yyjson_mut_is_true(tt_json_member(yyjson_mut_obj_get(gate->row, "policies"),
                                             version_of(gate->stack, policy->root)));
}

/* Sets the subject's changes to the replacements of a rollback, or else to the remaining changes as
 * they were accepted: the steps that complete a replacement count as that replacement. */
static int select_changes(struct gate *gate, struct tt_err *err)
{
    struct tt_json_members accepted = tt_json_members_of(yyjson_mut_obj_get(gate->row, "changes"));
    yyjson_mut_val *selected = yyjson_mut_arr(gate->doc), *line;
    bool ok = selected != NULL;
    size_t i, n;
    yyjson_mut_arr_foreach(gate->changes, i, n, line)
    {
        int64_t flag = flag_of(line);
        bool is_step = (accepted_flags(&accepted, line) & REPLACE) != 0;
        if (!ok || (gate->is_exempt ? flag != REPLACE : is_step && flag >= DELETE)) {
            continue;
        }
        yyjson_mut_val *copy = tt_json_copy_values(gate->doc, line);
        ok = yyjson_mut_arr_append(selected, copy);
        if (ok && (gate->is_exempt || (is_step && flag == CREATE))) {
            ok = tt_json_set_str(gate->doc, copy, "action", TT_STR("replace"));
            gate->subject.monthly_change = NULL; /* it is not the cost of these changes */
        }
    }
    tt_json_members_fini(&accepted);
    gate->subject.changes = selected;
    return ok ? TT_OK : TT_TOO_LARGE(err, "the plan");
}

/* Adds a member without searching for an existing one. */
static bool append_member(yyjson_mut_doc *doc, yyjson_mut_val *object, struct tt_str name,
                          yyjson_mut_val *value)
{
    return name.len > 0 &&
           yyjson_mut_obj_add(object, yyjson_mut_strncpy(doc, name.ptr, name.len), value);
}

/* Fills in the row's "changes" and "digests". A change also covers the steps that complete it. */
static bool record_changes(const struct gate *gate, yyjson_mut_val *changes,
                           yyjson_mut_val *digests)
{
    struct tt_json_members before = tt_json_members_of(yyjson_mut_obj_get(gate->row, "changes"));
    struct tt_map *values = tt_map_new(yyjson_mut_arr_size(gate->changes) + 1, NULL);
    TT_AUTO_BUF struct tt_buf key;
    char text[DIGEST_TEXT_SIZE];
    yyjson_mut_val *line;
    bool ok = true;
    size_t i, n;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    yyjson_mut_arr_foreach(gate->changes, i, n, line)
    {
        int64_t flag = flag_of(line);
        struct tt_str name = key_of(line, &key);
        yyjson_mut_val *flags = tt_map_get(values, name);
        if (ok && flags == NULL) {
            flags = yyjson_mut_sint(gate->doc, accepted_flags(&before, line));
            ok = append_member(gate->doc, changes, name, flags) &&
                 tt_map_set(values, name, flags, NULL) == TT_OK;
        }
        int64_t more = flag == REPLACE  ? CREATE | UPDATE | REPLACE | DELETE | RELEASE
                       : flag == CREATE ? CREATE | UPDATE
                                        : flag;
        ok = ok && yyjson_mut_set_sint(flags, yyjson_mut_get_sint(flags) | more) &&
             (flag >= DELETE ||
              append_member(gate->doc, digests, digest_of(line, text), yyjson_mut_true(gate->doc)));
    }
    tt_map_free(values);
    tt_json_members_fini(&before);
    return ok;
}

/* Records the plan as accepted, or removes a record that is no longer needed. `old` is the Stack's
 * current row, or NULL. */
static int write_row(const struct gate *gate, yyjson_mut_val *old, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    bool is_rollback = stack->revision != NULL;
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, TT_OBJECT_SIZE_MAX);
    tt_settled_id(&stack->id, &id);
    if (yyjson_mut_arr_size(gate->changes) == 0 && !is_rollback) {
        return tt_pass_remove_row(stack->pass, TT_STR(STACK_PLANS_TABLE), tt_buf_view(&id), err);
    }
    if (yyjson_mut_arr_size(gate->changes) == 0 && !gate->is_exempt &&
        yyjson_mut_obj_size(yyjson_mut_obj_get(old, "changes")) == 0) {
        return TT_OK;
    }
    yyjson_mut_val *policies = yyjson_mut_obj(gate->doc), *changes = yyjson_mut_obj(gate->doc),
                   *digests = yyjson_mut_obj(gate->doc);
    bool ok = record_changes(gate, changes, digests);
    for (const struct tt_plan_policy *p = gate->policies; ok && p != NULL; p = p->next) {
        bool waives = gate->is_exempt || p->violation.len > 0 || is_waived(gate, p);
        ok = tt_json_put(gate->doc, policies, version_of(stack, p->root),
                         yyjson_mut_bool(gate->doc, waives));
    }
    yyjson_mut_val *row =
        TT_JSON_BUILD(gate->doc, "{spec: %, rollback: %, policies: %, changes: %, digests: %}",
                      TT_IN(version_of(stack, stack->view.root)), TT_IN(is_rollback),
                      TT_IN(policies), TT_IN(changes), TT_IN(digests));
    if (!ok || row == NULL) {
        return TT_TOO_LARGE(err, "the plan");
    }
    tt_json_mut_write(&json, row);
    return tt_pass_put_row(stack->pass, TT_STR(STACK_PLANS_TABLE), tt_buf_view(&id), &json, err);
}

/* ---- Approvals ---- */

/* Returns the name of the Approval, which changes with the Stack's spec, the policy and the
 * plan. */
static struct tt_str approval_name(const struct gate *gate, const struct tt_plan_policy *policy)
{
    uint64_t hash =
        tt_fnv1a_str(TT_FNV_OFFSET_BASIS, version_of(gate->stack, gate->stack->view.root));
    yyjson_mut_val *line;
    size_t i, n;
    hash = tt_fnv1a_str(hash, version_of(gate->stack, policy->root));
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        hash = tt_fnv1a_str(hash, tt_json_mut_get_text(line, "action"));
        hash = tt_fnv1a_str(hash, tt_json_mut_get_text(line, "stack"));
        hash = tt_fnv1a_str(hash, tt_json_mut_get_text(line, "resource"));
    }
    return stack_printf(gate->stack, "plan-%016llx", (unsigned long long)hash);
}

/* Returns the digest of the plan's actions and objects, or "" if an Approval lists them all. */
static struct tt_str plan_digest(const struct gate *gate, char text[TT_DIGEST_TEXT_SIZE])
{
    static const char *const members[] = {"action", "stack",     "resource",
                                          "kind",   "namespace", "name"};
    struct tt_digest digest = {0};
    yyjson_mut_val *line;
    size_t i, n;
    if (yyjson_mut_arr_size(gate->subject.changes) <= LISTED_MAX) {
        return TT_STR("");
    }
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        for (size_t m = 0; m < sizeof members / sizeof members[0]; m++) {
            tt_digest_add(&digest, tt_json_mut_get_text(line, members[m]));
        }
    }
    tt_digest_format(&digest, text);
    return tt_str_c(text);
}

/* Builds the spec of an Approval. It omits field values, because an approver may not be allowed to
 * read the objects. */
static yyjson_mut_val *approval_spec(const struct gate *gate, const struct tt_plan_policy *policy,
                                     yyjson_mut_doc *doc)
{
    const struct stack_pass *stack = gate->stack;
    yyjson_val *approvers = tt_json_get(policy->root, "spec.approvers");
    yyjson_mut_val *changes = yyjson_mut_arr(doc), *line;
    size_t i, n;
    bool ok = true;
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        ok = ok && (i >= LISTED_MAX ||
                    yyjson_mut_arr_append(
                        changes, TT_JSON_BUILD(doc, "{action: %, kind: %, name: %}",
                                               TT_IN(tt_json_mut_get_text(line, "action")),
                                               TT_IN(tt_json_mut_get_text(line, "kind")),
                                               TT_IN(tt_json_mut_get_text(line, "name")))));
    }
    char text[TT_DIGEST_TEXT_SIZE];
    struct tt_str digest = plan_digest(gate, text);
    struct tt_str title =
        stack_printf(stack, "%s Stack %.*s", gate->subject.is_destroy ? "Delete" : "Apply",
                     TT_STR_ARG(stack->id.name));
    return ok ? TT_JSON_BUILD(doc,
                              "{title: %, reason: %, assignees: %?, input: {stack: %, policy: %, "
                              "changeCount: %, changes: %, digest: %?}}",
                              TT_IN(title), TT_IN(policy->violation),
                              TT_IN(yyjson_arr_size(approvers) > 0 ? approvers : NULL),
                              TT_IN(version_of(stack, stack->view.root)),
                              TT_IN(tt_json_get(policy->root, "metadata.name")), TT_IN((int64_t)n),
                              TT_IN(changes), TT_IN(digest))
              : NULL;
}

/* Stops the Stack unless the policy's Approval has been granted, and creates it if it is
 * missing. */
static int require_approval(struct gate *gate, const struct tt_plan_policy *policy,
                            struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    struct tt_str name = tt_json_get_str(policy->root, "metadata.name");
    const struct tt_object_ref ref = {TT_STR(STACK_APPROVAL_GROUP), TT_STR("approvals"),
                                      stack->id.ns, approval_name(gate, policy)};
    yyjson_mut_doc *doc = tt_json_new(stack->pass->arena);
    yyjson_mut_val *spec = doc != NULL ? approval_spec(gate, policy, doc) : NULL;
    struct tt_view approval;
    int r = spec != NULL ? tt_pass_get(stack->pass, &ref, &approval, err)
                         : TT_TOO_LARGE(err, "the Approval");
    if (r != TT_OK) {
        return r;
    }
    /* A user may have created an Approval of this name with other assignees. */
    bool is_genuine = tt_json_same(spec, yyjson_obj_get(approval.root, "spec"));
    struct tt_str decision = is_genuine ? tt_view_str(&approval, "status.decision") : TT_STR("");
    struct tt_str by = is_genuine ? tt_view_str(&approval, "status.by") : TT_STR("");
    if (!tt_json_put(gate->doc, gate->approvals, ref.name, yyjson_mut_true(gate->doc))) {
        return TT_TOO_LARGE(err, "the plan");
    }
    if (tt_str_eq_c(decision, "Approved")) {
        return TT_OK;
    }
    if (decision.len > 0) {
        stop(gate, STACK_PLAN_DENIED,
             stack_printf(stack,
                          "%.*s rejected the plan: change the stack, or delete the Approval %.*s "
                          "to request it again",
                          TT_STR_ARG(by), TT_STR_ARG(ref.name)));
        return TT_OK;
    }
    stop(gate, STACK_AWAITING_APPROVAL,
         stack_printf(stack,
                      STACK_POLICY_PREFIX
                      "'%.*s' requires approval: %.*s; to approve, run: tuttictl "
                      "workflow approve %.*s -n %.*s",
                      TT_STR_ARG(name), TT_STR_ARG(policy->violation), TT_STR_ARG(ref.name),
                      TT_STR_ARG(ref.ns)));
    if (approval.item == NULL) {
        return stack_create_approval(stack, &ref, doc, spec, err);
    }
    tt_pass_requeue_after(stack->pass, is_genuine ? 0 : TT_PAUSED_POLL_MS);
    return is_genuine ? TT_OK : tt_pass_remove(stack->pass, &approval, err);
}

/* Deletes an Approval of this Stack unless the Stack still waits for the plan that it belongs
 * to. */
static int prune_approval(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct gate *gate = ctx;
    struct stack_pass *stack = gate->stack;
    struct tt_str kind, name, uid;
    bool is_current = tt_json_member(gate->approvals, view->ref.name) != NULL;
    if (!tt_view_controller(view, &kind, &name, &uid) ||
        !tt_str_eq(uid, tt_view_uid(&stack->view)) || (is_current && stack->plan_reason != NULL)) {
        return TT_OK;
    }
    if (is_current) {
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL, "PlanApproved",
                      "%.*s approved the plan: %.*s", TT_STR_ARG(tt_view_str(view, "status.by")),
                      TT_STR_ARG(tt_view_str(view, "spec.reason")));
    }
    return tt_pass_remove(stack->pass, view, err);
}

/* ---- the check ---- */

static void clear_waived(const struct gate *gate)
{
    for (struct tt_plan_policy *p = gate->policies; p != NULL; p = p->next) {
        p->violation = is_waived(gate, p) ? TT_STR("") : p->violation;
    }
}

static int evaluate(struct gate *gate, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    const struct tt_plan_policy *p;
    int r = tt_plan_policies_evaluate(&gate->subject, gate->policies, err);
    clear_waived(gate);
    for (p = gate->policies; r == TT_OK && p != NULL; p = p->next) {
        if (p->violation.len > 0 && tt_plan_policy_does(p, "Deny")) {
            stop(gate, STACK_PLAN_DENIED,
                 stack_printf(stack, "PlanPolicy '%.*s' denies the plan: %.*s",
                              TT_STR_ARG(tt_json_get_str(p->root, "metadata.name")),
                              TT_STR_ARG(p->violation)));
            return TT_OK;
        }
    }
    for (p = gate->policies; r == TT_OK && p != NULL; p = p->next) {
        if (p->violation.len > 0 && tt_plan_policy_does(p, "RequireApproval")) {
            r = require_approval(gate, p, err);
        }
    }
    for (p = gate->policies; r == TT_OK && stack->plan_reason == NULL && p != NULL; p = p->next) {
        if (p->violation.len > 0 && tt_plan_policy_does(p, "Warn")) {
            tt_pass_event(stack->pass, &stack->view, TT_EVENT_WARNING, "PlanViolation",
                          "PlanPolicy '%.*s': %.*s",
                          TT_STR_ARG(tt_json_get_str(p->root, "metadata.name")),
                          TT_STR_ARG(p->violation));
        }
    }
    return r;
}

static int decide(struct gate *gate, struct tt_err *err)
{
    gate->doc = tt_json_new(gate->subject.arena);
    gate->approvals = yyjson_mut_obj(gate->doc);
    int r = gate->approvals != NULL ? compute_plan(gate, err) : TT_TOO_LARGE(err, "the plan");
    if (r != TT_OK) {
        return r;
    }
    /* A rollback restores a spec that was accepted before, and must not wait. Referenced values may
     * have changed since, so its replacements and its later plans are checked nevertheless. */
    yyjson_mut_val *own = read_row(gate, &gate->stack->view);
    gate->changes = gate->subject.changes;
    gate->is_exempt =
        gate->stack->revision != NULL && !yyjson_mut_is_true(yyjson_mut_obj_get(own, "rollback"));
    r = gate->is_exempt ? select_changes(gate, err) : TT_OK;
    bool needs_check = r == TT_OK && yyjson_mut_arr_size(gate->subject.changes) > 0;
    if (needs_check && is_accepted(gate) && !gate->is_exempt) {
        return TT_OK;
    }
    r = needs_check && gate->row != NULL ? select_changes(gate, err) : r;
    r = needs_check && r == TT_OK ? evaluate(gate, err) : r;
    return r == TT_OK && gate->stack->plan_reason == NULL ? write_row(gate, own, err) : r;
}

/* Reports whether the Stack's namespace is being deleted, which deletes its objects anyway. */
static bool is_namespace_deleted(const struct stack_pass *stack)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), stack->id.ns};
    struct tt_view ns;
    return tt_pass_get(stack->pass, &ref, &ns, NULL) == TT_OK && ns.root != NULL &&
           tt_view_is_deleting(&ns);
}

static int finish(struct gate *gate, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    const struct tt_object_ref all = {TT_STR(STACK_APPROVAL_GROUP), TT_STR("approvals"),
                                      stack->id.ns, TT_STR("")};
    const struct tt_pass_search search = {&all, tt_view_uid(&stack->view), prune_approval, gate};
    bool may_have_approvals =
        yyjson_mut_obj_size(gate->approvals) > 0 || stack_was_stopped_by_policy(stack);
    int r = may_have_approvals ? tt_pass_search(stack->pass, &search, err) : TT_OK;
    if (r != TT_OK || stack->plan_reason == NULL) {
        return r;
    }
    if (!tt_str_eq(tt_json_get_str(tt_view_condition(&stack->view, "Ready"), "message"),
                   gate->message)) {
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_WARNING, stack->plan_reason, "%.*s",
                      TT_STR_ARG(gate->message));
    }
    tt_pass_requeue_after(stack->pass, RETRY_MS);
    return stack_write_status(stack, gate->message, err);
}

int stack_check_plan(struct stack_pass *stack, struct tt_identity *identity, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct gate gate = {.stack = stack,
                        .reader = identity != NULL && identity->is_restricted ? &identity->admission
                                                                              : NULL,
                        .deputy = identity != NULL ? identity->deputy : NULL,
                        .subject = {.version = stack->pass->version,
                                    .arena = arena,
                                    .stack = stack->id,
                                    .labels = tt_json_get(stack->view.root, "metadata.labels"),
                                    .now_ms = stack->pass->now_ms,
                                    .is_destroy = tt_view_is_deleting(&stack->view)}};
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_plan_policies_select(&gate.subject, &gate.policies, &cause);
    r = r ? r : stack_add_fallback_policies(stack->pass, &gate.subject, &gate.policies, &cause);
    if (r == TT_OK && gate.policies != NULL && !is_namespace_deleted(stack)) {
        tt_arena_hold_secret(arena);
        r = decide(&gate, &cause);
    }
    if (r == TT_OK) {
        r = stack_record_blocking_policies(
            stack->pass, &gate.subject, stack->plan_reason != NULL ? gate.policies : NULL, &cause);
    }
    if (r == TT_EBUSY || r == TT_EPENDING) {
        *err = cause;
        return r;
    }
    if (r != TT_OK) {
        stop(&gate, STACK_PLAN_DENIED,
             stack_printf(stack, "cannot check the plan against the PlanPolicies: %s",
                          tt_err_cause(&cause)));
    }
    return finish(&gate, err);
}

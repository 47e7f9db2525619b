/* Plans the Stacks of a commit as `tuttictl plan` would for the ServiceAccount, and keeps the
 * action and the name of each changed object. Field values are dropped, because the users who can
 * read a GitRepository may not be allowed to read its objects.
 *
 * The limits of a plan apply to one Stack, so a pass plans only one. The engine can then serve
 * other namespaces between the Stacks of a commit.
 *
 * Failure: one rejected change fails the whole commit, before any Stack is written. In a directory
 * with several namespaces, an existing object in another namespace that has tenants is an
 * exception, because they can cause the rejection. The Stack reports that failure. */
#include "model/stack/plan.h"

#include "api/admission/plugins/infra/stack.h"
#include "base/hash.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "model/stack/provider/plan.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/pass_convert.h"
#include "reconciler/gitops/repository.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 128 << 20, LISTED_MAX = 100, SUMMARY_SIZE_MAX = 256 };
/* The stored objects of one other namespace can use this part of a plan's limits. */
enum { COMPARED_SIZE_MAX = 8 << 20, NAMESPACES_MAX = 1 << 20 };
enum { KEPT_SIZE_MAX = 200 }; /* a longer list of kept arguments may be truncated */
#define NAMESPACE_PATH "object.metadata.namespace"
#define UNCOMPARED     "the objects of its namespace are too large to plan"

static const struct action {
    const char *name, *label;
    bool deletes;
} actions[] = {{"create", "add", false},
               {"update", "change", false},
               {"replace", "replace", true},
               {"delete", "destroy", true},
               {"release", "release", false}};
enum { ACTION_COUNT = sizeof actions / sizeof actions[0] };
_Static_assert((int)ACTION_COUNT == GITOPS_ACTION_COUNT, "each action needs a count");

struct plan_namespace {
    bool has_tenants;
    size_t compared_size; /* of its stored objects */
    uint64_t cpu_ns;      /* spent on planning them */
};
struct planner {
    struct sync *sync;
    struct tt_identity identity;
    struct tt_object_ref stack; /* the one being planned */
    yyjson_mut_doc *doc;        /* in the rollout's arena */
    bool is_isolating;          /* a failure in one namespace must not stop the commit */
    struct tt_map *namespaces;  /* owned; struct plan_namespace by name */
};

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    struct tt_pass *pass = ((struct planner *)ctx)->sync->pass;
    tt_pass_audit_read(pass, item->key);
    return tt_item_json(pass->seal, item, arena, ret_text);
}

static int convert(void *ctx, const struct tt_kind *kind, struct tt_arena *arena,
                   struct tt_str *text, struct tt_err *err)
{
    return tt_pass_convert(((struct planner *)ctx)->sync->pass, kind, arena, text, err);
}

/* Authorizes a read. The ServiceAccount needs no permission on the GitRepository's own Stack. */
static int may_read(void *ctx, const struct tt_object_ref *ref, struct tt_err *err)
{
    struct planner *planner = ctx;
    return tt_is_same_object(ref, &planner->stack) ||
                   admission_allows_verb(&planner->identity.admission, "get", ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "the ServiceAccount %s requires permission to get %.*s",
                         planner->sync->repository->rollout->rendering.service_account,
                         TT_STR_ARG(ref->resource));
}

/* Returns the state of `ns` if its failures must not stop the commit, and otherwise NULL. */
static struct plan_namespace *find_isolated(struct planner *planner, struct tt_str ns)
{
    if (!planner->is_isolating || ns.len == 0 || tt_str_eq(ns, planner->stack.ns)) {
        return NULL;
    }
    struct plan_namespace *found = tt_map_get(planner->namespaces, ns);
    if (found == NULL) {
        found = TT_NEW(struct plan_namespace);
        found->has_tenants = tt_pass_has_tenants(planner->sync->pass, ns);
        if (tt_map_set(planner->namespaces, ns, found, NULL) != TT_OK) {
            tt_free(found);
            return NULL;
        }
    }
    return found->has_tenants ? found : NULL;
}

static int may_compare(void *ctx, const struct tt_object_ref *ref, struct tt_err *err)
{
    struct planner *planner = ctx;
    const struct tt_stack_world world = {.version = planner->sync->pass->version};
    struct plan_namespace *ns = find_isolated(planner, ref->ns);
    const struct tt_item *item = ns != NULL ? tt_world_item(&world, ref) : NULL;
    if (item == NULL) {
        return TT_OK;
    }
    if (ns->compared_size + item->value.bytes.len > COMPARED_SIZE_MAX ||
        ns->cpu_ns > TT_STACK_CPU_NS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, UNCOMPARED);
    }
    ns->compared_size += item->value.bytes.len;
    return TT_OK;
}

/* Charges an isolated namespace for the objects that exist in it, which its tenants can enlarge. */
static uint64_t *cpu_counter(void *ctx, const struct tt_object_ref *ref)
{
    struct planner *planner = ctx;
    const struct tt_stack_world world = {.version = planner->sync->pass->version};
    struct plan_namespace *ns = find_isolated(planner, ref->ns);
    return ns != NULL && tt_world_item(&world, ref) != NULL ? &ns->cpu_ns : NULL;
}

/* Reports whether the Stack with this spec isolates its namespaces (ADR 0560), as far as the spec
 * shows. A directory that needs several Stacks counts as having several namespaces. */
static bool is_isolating(const struct gitops_rendering *rendering, yyjson_val *spec)
{
    yyjson_val *resources = yyjson_obj_get(spec, "resources"), *resource;
    struct tt_str first = tt_json_get_str(yyjson_arr_get_first(resources), NAMESPACE_PATH);
    bool is_found =
        rendering->part_count > 1 || tt_str_eq_c(tt_json_get_str(spec, "failurePolicy"), "Keep");
    size_t i, n;
    yyjson_arr_foreach(resources, i, n, resource)
    {
        is_found |= !tt_str_eq(tt_json_get_str(resource, NAMESPACE_PATH), first);
    }
    return is_found;
}

/* Reports whether the plan changes objects in several namespaces, which includes pruning. */
static bool spans_namespaces(yyjson_mut_val *plan)
{
    yyjson_mut_val *first = NULL, *line;
    size_t i, n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(plan, "changes"), i, n, line)
    {
        if (yyjson_mut_obj_get(line, "stack") == NULL) {
            continue;
        }
        first = first != NULL ? first : line;
        if (!tt_str_eq(tt_json_mut_get_text(line, "namespace"),
                       tt_json_mut_get_text(first, "namespace"))) {
            return true;
        }
    }
    return false;
}

/* Reports whether the users of another namespace may have caused the refusal `line`. */
static bool is_tolerated(struct planner *planner, yyjson_mut_val *line)
{
    return find_isolated(planner, tt_json_mut_get_text(line, "namespace")) != NULL &&
           (yyjson_mut_obj_get(line, "resourceVersion") != NULL ||
            tt_str_eq_c(tt_json_mut_get_text(line, "why"), UNCOMPARED));
}

/* Admits the Stack as a write of the ServiceAccount, which also checks its removals. */
static int admit(void *ctx, const struct tt_plan_write *write, struct tt_err *err)
{
    struct planner *planner = ctx;
    struct tt_object object = *write->object;
    return admission_stack_edit(&planner->identity.admission, &object, write->old, write->edit,
                                err);
}

/* Reports whether a change can delete objects that the plan does not list, such as those that a
 * Placement has delivered from a suspended Stack. */
static bool may_delete(struct tt_str action, struct tt_str kind)
{
    return tt_str_eq_c(action, "update") &&
           (tt_str_eq_c(kind, "Stack") || tt_str_eq_c(kind, "Placement") ||
            tt_str_eq_c(kind, "GitRepository"));
}

/* Reports whether a line that replaces an object concerns a stateful or preserved object. */
static bool loses_data(const struct sync *sync, yyjson_mut_val *line)
{
    const struct gitops_rendering *rendering = &sync->repository->rollout->rendering;
    const struct tt_kind *kind =
        tt_kinds_kind(sync->pass->kinds, tt_json_mut_get_text(line, "apiVersion"),
                      tt_json_mut_get_text(line, "kind"));
    struct tt_str name = tt_json_mut_get_text(line, "resource");
    bool is_found = tt_replacement_needs_approval(kind);
    for (size_t i = 0; !is_found && i < rendering->resource_count; i++) {
        const struct gitops_resource *resource = &rendering->resources[i];
        is_found = resource->is_preserved && tt_str_eq(resource->name, name);
    }
    return is_found;
}

/* Returns the name of the Terraform argument that contains the field `path`, or "". */
static struct tt_str argument_of(struct tt_str path)
{
    const struct tt_str prefix = TT_STR("spec.arguments.");
    struct tt_str name = TT_STR("");
    path = tt_str_starts(path, prefix) ? tt_str_skip(path, prefix.len) : TT_STR("");
    return tt_path_next(&path, &name) ? name : TT_STR("");
}

/* Reports whether the line may change an argument of the Terraform resource `ref` that a rollback
 * could not revert in place. The provider's last plan names those arguments. */
static bool changes_kept_argument(const struct tt_stack_world *world,
                                  const struct tt_object_ref *ref, yyjson_mut_val *line)
{
    const struct tt_item *item = NULL;
    yyjson_val *stored = NULL;
    yyjson_doc *response = NULL;
    if (tt_world_get(world, ref, &item, &stored, NULL) != TT_OK ||
        tt_json_read(world->arena, tt_managed_annotation(stored, TT_PLAN_RESPONSE), &response,
                     NULL) != TT_OK) {
        return true;
    }
    struct tt_str kept = tt_json_get_str(yyjson_doc_get_root(response), "plan.why");
    bool is_found = argument_of(kept).len == 0 || kept.len > KEPT_SIZE_MAX ||
                    tt_json_mut_get_i64(line, "moreFields", 0) > 0;
    yyjson_mut_arr_iter fields = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(line, "fields"));
    for (yyjson_mut_val *field; !is_found && (field = yyjson_mut_arr_iter_next(&fields)) != NULL;) {
        struct tt_str path = tt_json_mut_get_text(field, "path"), name = argument_of(path);
        is_found =
            name.len > 0 ? tt_str_find_str(kept, name) >= 0 : tt_str_starts(path, TT_STR("spec"));
    }
    return is_found;
}

/* Reports whether the line may delete an object that a rollback has kept (ADR 0711). */
static bool loses_kept_data(struct planner *planner, yyjson_mut_val *line,
                            const struct action *action)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const struct tt_stack_world world = {
        .version = planner->sync->pass->version, .arena = arena, .text = text_of, .ctx = planner};
    struct tt_stack_id id = {.name = tt_json_mut_get_text(line, "stack")};
    struct tt_inventory_entry entry;
    if (!action->deletes && strcmp(action->name, "update") != 0) {
        return false;
    }
    if (!tt_str_cut(&id.name, '/', &id.ns) ||
        tt_inventory_get(world.version, arena, &id, tt_json_mut_get_text(line, "resource"), &entry,
                         NULL) != TT_OK) {
        return true;
    }
    return entry.item != NULL && (entry.flags & TT_INVENTORY_KEPT) &&
           (action->deletes || (tt_str_eq_c(entry.ref.group, TT_MANAGED_GROUP) &&
                                changes_kept_argument(&world, &entry.ref, line)));
}

/* Counts a line of the plan and lists it if there is room. Returns false if the arena is full. */
static bool add_change(struct planner *planner, yyjson_mut_val *line, size_t action)
{
    struct gitops_rollout *rollout = planner->sync->repository->rollout;
    const struct tt_str texts[] = {
        tt_str_c(actions[action].name), tt_json_mut_get_text(line, "kind"),
        tt_json_mut_get_text(line, "namespace"), tt_json_mut_get_text(line, "name")};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        rollout->checksum = tt_fnv1a_str(tt_fnv1a_str(rollout->checksum, texts[i]), TT_STR("/"));
        tt_digest_add(&rollout->digest, texts[i]);
    }
    rollout->action_counts[action]++;
    rollout->deletes |= actions[action].deletes || may_delete(texts[0], texts[1]);
    if (tt_str_eq_c(texts[0], "replace") && loses_data(planner->sync, line)) {
        rollout->loses_data = true;
        tt_replacements_add(&rollout->replacements, texts[1], texts[2], texts[3]);
    }
    rollout->loses_kept_data =
        rollout->loses_kept_data || loses_kept_data(planner, line, &actions[action]);
    if (yyjson_mut_arr_size(rollout->changes) == LISTED_MAX) {
        rollout->is_truncated = true;
        if (!actions[action].deletes) {
            return true;
        }
        (void)yyjson_mut_arr_remove_last(rollout->changes);
    }
    yyjson_mut_val *change =
        TT_JSON_BUILD(planner->doc, "{action: %, kind: %, namespace: %?, name: %}", TT_IN(texts[0]),
                      TT_IN(texts[1]), TT_IN(texts[2]), TT_IN(texts[3]));
    return actions[action].deletes ? yyjson_mut_arr_prepend(rollout->changes, change)
                                   : yyjson_mut_arr_append(rollout->changes, change);
}

static bool add_changes(struct planner *planner, size_t part, yyjson_mut_val *plan,
                        struct tt_buf *why)
{
    yyjson_mut_val *line;
    size_t i, n;
    planner->is_isolating |= spans_namespaces(plan);
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(plan, "changes"), i, n, line)
    {
        struct tt_str action = tt_json_mut_get_text(line, "action");
        if (tt_str_eq_c(action, "refuse") && is_tolerated(planner, line)) {
            action = TT_STR("update"); /* the Stack applies it once it can */
            planner->sync->repository->rollout->deletes = true; /* it may be a replacement */
        } else if (tt_str_eq_c(action, "refuse")) {
            yyjson_mut_val *outer = yyjson_mut_arr_get_first(yyjson_mut_obj_get(line, "within"));
            gitops_explain(&planner->sync->repository->rollout->rendering, part,
                           outer != NULL ? tt_json_mut_str_of(outer)
                                         : tt_json_mut_get_text(line, "resource"),
                           tt_json_mut_get_text(line, "why"), why);
            return false;
        }
        bool is_own_stack = yyjson_mut_obj_get(line, "stack") == NULL;
        for (size_t a = 0; !is_own_stack && a < ACTION_COUNT; a++) {
            if (tt_str_eq_c(action, actions[a].name) && !add_change(planner, line, a)) {
                tt_buf_c(why, "the plan is too large");
                return false;
            }
        }
    }
    return true;
}

static bool plan_part(struct planner *planner, size_t part, struct tt_buf *why)
{
    struct tt_pass *pass = planner->sync->pass;
    const struct gitops_rendering *rendering = &planner->sync->repository->rollout->rendering;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    char name[GITOPS_NAME_SIZE];
    yyjson_doc *objects = NULL;
    yyjson_mut_val *plan = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_arena_hold_secret(arena);
    planner->stack = gitops_stack_ref(planner->sync, part, name);
    yyjson_mut_doc *doc = tt_json_new(arena);
    struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_buf_printf(&text,
                  "[{\"apiVersion\":\"" TT_STACK_VERSION "\",\"kind\":\"Stack\","
                  "\"metadata\":{\"name\":\"%s\"},\"spec\":",
                  name);
    gitops_write_spec(rendering, part, &text);
    tt_buf_c(&text, "}]");
    int r = doc != NULL && tt_buf_ok(&text)
                ? tt_json_read(arena, tt_buf_view(&text), &objects, &cause)
                : TT_TOO_LARGE(&cause, "the plan");
    tt_buf_fini(&text);
    const struct tt_plan_source source = {.version = pass->version,
                                          .kinds = pass->kinds,
                                          .ns = planner->stack.ns,
                                          .objects = yyjson_doc_get_root(objects),
                                          .replaces = true,
                                          .omits_foreign_stacks = true,
                                          .now_ms = pass->now_ms,
                                          .cpu_ns = pass->cpu_ns,
                                          .text = text_of,
                                          .convert = convert,
                                          .may_read = may_read,
                                          .admit = admit,
                                          .ctx = planner,
                                          .may_compare = may_compare,
                                          .cpu_counter = cpu_counter};
    planner->is_isolating =
        is_isolating(rendering, yyjson_obj_get(yyjson_arr_get_first(source.objects), "spec"));
    if (r != TT_OK || tt_plan_create(&source, doc, &plan, &cause) != TT_OK) {
        gitops_explain(rendering, part, TT_STR(""), tt_str_c(tt_err_cause(&cause)), why);
        return false;
    }
    return pass->is_pending || add_changes(planner, part, plan, why);
}

static struct tt_str summarize(const struct gitops_rollout *rollout)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, SUMMARY_SIZE_MAX);
    for (size_t a = 0; a < ACTION_COUNT; a++) {
        if (rollout->action_counts[a] > 0) {
            tt_buf_printf(&text, "%s%zu to %s", text.len > 0 ? ", " : "", rollout->action_counts[a],
                          actions[a].label);
        }
    }
    return text.len > 0 ? tt_str_c(tt_arena_strndup(rollout->arena, text.ptr, text.len))
                        : TT_STR("no object changes");
}

/* Advances planned_count to the next Stack that differs. Returns false if there is none. */
static bool find_unplanned(struct gitops_rollout *rollout)
{
    while (rollout->planned_count < rollout->rendering.part_count &&
           !rollout->needs_write[rollout->planned_count]) {
        rollout->planned_count++;
    }
    return rollout->planned_count < rollout->rendering.part_count;
}

bool gitops_plan_next(struct sync *sync, struct tt_buf *why)
{
    struct gitops_rollout *rollout = sync->repository->rollout;
    if (!find_unplanned(rollout)) {
        return true;
    }
    struct planner planner = {.sync = sync, .doc = tt_json_new(rollout->arena)};
    struct tt_err cause;
    tt_err_init(&cause);
    if (rollout->changes == NULL) {
        rollout->changes = yyjson_mut_arr(planner.doc);
        rollout->checksum = TT_FNV_OFFSET_BASIS;
    }
    tt_pass_audit_restore(sync->pass, rollout->reads);
    if (gitops_identity(sync, &planner.identity, &cause) != TT_OK) {
        tt_buf_c(why, tt_err_cause(&cause));
        return false;
    }
    sync->pass->deputy = planner.identity.deputy;
    planner.namespaces = tt_map_new(NAMESPACES_MAX, tt_free);
    bool ok = plan_part(&planner, rollout->planned_count, why);
    tt_map_free(planner.namespaces);
    sync->pass->deputy = NULL;
    if (!ok || sync->pass->is_pending) {
        return sync->pass->is_pending;
    }
    rollout->planned_count++;
    if (!find_unplanned(rollout)) {
        rollout->summary = summarize(rollout);
    } else if (!tt_pass_audit_save(sync->pass, rollout->arena, &rollout->reads)) {
        tt_buf_c(why, "the plan is too large");
        return false;
    }
    return true;
}

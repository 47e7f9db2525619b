/* Prunes the objects that a Stack no longer lists, in reverse dependency order. An object that
 * needs no finalization is deleted immediately, and its dependencies in the same pass. An object
 * that is retained, or that has a new owner, is only removed from the inventory. An inventory row
 * is removed only once its object is deleted.
 *
 * A rollback is not a request to delete anything: objects that the failed spec adopted are
 * released, and protected objects remain in the Stack until the next spec lists or removes them.
 * Imported external resources are retained (stack_import.h).
 *
 * A nested Stack defers pruning until its parent has applied the new spec or has rolled back,
 * because the earlier spec may list the objects again.
 *
 * While isolated resources (stack_isolation.h) are not settled, the objects that they may use
 * remain: their former dependencies, and the objects in their namespaces. */
#include <stdlib.h>

#include "api/admission/capacity.h"
#include "base/digraph.h"
#include "model/object/ready.h"
#include "model/stack/expired.h"
#include "model/stack/policy/rollback.h"
#include "reconciler/infrastructure/stack/stack_attempt.h"
#include "reconciler/infrastructure/stack/stack_import.h"
#include "reconciler/infrastructure/stack/stack_isolation.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

/* An inventory entry to prune. */
struct removal {
    struct tt_inventory_entry *entry; /* borrowed */
    uint32_t dependents;      /* among the entries to prune; for a former object, its chains */
    bool is_done;             /* in this pass or earlier */
    bool is_left;             /* its deletion is still pending */
    bool is_kept;             /* not deleted, and blocks nothing */
    bool is_held;             /* a kept entry depends on it */
    bool has_objects;         /* a definition whose deletion would delete objects that remain */
    bool is_in_use;           /* a resource that is not settled may use it */
    bool is_urgent;           /* it depends on a resource that is being torn down */
    bool has_protecting_spec; /* in a rollback: its failed manifest protects a resource */
    struct tt_str needed;     /* why it is not deleted, or "" */
};

struct tt_str stack_former_of(struct tt_str row)
{
    bool is_key = false;
    for (size_t i = 0; i < row.len; i++) {
        if (row.ptr[i] == '@' && !is_key) {
            return tt_str_head(row, i);
        }
        is_key = row.ptr[i] == '[' || (is_key && row.ptr[i] != ']');
    }
    return TT_STR("");
}

/* Reports whether a resource of another name manages the object, so that only the row is
 * removed. */
static bool is_managed_elsewhere(const struct stack_pass *stack,
                                 const struct tt_inventory_entry *entry)
{
    return tt_graph_find_object(&stack->graph, &entry->ref) != NULL;
}

/* Checks whether the resource has returned to this former object, which its current row then tracks
 * too. */
static int check_reused(const struct stack_pass *stack, const struct tt_inventory_entry *entry,
                        bool *ret_reused, struct tt_err *err)
{
    struct tt_str resource = stack_former_of(entry->name);
    struct tt_inventory_entry own = {.item = NULL};
    int r = resource.len > 0 ? tt_inventory_get(stack->pass->version, stack->world.arena,
                                                &stack->id, resource, &own, err)
                             : TT_OK;
    *ret_reused = r == TT_OK && own.item != NULL && tt_is_same_object(&own.ref, &entry->ref);
    return r;
}

static bool is_current(const struct stack_pass *stack, const struct tt_inventory_entry *entry)
{
    const struct tt_stack_resource *resource = tt_graph_find(&stack->graph, entry->name);
    return resource != NULL && tt_graph_find_object(&stack->graph, &entry->ref) == resource;
}

int stack_forget_expired(struct stack_pass *stack, const struct tt_object_ref *ref,
                         struct tt_err *err)
{
    if (tt_expired_get(stack->pass->version, &stack->id, ref) == NULL) {
        return TT_OK;
    }
    /* The row's ID has no API group, and a custom resource can also be named "jobs". */
    const struct tt_kind *kind = tt_pass_kind(stack->pass, ref);
    if (kind == NULL || !tt_kind_runs_to_completion(kind->group, kind->kind)) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf id;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_expired_id(&stack->id, ref, &id);
    return tt_pass_remove_row(stack->pass, TT_STR(TT_EXPIRED_TABLE), tt_buf_view(&id), err);
}

static int remove_entry(struct stack_pass *stack, const struct tt_inventory_entry *entry,
                        struct tt_err *err)
{
    if (tt_pass_has_written(stack->pass, entry->item->key)) { /* a resource has adopted it */
        return TT_FAIL(err, TT_EBUSY,
                       "an inventory row was just written: continuing in the next pass");
    }
    return tt_pass_remove_row(stack->pass, TT_STR(TT_STACK_TABLE), entry->id, err);
}

static int release(struct stack_pass *stack, const struct tt_inventory_entry *entry,
                   const struct tt_item *item, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(stack->pass, item, &view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(stack->pass, &view, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    /* Known to exist. */
    (void)tt_json_remove(tt_json_mut_get(object.root, "metadata.annotations"),
                         TT_STR(TT_STACK_ANNOTATION));
    tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL, "Released", "%.*s %.*s is retained",
                  TT_STR_ARG(entry->kind), TT_STR_ARG(entry->ref.name));
    r = tt_pass_update(stack->pass, &view, &object, TT_PART_MAIN, err);
    return r == TT_OK ? remove_entry(stack, entry, err) : r;
}

/* Reports whether the Stack is being deleted with deletionPolicy: Retain. */
static bool retains_all(const struct stack_pass *stack)
{
    return tt_view_is_deleting(&stack->view) &&
           tt_str_eq_c(tt_view_str(&stack->view, "spec.deletionPolicy"), "Retain");
}

/* Keeps a dependency of a kept object, and in turn its own dependencies. */
static int keep_held(struct removal *removal)
{
    removal->is_kept = true;
    removal->needed = TT_STR("kept: another kept resource depends on it");
    return TT_OK;
}

/* ---- protection in nested Stacks ---- */

/* Reports whether the entry is a nested Stack with a protected resource. Also checks the failed
 * spec, which may not have reached the nested Stack yet. */
static bool holds_protected(const struct stack_pass *stack, const struct removal *removal,
                            yyjson_val *object)
{
    const struct tt_object_ref *ref = &removal->entry->ref;
    return stack_is_stack(ref) &&
           (removal->has_protecting_spec || tt_retention_protects(object, false) ||
            stack_has_protected(stack, ref, 0));
}

/* Sets has_protecting_spec in `count` entries, with one scan of the spec. */
static void find_protecting_specs(const struct stack_pass *stack, struct removal *all, size_t count)
{
    yyjson_val *resources = tt_json_get(stack->view.root, "spec.resources"), *item;
    struct tt_map *names = tt_map_new(yyjson_arr_size(resources) + 1, NULL);
    size_t i, n;
    yyjson_arr_foreach(resources, i, n, item)
    {
        if (tt_retention_protects(yyjson_obj_get(item, "object"), false)) {
            TT_IGNORE(tt_map_set(names, tt_json_get_str(item, "name"), item, NULL)); /* all fit */
        }
    }
    for (i = 0; i < count; i++) {
        all[i].has_protecting_spec =
            tt_map_get(names, tt_name_without_key(all[i].entry->name)) != NULL;
    }
    tt_map_free(names);
}

/* ---- pruning one entry ---- */

enum disposition { DELETED, RELEASED, KEPT };

static enum disposition disposition_of(const struct stack_pass *stack,
                                       const struct removal *removal, yyjson_val *object)
{
    const struct tt_inventory_entry *entry = removal->entry;
    bool was_adopted = (entry->flags & TT_INVENTORY_ADOPTED) != 0;
    if (entry->is_retained || retains_all(stack) || (stack->is_rollback && was_adopted)) {
        return RELEASED;
    }
    if (!stack->is_rollback) {
        return removal->has_objects ? RELEASED : DELETED;
    }
    if (!removal->has_objects && !entry->is_protected && !holds_protected(stack, removal, object) &&
        !stack_is_counted_import(stack, &entry->ref) && !stack_may_be_used(stack, &entry->ref) &&
        !tt_rollback_loses_volume(&stack->world, &entry->ref)) {
        return DELETED;
    }
    return tt_view_is_deleting(&stack->view) ? RELEASED : KEPT; /* a deleted Stack cannot keep it */
}

static int delete (struct stack_pass *stack, struct removal *removal, const struct tt_item *item,
                   bool *ret_left, struct tt_err *err)
{
    const struct tt_inventory_entry *entry = removal->entry;
    bool is_deleted = false;
    int r = stack_delete_object(stack, entry->name, item, &is_deleted, &removal->needed, err);
    if (removal->needed.len == 0) {
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL, "Deleting", "%.*s: %.*s %.*s",
                      TT_STR_ARG(entry->name), TT_STR_ARG(entry->kind),
                      TT_STR_ARG(entry->ref.name));
    }
    *ret_left = !is_deleted;
    return r == TT_OK && is_deleted ? remove_entry(stack, entry, err) : r;
}

/* Deletes, releases or keeps the entry's object. Sets *ret_left if deletion is still pending. */
static int prune_entry(struct stack_pass *stack, struct removal *removal, bool *ret_left,
                       struct tt_err *err)
{
    const struct tt_inventory_entry *entry = removal->entry;
    const struct tt_item *item = NULL;
    yyjson_val *object = NULL;
    int r = stack_check_capacity(stack, err);
    if (r == TT_OK) {
        r = tt_world_get(&stack->world, &entry->ref, &item, &object, err);
    }
    *ret_left = false;
    if (r != TT_OK) {
        return r;
    }
    if (item == NULL || !tt_is_marked_by(object, &stack->id)) {
        r = stack_forget_expired(stack, &entry->ref, err);
        return r != TT_OK ? r : remove_entry(stack, entry, err);
    }
    if (tt_pass_has_written(stack->pass, item->key)) {
        return TT_FAIL(err, TT_EBUSY,
                       "two inventory rows refer to one object: continuing in the next pass");
    }
    if (stack->awaits_parent) {
        removal->is_kept = true;
        removal->needed = TT_STR("kept for now: the parent stack has not finished applying its "
                                 "newest spec and may still need it");
        return TT_OK;
    }
    if (stack_awaits_turn(stack, &entry->ref)) {
        *ret_left = true;
        removal->needed = TT_STR("waiting " STACK_AWAITS_TURN);
        return TT_OK;
    }
    enum disposition disposition = disposition_of(stack, removal, object);
    if (disposition == RELEASED) {
        return release(stack, entry, item, err);
    }
    if (disposition == KEPT) {
        removal->is_kept = true;
        removal->needed =
            stack_printf(stack, "kept: the active spec does not list it, but %s",
                         removal->has_objects ? "it has custom resources"
                                              : "it or a nested resource is protected or imported, "
                                                "or existing data may depend on it");
        return removal->has_objects ? TT_OK : stack_mark_kept(stack, entry, err);
    }
    *ret_left = tt_json_get(object, "metadata.deletionTimestamp") != NULL;
    return *ret_left ? TT_OK : delete (stack, removal, item, ret_left, err);
}

static int by_name(const void *name, const void *removal)
{
    return tt_str_cmp(*(const struct tt_str *)name, ((const struct removal *)removal)->entry->name);
}

/* A link in a chain of former objects. Whatever holds a link also holds the rest of the chain, so
 * the work for a dependency does not grow with the number of former objects. */
struct link {
    uint32_t holders; /* dependents that enter the chain here, and the previous link if in use */
    bool is_held;     /* by a kept entry */
};

/* An entry for a former object of a resource, named "RESOURCE@...". */
struct former {
    struct tt_str resource;
    uint64_t revision; /* at which it was set aside */
    struct removal *removal;
    struct link to_older, to_newer;
};

/* The entries to prune, and their order. */
struct pruning {
    struct removal *all; /* sorted by name */
    size_t count;
    struct removal **ready; /* queue of entries without remaining dependents */
    size_t ready_count;
    struct former *formers; /* sorted by resource, then by revision */
    size_t former_count;
    size_t need_count;     /* dependencies of all entries */
    unsigned search_count; /* calls of break_cycles */
};

static int by_resource_and_revision(const void *a, const void *b)
{
    const struct former *x = a, *y = b;
    int order = tt_str_cmp(x->resource, y->resource);
    return order != 0 ? order : (x->revision > y->revision) - (x->revision < y->revision);
}

static void index_formers(struct pruning *pruning)
{
    for (struct removal *one = pruning->all; one < pruning->all + pruning->count; one++) {
        struct tt_str resource = stack_former_of(one->entry->name);
        if (resource.len > 0) {
            pruning->formers[pruning->former_count++] = (struct former){
                .resource = resource, .revision = one->entry->revision, .removal = one};
        }
    }
    qsort(pruning->formers, pruning->former_count, sizeof *pruning->formers,
          by_resource_and_revision);
}

/* Returns the index of the first former object that sorts after `key`. */
static size_t upper_bound(const struct pruning *pruning, const struct former *key)
{
    size_t low = 0, high = pruning->former_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (by_resource_and_revision(key, &pruning->formers[middle]) >= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void change_count(struct pruning *pruning, struct removal *needed, int change)
{
    if (change < 0 && needed->dependents == 0) {
        return; /* break_cycles has queued it */
    }
    needed->dependents += (uint32_t)change;
    if (change < 0 && needed->dependents == 0) {
        pruning->ready[pruning->ready_count++] = needed;
    }
}

/* Applies `change` to the former objects of the resource `name` that `removal` used. A dependency
 * is set aside after a removed dependent was last recorded and before a replaced one is set aside.
 * Checking that keeps rows from different specs from forming a cycle. */
static void change_formers(struct pruning *pruning, const struct removal *removal,
                           struct tt_str name, int change)
{
    const struct former key = {.resource = name, .revision = removal->entry->revision};
    bool used_older = stack_former_of(removal->entry->name).len > 0, is_changed = true;
    ptrdiff_t step = used_older ? -1 : 1;
    for (ptrdiff_t at = (ptrdiff_t)upper_bound(pruning, &key) - used_older;
         at >= 0 && (size_t)at < pruning->former_count &&
         tt_str_eq(pruning->formers[at].resource, name);
         at += step) {
        struct former *former = &pruning->formers[at];
        struct link *link = used_older ? &former->to_older : &former->to_newer;
        if (!is_changed && (!removal->is_kept || link->is_held)) {
            break;
        }
        link->is_held |= removal->is_kept;
        former->removal->is_held |= removal->is_kept;
        link->holders += is_changed ? (uint32_t)change : 0;
        is_changed = is_changed && link->holders == (change > 0 ? 1 : 0);
        if (is_changed) {
            change_count(pruning, former->removal, change);
        }
    }
}

/* Adds `change`, 1 or -1, to the dependent count of each of the entry's dependencies. */
static void change_dependents(struct pruning *pruning, const struct removal *removal, int change)
{
    yyjson_val *need;
    size_t i, n;
    yyjson_arr_foreach(removal->entry->needs, i, n, need)
    {
        struct tt_str name = tt_json_str_of(need);
        struct removal *needed =
            bsearch(&name, pruning->all, pruning->count, sizeof *pruning->all, by_name);
        if (needed != NULL) {
            needed->is_held |= removal->is_kept;
            change_count(pruning, needed, change);
        }
        change_formers(pruning, removal, name, change);
    }
}

static void report_removal(struct stack_pass *stack, const struct removal *removal)
{
    stack->states[stack->state_count++] = (struct stack_state){
        .name = removal->entry->name,
        .kind = removal->entry->kind,
        .ref = removal->entry->ref,
        .step = removal->is_kept ? STACK_READY : STACK_DELETING,
        .message = removal->dependents == 0 ? removal->needed
                   : stack_former_of(removal->entry->name).len > 0
                       ? TT_STR("waiting for its dependent(s)")
                       : stack_printf(stack, "waiting for %u dependent(s)", removal->dependents)};
}

/* Extends stack->states for the pruned entries, which follow the graph's resources. */
static bool extend_states(struct stack_pass *stack, size_t count)
{
    struct stack_state *states =
        tt_arena_alloc(stack->pass->arena, (stack->state_count + count + 1) * sizeof *states);
    if (states != NULL && stack->state_count > 0) {
        memcpy(states, stack->states, stack->state_count * sizeof *states);
    }
    stack->states = states;
    return states != NULL;
}

static int by_object(const void *a, const void *b)
{
    const struct tt_object_ref *x = &(*(struct removal *const *)a)->entry->ref;
    const struct tt_object_ref *y = &(*(struct removal *const *)b)->entry->ref;
    int order = tt_str_cmp(x->name, y->name);
    order = order != 0 ? order : tt_str_cmp(x->resource, y->resource);
    order = order != 0 ? order : tt_str_cmp(x->ns, y->ns);
    return order != 0 ? order : tt_str_cmp(x->group, y->group);
}

static void merge_settings(const struct tt_inventory_entry *from, struct tt_inventory_entry *to)
{
    if (tt_is_same_object(&from->ref, &to->ref)) {
        to->is_retained |= from->is_retained;
        to->is_protected |= from->is_protected;
        to->flags |= from->flags;
    }
}

/* Merges the retention settings of rows for the same object. A row can outlive its deleted object,
 * which another resource may then recreate. */
static void merge_duplicates(struct pruning *pruning)
{
    struct removal **sorted = pruning->ready; /* scratch space until the queue is filled */
    for (size_t i = 0; i < pruning->count; i++) {
        sorted[i] = &pruning->all[i];
    }
    qsort(sorted, pruning->count, sizeof *sorted, by_object);
    for (size_t i = 1; i < pruning->count; i++) {
        merge_settings(sorted[i - 1]->entry, sorted[i]->entry);
    }
    for (size_t i = pruning->count; i > 1; i--) { /* only the last row of an object has them all */
        merge_settings(sorted[i - 1]->entry, sorted[i - 2]->entry);
    }
}

static bool is_partial(const struct stack_pass *stack)
{
    return stack->settled_count < stack->graph.resource_count;
}

static void add_names(struct tt_map *names, yyjson_val *list)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(list);
    for (yyjson_val *name; (name = yyjson_arr_iter_next(&items)) != NULL;) {
        TT_IGNORE(tt_map_set(names, tt_json_str_of(name), names, NULL)); /* all fit */
    }
}

/* Returns the names of the resources that are not settled, and of their recorded dependencies. */
static struct tt_map *find_used_names(const struct stack_pass *stack,
                                      const struct tt_inventory *inventory)
{
    struct tt_map *names = tt_map_new(TT_PASS_ARENA_MAX, NULL); /* the rows are in the arena */
    for (size_t i = 0; i < inventory->count; i++) {
        const struct tt_inventory_entry *entry = &inventory->items[i];
        const struct tt_stack_resource *resource = tt_graph_find(&stack->graph, entry->name);
        if (resource != NULL &&
            !stack_is_settled(&stack->states[resource - stack->graph.resources])) {
            TT_IGNORE(tt_map_set(names, entry->name, names, NULL)); /* all fit */
            add_names(names, entry->needs);
            add_names(names, entry->used);
        }
    }
    return names;
}

/* Sets is_in_use in the entries. A foreign RoleBinding does not wait for its namespace, whose users
 * could otherwise keep their permissions. */
static void find_in_use(const struct stack_pass *stack, const struct tt_inventory *inventory,
                        struct pruning *pruning)
{
    if (pruning->count == 0 || !is_partial(stack)) {
        return;
    }
    struct tt_map *names = find_used_names(stack, inventory);
    for (struct removal *at = pruning->all; at < pruning->all + pruning->count; at++) {
        const struct tt_object_ref *ref = &at->entry->ref;
        struct tt_str former = stack_former_of(at->entry->name);
        bool revokes = stack_is_foreign(stack, ref) &&
                       tt_str_eq_c(ref->group, "rbac.authorization.k8s.io") &&
                       tt_str_eq_c(ref->resource, "rolebindings");
        at->is_in_use = tt_map_get(names, former.len > 0 ? former : at->entry->name) != NULL ||
                        (!revokes && stack_namespace_of(stack, ref->ns)->is_pending);
    }
    tt_map_free(names);
}

static int find_removals(struct stack_pass *stack, struct tt_inventory inventory,
                         struct pruning *ret, struct tt_err *err)
{
    size_t count = inventory.count + 1;
    *ret = (struct pruning){
        .all = tt_arena_alloc(stack->pass->arena, count * sizeof *ret->all),
        .ready = tt_arena_alloc(stack->pass->arena, count * sizeof(struct removal *)),
        .formers = tt_arena_alloc(stack->pass->arena, count * sizeof *ret->formers)};
    if (ret->all == NULL || ret->ready == NULL || ret->formers == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
    }
    for (size_t i = 0; i < inventory.count; i++) { /* preserves the order by name */
        if (!is_current(stack, &inventory.items[i])) {
            tt_retention_apply(stack->retention, &inventory.items[i]);
            ret->all[ret->count++] =
                (struct removal){.entry = &inventory.items[i], .needed = TT_STR("")};
        }
    }
    merge_duplicates(ret);
    index_formers(ret);
    find_in_use(stack, &inventory, ret);
    if (stack->is_rollback) {
        find_protecting_specs(stack, ret->all, ret->count);
    }
    stack->awaits_parent = ret->count > 0 && stack_has_undecided_parent(stack);
    bool has_managed = false;
    for (size_t i = 0; i < ret->count; i++) {
        change_dependents(ret, &ret->all[i], 1);
        ret->need_count += yyjson_arr_size(ret->all[i].entry->needs);
        has_managed |= tt_str_eq_c(ret->all[i].entry->ref.group, TT_MANAGED_GROUP);
    }
    stack->awaits_parent |= has_managed && stack_has_outer_dependents(stack);
    for (size_t i = 0; i < ret->count; i++) {
        if (ret->all[i].dependents == 0) {
            ret->ready[ret->ready_count++] = &ret->all[i];
        }
    }
    return extend_states(stack, ret->count) ? TT_OK
                                            : TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
}

static int read_removals(struct stack_pass *stack, bool only_urgent, struct pruning *ret,
                         struct tt_err *err)
{
    struct tt_inventory rows;
    int r = tt_inventory_read(stack->pass->version, stack->pass->arena, &stack->id, &rows, err);
    /* The use of a credential must not make a deletion urgent. */
    r = r || only_urgent ? r : stack_add_credential_needs(stack, &rows, err);
    return r ? r : find_removals(stack, rows, ret, err);
}

/* An element of the list of entries that depend on one entry. */
struct dependent {
    struct removal *removal;
    const struct dependent *next;
};

/* Marks the entries that block a replacement, and the entries that depend on those. Follows each
 * dependency once, because a chain can have thousands of entries. */
static void find_urgent(const struct stack_pass *stack, struct pruning *pruning)
{
    size_t queued = 0;
    TT_AUTO_FREE struct dependent *edges = tt_xcalloc(pruning->need_count + 1, sizeof *edges);
    TT_AUTO_FREE struct dependent **lists = tt_xcalloc(pruning->count + 1, sizeof *lists);
    TT_AUTO_FREE struct removal **queue = tt_xcalloc(pruning->count + 1, sizeof *queue);
    struct dependent *unused = edges;
    for (struct removal *at = pruning->all; at < pruning->all + pruning->count; at++) {
        yyjson_arr_iter needs = yyjson_arr_iter_with(at->entry->needs);
        for (yyjson_val *need; (need = yyjson_arr_iter_next(&needs)) != NULL;) {
            struct tt_str name = tt_json_str_of(need);
            const struct tt_stack_resource *listed = tt_graph_find(&stack->graph, name);
            const struct removal *removed =
                bsearch(&name, pruning->all, pruning->count, sizeof *pruning->all, by_name);
            at->is_urgent |= listed != NULL && stack_replacement_of(stack, listed)->is_torn_down;
            if (removed != NULL) {
                *unused = (struct dependent){at, lists[removed - pruning->all]};
                lists[removed - pruning->all] = unused++;
            }
        }
        if (at->is_urgent) {
            queue[queued++] = at;
        }
    }
    for (size_t i = 0; i < queued; i++) {
        for (const struct dependent *at = lists[queue[i] - pruning->all]; at != NULL;
             at = at->next) {
            if (!at->removal->is_urgent) {
                at->removal->is_urgent = true;
                queue[queued++] = at->removal;
            }
        }
    }
}

static int process_removal(struct stack_pass *stack, struct removal *removal, bool *ret_left,
                           struct tt_err *err)
{
    bool is_reused = false;
    int r = check_reused(stack, removal->entry, &is_reused, err);
    if (r != TT_OK) {
        return r;
    }
    return is_reused || is_managed_elsewhere(stack, removal->entry)
               ? remove_entry(stack, removal->entry, err)
           : removal->is_held ? keep_held(removal)
                              : prune_entry(stack, removal, ret_left, err);
}

static int run_removal(struct stack_pass *stack, void *ctx, struct tt_err *err)
{
    struct removal *removal = ctx;
    int r = process_removal(stack, removal, &removal->is_left, err);
    removal->needed = stack_keep_message(stack, removal->needed);
    return r;
}

/* Prunes one entry. An object that exceeds its memory remains, as after a denied deletion. */
static int attempt_removal(struct stack_pass *stack, struct removal *removal, struct tt_err *err)
{
    struct tt_str failure;
    int r = stack_attempt_object(stack, &removal->entry->ref, run_removal, removal, &failure, err);
    if (failure.len > 0) {
        removal->needed = failure;
        removal->is_left = true;
        removal->is_kept = false;
    }
    removal->is_done = r == TT_OK && !removal->is_left;
    return r;
}

/* Reports whether the status lists the entry. While resources are not settled, it omits the entries
 * that wait for them, so that the Ready condition names the cause. */
static bool is_reported(const struct stack_pass *stack, const struct removal *removal)
{
    bool has_begun = !is_partial(stack) || (removal->dependents == 0 && !removal->is_in_use);
    return has_begun && (!removal->is_done || removal->is_kept);
}

/* Adds an edge to a link of the former object `at`, if that belongs to the resource `name`. */
static void add_link(const struct pruning *pruning, struct tt_digraph *graph, size_t from,
                     struct tt_str name, size_t at, bool to_older)
{
    if (at < pruning->former_count && tt_str_eq(pruning->formers[at].resource, name)) {
        tt_digraph_add(graph, from, pruning->count + 2 * at + to_older);
    }
}

/* Returns the graph of the remaining dependencies. Its nodes are the entries, then the links. */
static struct tt_digraph *build_graph(const struct pruning *pruning)
{
    size_t link_count = 2 * pruning->former_count;
    struct tt_digraph *graph =
        tt_digraph_new(pruning->count + link_count, 2 * (pruning->need_count + link_count));
    for (size_t i = 0; i < pruning->count; i++) {
        const struct tt_inventory_entry *entry = pruning->all[i].entry;
        bool to_older = stack_former_of(entry->name).len > 0;
        yyjson_arr_iter needs = yyjson_arr_iter_with(pruning->all[i].is_done ? NULL : entry->needs);
        for (yyjson_val *need; (need = yyjson_arr_iter_next(&needs)) != NULL;) {
            struct tt_str name = tt_json_str_of(need);
            const struct former key = {.resource = name, .revision = entry->revision};
            const struct removal *needed =
                bsearch(&name, pruning->all, pruning->count, sizeof *pruning->all, by_name);
            if (needed != NULL) {
                tt_digraph_add(graph, i, (size_t)(needed - pruning->all));
            }
            add_link(pruning, graph, i, name, upper_bound(pruning, &key) - to_older, to_older);
        }
    }
    for (size_t i = 0; i < link_count; i++) {
        size_t at = i / 2, node = pruning->count + i;
        const struct former *former = &pruning->formers[at];
        bool to_older = i % 2 == 1;
        if ((to_older ? former->to_older : former->to_newer).holders > 0) {
            tt_digraph_add(graph, node, (size_t)(former->removal - pruning->all));
            add_link(pruning, graph, node, former->resource, to_older ? at - 1 : at + 1, to_older);
        }
    }
    return graph;
}

/* Queues all entries of each dependency cycle on which nothing else depends. Rows from different
 * specs can form one. An entry that has to remain has the same effect on its whole cycle. */
static void break_cycles(struct stack_pass *stack, struct pruning *pruning)
{
    struct tt_digraph *graph = build_graph(pruning);
    TT_AUTO_FREE size_t *cycles = tt_digraph_source_cycles(graph);
    TT_AUTO_FREE struct {
        bool is_blocked, is_held;
    } *flags = tt_xcalloc(pruning->count + 2 * pruning->former_count + 1, sizeof *flags);
    tt_digraph_free(graph);
    for (size_t i = 0; i < pruning->count; i++) {
        const struct removal *at = &pruning->all[i];
        if (cycles[i] != 0) {
            enum disposition disposition = disposition_of(stack, at, NULL);
            flags[cycles[i]].is_blocked |= at->is_in_use;
            flags[cycles[i]].is_held |= at->is_held || disposition == KEPT;
        }
    }
    for (size_t i = 0; i < pruning->count; i++) {
        struct removal *at = &pruning->all[i];
        if (cycles[i] != 0 && !flags[cycles[i]].is_blocked) {
            at->is_held = flags[cycles[i]].is_held;
            change_count(pruning, at, -(int)at->dependents);
        }
    }
}

/* Reports whether the queue has an entry at `index`, after breaking cycles if necessary. */
static bool has_ready(struct stack_pass *stack, struct pruning *pruning, size_t index)
{
    enum { SEARCHES_MAX = 8 }; /* per pass, because each one reads all dependencies */
    if (index == pruning->ready_count && index < pruning->count &&
        pruning->search_count++ < SEARCHES_MAX) {
        break_cycles(stack, pruning);
    }
    return index < pruning->ready_count;
}

static bool is_owned(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    const struct tt_item *item = tt_world_item(&stack->world, ref);
    struct tt_view view;
    return item != NULL && tt_pass_peek(stack->pass, item, &view, NULL) == TT_OK &&
           tt_is_marked_by(view.root, &stack->id);
}

/* Reports whether `ref` is a CustomResourceDefinition with objects other than those that are
 * deleted with it (ADR 0703). A rollback may keep any object, so it deletes the definition last. */
static bool has_remaining_objects(const struct stack_pass *stack, const struct pruning *pruning,
                                  const struct tt_object_ref *ref)
{
    struct tt_object_ref objects = {.group = ref->name};
    if (!tt_str_eq_c(ref->group, "apiextensions.k8s.io") ||
        !tt_str_cut(&objects.group, '.', &objects.resource)) {
        return false;
    }
    size_t deleted_count = 0;
    for (size_t i = 0; !stack->is_rollback && i < pruning->count; i++) {
        const struct tt_inventory_entry *entry = pruning->all[i].entry;
        deleted_count += tt_str_eq(entry->ref.resource, objects.resource) &&
                         tt_str_eq(entry->ref.group, objects.group) && !entry->is_retained &&
                         !pruning->all[i].is_in_use && !is_managed_elsewhere(stack, entry) &&
                         is_owned(stack, &entry->ref);
    }
    return tt_object_count(stack->pass->version, &objects) > deleted_count;
}

static int prune(struct stack_pass *stack, bool only_urgent, size_t *ret_left, struct tt_err *err)
{
    struct pruning pruning;
    int r = read_removals(stack, only_urgent, &pruning, err);
    *ret_left = 0;
    if (r == TT_OK && only_urgent) {
        find_urgent(stack, &pruning);
        stack->awaits_parent = false; /* the parent waits for the replacement */
    }
    for (size_t i = 0; r == TT_OK && has_ready(stack, &pruning, i); i++) {
        struct removal *removal = pruning.ready[i];
        if (only_urgent ? !removal->is_urgent : removal->is_in_use) {
            continue;
        }
        removal->has_objects = has_remaining_objects(stack, &pruning, &removal->entry->ref);
        r = attempt_removal(stack, removal, err);
        if (removal->is_done) {
            change_dependents(&pruning, removal, -1);
        }
    }
    for (size_t i = 0; r == TT_OK && !only_urgent && i < pruning.count; i++) {
        const struct removal *removal = &pruning.all[i];
        if (is_reported(stack, removal)) {
            report_removal(stack, removal);
        }
        *ret_left += !removal->is_done;
    }
    return r;
}

int stack_prune(struct stack_pass *stack, size_t *ret_left, struct tt_err *err)
{
    return prune(stack, false, ret_left, err);
}

int stack_prune_dependents(struct stack_pass *stack, struct tt_err *err)
{
    size_t left = 0;
    return stack->replacements != NULL && stack->replacements->is_tearing_down
               ? prune(stack, true, &left, err)
               : TT_OK;
}

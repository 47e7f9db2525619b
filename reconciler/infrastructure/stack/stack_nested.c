#include "reconciler/infrastructure/stack/stack_nested.h"

#include "model/stack/policy/rollback.h"
#include "model/stack/settled.h"
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/stack/stack_attempt.h"
#include "reconciler/infrastructure/stack/stack_import.h"

enum { ROW_SIZE_MAX = 1 << 20 };

bool stack_is_stack(const struct tt_object_ref *ref)
{
    return tt_str_eq_c(ref->group, TT_STACK_GROUP) && tt_str_eq_c(ref->resource, TT_STACK_PLURAL);
}

/* Reports whether a read has succeeded. Records a full arena, which does not mean absence. */
static bool check_read(const struct stack_pass *stack, int r)
{
    *stack->has_failed_read |= r == TT_ETOOLARGE;
    return r == TT_OK;
}

bool stack_get_parent(const struct stack_pass *stack, const struct tt_view *nested,
                      struct tt_view *ret_parent)
{
    struct tt_object_ref ref = {.group = TT_STR(TT_STACK_GROUP),
                                .resource = TT_STR(TT_STACK_PLURAL),
                                .name = tt_stack_mark(nested->root)};
    return ref.name.len > 0 && tt_str_cut(&ref.name, '/', &ref.ns) && ref.name.len > 0 &&
           check_read(stack, tt_pass_get(stack->pass, &ref, ret_parent, NULL)) &&
           ret_parent->root != NULL;
}

bool stack_search(const struct stack_pass *stack, const struct stack_search *search,
                  const struct tt_object_ref *ref, unsigned depth)
{
    static const bool results[] = {false, true};
    TT_AUTO_FREE char *key = tt_xasprintf("%s/%u/%.*s/%.*s", search->name, depth,
                                          TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    const bool *result = tt_map_get(stack->searches, tt_str_c(key));
    if (result == NULL) {
        result = &results[search->run(stack, ref, depth)];
        *stack->has_failed_read |=
            tt_map_set(stack->searches, tt_str_c(key), (void *)(uintptr_t)result, NULL) != TT_OK;
    }
    return *result;
}

/* Checks one manifest. The document's depth bounds the recursion. */
static bool allows_replacement(yyjson_val *object)
{
    struct tt_str version = tt_json_get_str(object, "apiVersion");
    yyjson_val *spec = yyjson_obj_get(object, "spec"), *item;
    size_t i, n;
    if (tt_str_starts(version, TT_STR(TT_MANAGED_GROUP "/"))) {
        struct tt_str policy = tt_json_get_str(spec, "replace");
        return yyjson_is_str(spec) || (policy.len > 0 && !tt_str_eq_c(policy, "Never"));
    }
    yyjson_val *nested =
        tt_str_eq_c(version, TT_STACK_VERSION) ? yyjson_obj_get(spec, "resources") : NULL;
    yyjson_arr_foreach(nested, i, n, item)
    {
        if (allows_replacement(yyjson_obj_get(item, "object"))) {
            return true;
        }
    }
    return false;
}

bool stack_allows_replacements(const struct tt_graph *graph)
{
    bool is_any = false;
    for (uint32_t i = 0; !is_any && i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[i];
        is_any = (tt_str_eq_c(resource->ref.group, TT_MANAGED_GROUP) ||
                  stack_is_stack(&resource->ref)) &&
                 allows_replacement(resource->object);
    }
    return is_any;
}

/* ---- rows ---- */

struct tt_str stack_spec_id(const struct stack_pass *stack)
{
    return stack_printf(stack, "%llu-%lld-%d",
                        (unsigned long long)stack->view.item->create_revision,
                        (long long)stack->generation, stack->failure.len > 0);
}

static const struct tt_item *find_row(const struct stack_pass *stack, const struct tt_stack_id *id,
                                      struct tt_buf *key)
{
    const struct tt_item *row = NULL;
    tt_buf_init(key, TT_OBJECT_KEY_SIZE_MAX);
    tt_settled_id(id, key);
    int r =
        tt_pass_row(stack->pass, TT_STR(STACK_REPLACEMENTS_TABLE), tt_buf_view(key), &row, NULL);
    return check_read(stack, r) ? row : NULL;
}

yyjson_val *stack_replacements_row(const struct stack_pass *stack, const struct tt_stack_id *id)
{
    TT_AUTO_BUF struct tt_buf key;
    const struct tt_item *row = find_row(stack, id, &key);
    yyjson_doc *doc = NULL;
    return row != NULL &&
                   check_read(stack, tt_json_read(stack->pass->arena, row->value.bytes, &doc, NULL))
               ? yyjson_doc_get_root(doc)
               : NULL;
}

int stack_put_replacements(struct stack_pass *stack, const struct tt_stack_id *id,
                           yyjson_mut_val *row, bool *ret_written, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    TT_AUTO_BUF struct tt_buf json;
    const struct tt_item *old = find_row(stack, id, &key);
    tt_buf_init(&json, ROW_SIZE_MAX);
    if (row == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    tt_json_mut_write(&json, row);
    if (old != NULL && tt_str_eq(old->value.bytes, tt_buf_view(&json))) {
        return TT_OK;
    }
    *ret_written = true;
    int r = stack_check_capacity(stack, err);
    return r ? r
             : tt_pass_put_row(stack->pass, TT_STR(STACK_REPLACEMENTS_TABLE), tt_buf_view(&key),
                               &json, err);
}

/* ---- holding ---- */

bool stack_has_planning_parent(const struct stack_pass *stack)
{
    struct tt_view parent;
    return stack_get_parent(stack, &stack->view, &parent) &&
           stack_replacements_row(stack, &(struct tt_stack_id){parent.ref.ns, parent.ref.name});
}

/* Returns the row of the outermost Stack, or NULL if it has none or this Stack is not nested. */
static yyjson_val *root_row(const struct stack_pass *stack, struct tt_view *ret_root)
{
    struct tt_view parent;
    unsigned depth = 0;
    *ret_root = stack->view;
    for (; depth < STACK_NESTING_MAX && stack_get_parent(stack, ret_root, &parent); depth++) {
        *ret_root = parent;
    }
    const struct tt_stack_id id = {ret_root->ref.ns, ret_root->ref.name};
    return depth > 0 ? stack_replacements_row(stack, &id) : NULL;
}

bool stack_root_is_planning(struct stack_pass *stack)
{
    /* Parsing the outer Stacks again for each resource would fill the arena. */
    if (!stack->has_read_root) {
        struct tt_view root;
        yyjson_val *row = root_row(stack, &root);
        stack->has_read_root = true;
        stack->is_root_planning = row != NULL && tt_json_get_i64(row, "generation", 0) !=
                                                     tt_view_i64(&root, "metadata.generation", 0);
    }
    return stack->is_root_planning;
}

bool stack_is_from_root(const struct stack_pass *stack, yyjson_val *row)
{
    struct tt_view root;
    struct tt_str spec = tt_json_get_str(row, "rootSpec");
    return spec.len > 0 && tt_str_eq(spec, tt_json_get_str(root_row(stack, &root), "spec"));
}

static bool find_awaiting(const struct stack_pass *stack, const struct tt_object_ref *ref,
                          unsigned depth)
{
    const struct tt_stack_id id = {ref->ns, ref->name};
    TT_AUTO_BUF struct tt_buf key;
    const struct tt_item *item = find_row(stack, &id, &key);
    struct tt_inventory inventory = {0};
    yyjson_doc *doc = NULL;
    if (item == NULL || depth == STACK_NESTING_MAX ||
        tt_json_read(stack->world.arena, item->value.bytes, &doc, NULL) != TT_OK ||
        tt_inventory_read(stack->pass->version, stack->world.arena, &id, &inventory, NULL) != 0) {
        return false;
    }
    yyjson_val *row = yyjson_doc_get_root(doc);
    for (size_t i = 0; i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        yyjson_val *decision =
            yyjson_obj_getn(yyjson_obj_get(row, "decisions"), entry->name.ptr, entry->name.len);
        if (stack_is_stack(&entry->ref)
                ? stack_awaits_root(stack, &entry->ref, depth + 1)
                : yyjson_is_true(yyjson_obj_get(decision, "deletesFirst")) &&
                      stack_is_decided_for(decision, tt_world_item(&stack->world, &entry->ref))) {
            return true;
        }
    }
    return false;
}

bool stack_awaits_root(const struct stack_pass *stack, const struct tt_object_ref *ref,
                       unsigned depth)
{
    static const struct stack_search search = {"awaiting", find_awaiting};
    return stack_search(stack, &search, ref, depth);
}

int stack_hold(struct stack_pass *stack, const struct tt_stack_id *id, yyjson_mut_val *row,
               bool *ret_written, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), id->ns,
                                      id->name};
    const struct tt_condition waiting = {
        "Ready", "False", "Progressing",
        TT_STR("waiting for the parent stack to replace resources")};
    struct tt_view view = {.item = NULL};
    struct tt_object object;
    bool is_new = false;
    int r = stack_put_replacements(stack, id, row, &is_new, err);
    if (r == TT_OK && is_new) {
        r = tt_pass_get(stack->pass, &ref, &view, err);
    }
    *ret_written |= is_new;
    if (r != TT_OK || view.item == NULL || !tt_view_condition_true(&view, "Ready", NULL)) {
        return r;
    }
    r = tt_pass_edit(stack->pass, &view, &object, err);
    if (r == TT_OK && !tt_object_set_condition(&object, &waiting, stack->pass->now_ms, false)) {
        r = TT_TOO_LARGE(err, "the stack");
    }
    return r ? r : tt_pass_update_status(stack->pass, &view, &object, err);
}

bool stack_is_held(const struct stack_pass *stack)
{
    struct tt_view parent;
    return tt_stack_mark(stack->view.root).len > 0 &&
           yyjson_obj_get(stack_replacements_row(stack, &stack->id), "held") != NULL &&
           stack_get_parent(stack, &stack->view, &parent);
}

int stack_resume(struct stack_pass *stack, const struct tt_object_ref *ref, struct tt_err *err)
{
    const struct tt_stack_id id = {ref->ns, ref->name};
    yyjson_val *row = stack_replacements_row(stack, &id);
    if (yyjson_obj_get(row, "held") == NULL) {
        return TT_OK;
    }
    yyjson_mut_doc *doc = tt_json_new(stack->world.arena);
    yyjson_mut_val *copy = doc != NULL ? yyjson_val_mut_copy(doc, row) : NULL;
    (void)tt_json_remove(copy, TT_STR("held")); /* a missing copy fails below */
    bool is_written = false;
    return stack_put_replacements(stack, &id, copy, &is_written, err);
}

/* ---- deleting ---- */

/* Finds the object of a deletion. *ret_item is NULL if it is gone or has left its Stack. */
static int find_doomed(const struct stack_pass *stack, yyjson_val *deletion,
                       struct tt_inventory_entry *ret_entry, const struct tt_item **ret_item,
                       struct tt_err *err)
{
    const struct tt_stack_id id = {tt_json_get_str(deletion, "namespace"),
                                   tt_json_get_str(deletion, "stack")};
    tt_arena_reset(stack->world.arena);
    int r = tt_inventory_get(stack->pass->version, stack->world.arena, &id,
                             tt_json_get_str(deletion, "resource"), ret_entry, err);
    const struct tt_item *item = r == TT_OK && ret_entry->item != NULL
                                     ? tt_world_item(&stack->world, &ret_entry->ref)
                                     : NULL;
    *ret_item = stack_is_decided_for(deletion, item) ? item : NULL;
    return r;
}

/* Records in the inventory that the object's absence is not drift. */
static int mark_replaced(struct stack_pass *stack, const struct tt_inventory_entry *entry,
                         struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf json;
    struct tt_str row = entry->item->value.bytes;
    tt_buf_init(&json, ROW_SIZE_MAX);
    if (entry->flags & TT_INVENTORY_REPLACED) {
        return TT_OK;
    }
    tt_buf_str(&json, tt_str_head(row, row.len - 1));
    tt_buf_c(&json, ",\"replaced\":true}");
    return tt_pass_put_row(stack->pass, TT_STR(TT_STACK_TABLE), entry->id, &json, err);
}

/* Reports whether the progress message of a teardown states why a deletion was rejected. */
static bool has_rejection(struct tt_str progress)
{
    return tt_str_starts(progress, TT_STR("deleting ")) &&
           tt_str_find_str(progress, TT_STR(" for a replacement: ")) >= 0 &&
           !tt_str_ends(progress, TT_STR(STACK_DELETION_DEFERRED));
}

/* Returns the progress message for one deletion of a teardown. If this pass does not review the
 * deletion, returns the rejection in the Ready condition, if that has one. */
static struct tt_str describe_deletion(const struct stack_pass *stack,
                                       const struct tt_inventory_entry *entry, struct tt_str needed)
{
    struct tt_str last = tt_json_get_str(tt_view_condition(&stack->view, "Ready"), "message");
    if (tt_str_eq_c(needed, STACK_DELETION_DEFERRED) && has_rejection(last)) {
        return last;
    }
    return stack_printf(stack, "deleting %.*s %.*s for a replacement%s%.*s",
                        TT_STR_ARG(entry->kind), TT_STR_ARG(entry->ref.name),
                        needed.len > 0 ? ": " : "", TT_STR_ARG(needed));
}

/* One deletion of a teardown. */
struct teardown {
    yyjson_val *deletion;
    struct tt_str progress; /* "" if its object is gone */
};

static int run_deletion(struct stack_pass *stack, void *ctx, struct tt_err *err)
{
    struct teardown *teardown = ctx;
    struct tt_inventory_entry entry;
    const struct tt_item *item = NULL;
    struct tt_str needed = TT_STR("");
    bool is_deleted = false;
    int r = find_doomed(stack, teardown->deletion, &entry, &item, err);
    if (r != TT_OK || item == NULL) {
        return r;
    }
    r = stack_check_capacity(stack, err);
    r = r ? r : mark_replaced(stack, &entry, err);
    r = r ? r : stack_delete_object(stack, entry.name, item, &is_deleted, &needed, err);
    teardown->progress = stack_keep_message(stack, describe_deletion(stack, &entry, needed));
    return r;
}

int stack_tear_down(struct stack_pass *stack, yyjson_val *deletions, struct tt_str *ret_progress,
                    struct tt_err *err)
{
    struct tt_inventory_entry entry;
    const struct tt_item *item = NULL;
    yyjson_val *deletion;
    size_t i, n;
    int64_t highest = -1;
    int r = TT_OK;
    *ret_progress = TT_STR("");
    yyjson_arr_foreach(deletions, i, n, deletion)
    {
        int64_t level = tt_json_get_i64(deletion, "level", 0);
        r = r ? r : find_doomed(stack, deletion, &entry, &item, err);
        highest = r == TT_OK && item != NULL && level > highest ? level : highest;
    }
    yyjson_arr_foreach(deletions, i, n, deletion)
    {
        struct teardown one = {.deletion = deletion, .progress = TT_STR("")};
        struct tt_str failure;
        if (r != TT_OK || tt_json_get_i64(deletion, "level", 0) != highest) {
            continue;
        }
        r = stack_attempt(stack, run_deletion, &one, &failure, err);
        if (failure.len > 0) {
            one.progress = stack_printf(stack, "deleting %.*s for a replacement: %.*s",
                                        TT_STR_ARG(tt_json_get_str(deletion, "resource")),
                                        TT_STR_ARG(failure));
        }
        if (one.progress.len > 0 && !has_rejection(*ret_progress)) {
            *ret_progress = one.progress;
        }
    }
    return r == TT_OK && highest >= 0 && ret_progress->len == 0 ? TT_TOO_LARGE(err, "the stack")
                                                                : r;
}

/* ---- former objects ---- */

/* Reports whether the entry is a replaced managed resource, or a Stack that contains one. */
static bool is_former(const struct stack_pass *stack, const struct tt_inventory_entry *entry,
                      unsigned depth)
{
    const struct tt_stack_id id = {entry->ref.ns, entry->ref.name};
    struct tt_inventory inventory = {0};
    bool is_found =
        tt_str_eq_c(entry->ref.group, TT_MANAGED_GROUP) && stack_former_of(entry->name).len > 0;
    if (stack_is_stack(&entry->ref) && depth < STACK_NESTING_MAX &&
        tt_inventory_read(stack->pass->version, stack->world.arena, &id, &inventory, NULL) != 0) {
        return true;
    }
    for (size_t i = 0; !is_found && i < inventory.count; i++) {
        is_found = is_former(stack, &inventory.items[i], depth + 1);
    }
    return is_found;
}

/* Reports whether the parent's status lists the resource as neither Ready nor Drifted. */
static bool is_in_progress(const struct tt_view *parent, struct tt_str name)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(parent->root, "status.resources"), i, n, item)
    {
        struct tt_str step = tt_json_get_str(item, "step");
        if (tt_str_eq(tt_json_get_str(item, "name"), name)) {
            return !tt_str_eq_c(step, stack_step_names[STACK_READY]) &&
                   !tt_str_eq_c(step, stack_step_names[STACK_DRIFTED]);
        }
    }
    return false;
}

static bool needs(const struct tt_inventory_entry *entry, struct tt_str name)
{
    yyjson_val *need;
    size_t i, n;
    yyjson_arr_foreach(entry->needs, i, n, need)
    {
        if (tt_str_eq(tt_json_str_of(need), name)) {
            return true;
        }
    }
    return false;
}

/* Reports whether a direct dependent of the Stack `nested` has yet to move to its new outputs. */
static bool has_dependents_in(const struct stack_pass *stack, const struct tt_view *parent,
                              const struct tt_object_ref *nested)
{
    const struct tt_stack_id id = {parent->ref.ns, parent->ref.name};
    struct tt_inventory inventory = {0};
    struct tt_str name = TT_STR("");
    if (tt_inventory_read(stack->pass->version, stack->world.arena, &id, &inventory, NULL) != 0) {
        return true;
    }
    for (size_t i = 0; i < inventory.count; i++) {
        name = tt_is_same_object(&inventory.items[i].ref, nested) ? inventory.items[i].name : name;
    }
    for (size_t i = 0; i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        if (needs(entry, name) &&
            (is_in_progress(parent, name) || is_in_progress(parent, entry->name) ||
             is_former(stack, entry, 0))) {
            return true;
        }
    }
    return false;
}

bool stack_has_outer_dependents(const struct stack_pass *stack)
{
    struct tt_view nested = stack->view, parent;
    /* Pruning that has begun continues, although it makes this Stack unready. */
    if (tt_view_is_deleting(&nested) ||
        tt_str_eq_c(tt_json_get_str(tt_view_condition(&nested, "Ready"), "reason"),
                    stack_step_names[STACK_DELETING])) {
        return false;
    }
    for (unsigned depth = 0; depth < STACK_NESTING_MAX && stack_get_parent(stack, &nested, &parent);
         depth++) {
        if (!tt_view_is_deleting(&parent) && has_dependents_in(stack, &parent, &nested.ref)) {
            return true;
        }
        nested = parent;
    }
    return false;
}

/* ---- waiting for parent Stacks ---- */

/* Reports whether all of the Stack's resources are Ready or Drifted, which is when it prunes. */
static bool is_settled(const struct tt_view *stack)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack->root, "status.resources"), i, n, item)
    {
        struct tt_str step = tt_json_get_str(item, "step");
        if (!tt_str_eq_c(step, stack_step_names[STACK_READY]) &&
            !tt_str_eq_c(step, stack_step_names[STACK_DRIFTED])) {
            return false;
        }
    }
    return true;
}

/* Reports whether the Stack has not yet applied its current spec to the nested Stack. */
static bool is_stale(const struct tt_view *stack, const struct tt_object_ref *nested)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack->root, "status.resources"), i, n, item)
    {
        struct tt_str step = tt_json_get_str(item, "step"), ns = stack->ref.ns;
        struct tt_str name = tt_json_get_str(item, "object"); /* or "<namespace>/<name>" */
        if (tt_str_find(name, '/') >= 0) {
            (void)tt_str_cut(&name, '/', &ns); /* it has the separator */
        }
        if (tt_str_eq_c(tt_json_get_str(item, "kind"), "Stack") && tt_str_eq(name, nested->name) &&
            tt_str_eq(ns, nested->ns) &&
            (tt_str_eq_c(step, stack_step_names[STACK_WAITING]) ||
             tt_str_eq_c(step, stack_step_names[STACK_FAILED]))) {
            return true;
        }
    }
    return yyjson_is_true(tt_json_get(stack->root, "spec.suspend")) ||
           tt_view_i64(stack, "status.observedGeneration", 0) !=
               tt_view_i64(stack, "metadata.generation", 0);
}

/* Reports whether the Stack may still roll back, or is rolling back. */
static bool may_roll_back(const struct tt_view *stack)
{
    int64_t generation = tt_view_i64(stack, "metadata.generation", 0);
    int64_t last_ready = tt_view_i64(stack, "status.lastReadyGeneration", 0);
    return last_ready != 0 && last_ready != generation &&
           tt_str_eq_c(tt_view_str(stack, "spec.failurePolicy"), "Rollback") &&
           (tt_view_i64(stack, "status.failedGeneration", 0) != generation || !is_settled(stack));
}

bool stack_has_undecided_parent(const struct stack_pass *stack)
{
    struct tt_view parent = stack->view;
    if (tt_view_is_deleting(&parent)) {
        return false;
    }
    for (unsigned depth = 0; depth < STACK_NESTING_MAX; depth++) {
        struct tt_object_ref ref = {.group = TT_STR(TT_STACK_GROUP),
                                    .resource = TT_STR(TT_STACK_PLURAL),
                                    .name = tt_stack_mark(parent.root)};
        if (ref.name.len == 0 || !tt_str_cut(&ref.name, '/', &ref.ns) || ref.name.len == 0) {
            return false;
        }
        const struct tt_object_ref nested = parent.ref;
        int r = tt_pass_get(stack->pass, &ref, &parent, NULL);
        if (r == TT_OK && parent.item == NULL) {
            return false;
        }
        if (r != TT_OK || parent.root == NULL ||
            (!tt_view_is_deleting(&parent) &&
             (is_stale(&parent, &nested) || may_roll_back(&parent)))) {
            return true;
        }
    }
    return true;
}

/* Reports whether the Stack's inventory has a protected object, regardless of its current spec.
 * Returns true if uncertain. */
static bool find_protected(const struct stack_pass *stack, const struct tt_object_ref *ref,
                           unsigned depth)
{
    const struct tt_stack_id id = {ref->ns, ref->name};
    struct tt_inventory inventory;
    bool is_any =
        depth == STACK_NESTING_MAX ||
        tt_inventory_read(stack->pass->version, stack->world.arena, &id, &inventory, NULL) != TT_OK;
    for (size_t i = 0; !is_any && i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        bool is_stack = tt_str_eq_c(entry->ref.group, TT_STACK_GROUP) &&
                        tt_str_eq_c(entry->ref.resource, TT_STACK_PLURAL);
        is_any = entry->is_protected || stack_is_counted_import(stack, &entry->ref) ||
                 tt_rollback_loses_volume(&stack->world, &entry->ref) ||
                 (is_stack && stack_has_protected(stack, &entry->ref, depth + 1));
    }
    return is_any;
}

bool stack_has_protected(const struct stack_pass *stack, const struct tt_object_ref *ref,
                         unsigned depth)
{
    static const struct stack_search search = {"protected", find_protected};
    return stack_search(stack, &search, ref, depth);
}

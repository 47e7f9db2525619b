/* A Stack that lists another Stack's object is not ready, and neither are its outer Stacks. The
 * search therefore starts at the outermost Stack and follows only resources that are not ready. It
 * runs once per pass, and records their objects and the namespaces of unapplied Stacks.
 *
 * Failure: if a Stack is unreadable, the result is STACK_MOVE_UNKNOWN. */
#include "reconciler/infrastructure/stack/stack_move.h"

#include "model/object/condition.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

/* Recorded for a namespace in place of a kind. */
#define UNOBSERVED TT_STR("*unobserved") /* a Stack's newest spec has not been reconciled */
#define UNREPORTED TT_STR("*unreported") /* a Stack's status may omit objects of its newest spec */
#define ANY        TT_STR("*")

enum { LISTED_MAX = 256 }; /* entries of status.resources */

static char *format_key(struct tt_str kind, struct tt_str ns, struct tt_str name)
{
    return tt_xasprintf("listed/%.*s/%.*s/%.*s", TT_STR_ARG(kind), TT_STR_ARG(ns),
                        TT_STR_ARG(name));
}

static void record(const struct stack_pass *stack, struct tt_str kind, struct tt_str ns,
                   struct tt_str name)
{
    TT_AUTO_FREE char *key = format_key(kind, ns, name);
    *stack->has_failed_read |=
        tt_map_set(stack->searches, tt_str_c(key), stack->searches, NULL) != TT_OK;
}

static bool is_recorded(const struct stack_pass *stack, struct tt_str kind, struct tt_str ns,
                        struct tt_str name)
{
    TT_AUTO_FREE char *key = format_key(kind, ns, name);
    return tt_map_get(stack->searches, tt_str_c(key)) != NULL;
}

static bool is_applied(yyjson_val *root)
{
    return tt_json_get_i64(root, "status.lastReadyGeneration", 0) ==
           tt_json_get_i64(root, "metadata.generation", -1);
}

/* Reports whether the status lists every resource of the observed spec that is not ready. */
static bool is_reported(yyjson_val *root)
{
    struct tt_str reason = tt_json_get_str(tt_condition_find(root, "Ready"), "reason");
    bool is_active = is_applied(root);
    for (int step = STACK_WAITING; step <= STACK_DELETING; step++) {
        /* An idle Stack can report Replacing too. */
        is_active |= step != STACK_REPLACING && tt_str_eq_c(reason, stack_step_names[step]);
    }
    return is_active && (is_applied(root) ||
                         yyjson_arr_size(tt_json_get(root, "status.resources")) < LISTED_MAX);
}

static bool search_stack(const struct stack_pass *stack, const struct tt_object_ref *ref,
                         unsigned depth);

/* Records one entry of status.resources of the Stack `owner`. Returns false if a read fails. */
static bool search_resource(const struct stack_pass *stack, const struct tt_object_ref *owner,
                            yyjson_val *status, unsigned depth)
{
    static const struct stack_search search = {"moves", search_stack};
    struct tt_str step = tt_json_get_str(status, "step"), kind = tt_json_get_str(status, "kind");
    struct tt_object_ref ref = *owner;
    ref.name = tt_json_get_str(status, "object");
    if (tt_str_find(ref.name, '/') >= 0) {
        (void)tt_str_cut(&ref.name, '/', &ref.ns); /* it has the separator */
    }
    bool is_unwritten = tt_str_eq_c(step, stack_step_names[STACK_FAILED]) ||
                        tt_str_eq_c(step, stack_step_names[STACK_WAITING]);
    if (is_unwritten && !tt_is_same_object(owner, &stack->view.ref)) {
        record(stack, kind, ref.ns, ref.name);
        record(stack, kind, TT_STR(""), ref.name); /* the kind may be cluster-scoped */
    }
    if (!tt_str_eq_c(kind, "Stack") || tt_str_eq_c(step, stack_step_names[STACK_READY]) ||
        tt_str_eq_c(step, stack_step_names[STACK_DELETING]) || depth == STACK_NESTING_MAX) {
        return true;
    }
    if (is_unwritten) {
        record(stack, UNREPORTED, ref.ns, ANY);
    }
    return stack_search(stack, &search, &ref, depth + 1);
}

/* Records the resources of the Stack `ref` and its nested Stacks. Returns false if a read fails. */
static bool search_stack(const struct stack_pass *stack, const struct tt_object_ref *ref,
                         unsigned depth)
{
    const struct tt_item *item = NULL;
    yyjson_val *root = NULL, *status;
    size_t i, count;
    bool ok = tt_world_get(&stack->world, ref, &item, &root, NULL) == TT_OK;
    if (root == NULL || tt_json_get(root, "metadata.deletionTimestamp") != NULL) {
        return ok;
    }
    bool is_observed = tt_json_get_i64(root, "status.observedGeneration", 0) ==
                       tt_json_get_i64(root, "metadata.generation", -1);
    if (!(is_observed && is_reported(root)) && !tt_is_same_object(ref, &stack->view.ref)) {
        record(stack, is_observed ? UNREPORTED : UNOBSERVED, ref->ns, ANY);
    }
    yyjson_arr_foreach(tt_json_get(root, "status.resources"), i, count, status)
    {
        ok = ok && search_resource(stack, ref, status, depth);
    }
    return ok;
}

/* Searches from the outermost Stack. Returns false if a read fails or an outer Stack has not
 * applied its spec. */
static bool search_tree(const struct stack_pass *stack, const struct tt_object_ref *ref,
                        unsigned depth)
{
    struct tt_view root = stack->view, parent;
    bool is_known = true;
    (void)ref; /* this Stack */
    for (; depth < STACK_NESTING_MAX && stack_get_parent(stack, &root, &parent); depth++) {
        root = parent;
        is_known &= is_applied(root.root) || tt_view_is_deleting(&root);
    }
    if (depth == 0 && stack->settled_count == stack->graph.resource_count) {
        return true;
    }
    return search_stack(stack, &root.ref, 0) && is_known;
}

/* Reports whether `mark` is recorded for the namespace of this Stack or of the entry's object. */
static bool is_marked(const struct stack_pass *stack, const struct tt_inventory_entry *entry,
                      struct tt_str mark)
{
    return is_recorded(stack, mark, stack->id.ns, ANY) ||
           is_recorded(stack, mark, entry->ref.ns, ANY);
}

enum stack_move stack_find_move(const struct stack_pass *stack,
                                const struct tt_inventory_entry *entry)
{
    static const struct stack_search search = {"tree", search_tree};
    if (stack->is_rollback) { /* the status still describes the failed spec */
        return STACK_NOT_MOVED;
    }
    bool is_known = stack_search(stack, &search, &stack->view.ref, 0);
    if (is_recorded(stack, entry->kind, entry->ref.ns, entry->ref.name)) {
        return STACK_MOVED;
    }
    /* A nested Stack may grant permissions, so a stalled Stack must not delay its deletion. */
    is_known = !is_marked(stack, entry, UNOBSERVED) &&
               (stack_is_stack(&entry->ref) || (is_known && !is_marked(stack, entry, UNREPORTED)));
    return is_known || tt_view_is_deleting(&stack->view) ? STACK_NOT_MOVED : STACK_MOVE_UNKNOWN;
}

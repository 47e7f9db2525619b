/* A resource is isolated if it is in a foreign namespace with tenants, is a nested Stack with
 * objects in one, or depends on such a resource. The Stack accepts a spec once all other resources
 * are settled, and each namespace is then pruned separately (stack_down.c).
 *
 * A pass commits one transaction. A user who keeps changing an object can make each transaction
 * conflict, or fill it. Objects that consecutive passes write repeatedly therefore take turns: each
 * pass omits those of a random half of the namespaces.
 *
 * Failure: the table of turns may be lost at any time, which only delays the turns. */
#include "reconciler/infrastructure/stack/stack_isolation.h"

#include "base/hash.h"
#include "model/stack/expand.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

enum {
    STACKS_MAX = 1 << 22,
    OBJECTS_MAX = 4 * TT_STACK_RESOURCES_MAX, /* of one Stack; further ones restart its counts */
    FREE_WRITES = 2,                          /* a replacement deletes and creates an object */
    TURN_MS = 100,
    /* A pass that waits for webhooks must be repeated unchanged to use their responses. Only this
     * many in a row suggest that an object changes during each call. */
    PENDING_PASSES_MAX = 8,
};

bool stack_has_namespace(const struct stack_pass *stack, struct tt_str ns, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), ns};
    const struct tt_item *item = NULL;
    yyjson_val *root = NULL;
    return ns.len == 0 || (tt_world_get(&stack->world, &ref, &item, &root, err) == TT_OK &&
                           item != NULL && tt_json_get(root, "metadata.deletionTimestamp") == NULL);
}

bool stack_is_foreign(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    return ref->ns.len > 0 && !tt_str_eq(ref->ns, stack->id.ns);
}

struct stack_namespace *stack_namespace_of(const struct stack_pass *stack, struct tt_str ns)
{
    struct tt_str key = ns.len > 0 ? ns : TT_STR("/"); /* no namespace has this name */
    struct stack_namespace *found = tt_map_get(stack->namespaces, key);
    if (found == NULL) {
        found = TT_NEW(struct stack_namespace);
        int r = tt_map_set(stack->namespaces, key, found, NULL);
        TT_ASSERT(r == TT_OK); /* the map holds more than the resources and rows of a pass */
    }
    return found;
}

/* Reports whether the object is in a foreign namespace that has tenants. */
static bool is_exposed(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    if (!stack_is_foreign(stack, ref)) {
        return false;
    }
    struct stack_namespace *ns = stack_namespace_of(stack, ref->ns);
    if (!ns->is_searched) {
        ns->is_searched = true;
        ns->has_tenants = tt_pass_has_tenants(stack->pass, ref->ns);
    }
    return ns->has_tenants;
}

/* ---- nested Stacks ---- */

static bool has_foreign_rows(const struct stack_pass *stack, const struct tt_object_ref *ref,
                             unsigned depth);

/* Reports whether the inventory of the Stack `ref`, or of one below it, has an exposed object.
 * Returns false if it is unreadable. */
static bool find_foreign_rows(const struct stack_pass *stack, const struct tt_object_ref *ref,
                              unsigned depth)
{
    const struct tt_stack_id id = {ref->ns, ref->name};
    struct tt_inventory inventory = {0};
    bool is_found = false;
    if (depth == STACK_NESTING_MAX ||
        tt_inventory_read(stack->pass->version, stack->world.arena, &id, &inventory, NULL) != 0) {
        return false;
    }
    for (size_t i = 0; !is_found && i < inventory.count; i++) {
        const struct tt_object_ref *object = &inventory.items[i].ref;
        is_found = is_exposed(stack, object) ||
                   (stack_is_stack(object) && has_foreign_rows(stack, object, depth + 1));
    }
    return is_found;
}

static bool has_foreign_rows(const struct stack_pass *stack, const struct tt_object_ref *ref,
                             unsigned depth)
{
    static const struct stack_search search = {"foreign", find_foreign_rows};
    return stack_search(stack, &search, ref, depth);
}

/* Reports whether the manifest of a Stack sets the namespace of any object, at any depth. The
 * document's depth bounds the recursion. */
static bool sets_namespace(yyjson_val *manifest)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(manifest, "spec.resources"), i, n, item)
    {
        yyjson_val *object = yyjson_obj_get(item, "object");
        if (tt_json_get(object, "metadata.namespace") != NULL || sets_namespace(object)) {
            return true;
        }
    }
    return false;
}

/* Reports whether the nested Stack `resource` of `outer`, or one below it, specifies an exposed
 * object. Returns false if its spec is invalid. */
static bool has_foreign_resources(const struct stack_pass *stack, const struct tt_graph *outer,
                                  const struct tt_stack_resource *resource, size_t *work)
{
    struct tt_graph_source source = {
        .arena = stack->world.arena, .is_refs_only = true, .work = work};
    struct tt_issues issues;
    struct tt_graph graph;
    bool is_found = false;
    tt_issues_init(&issues, source.arena);
    if (!sets_namespace(resource->object) ||
        tt_nested_source(outer, resource, &source, NULL) != 0 ||
        tt_graph_read(&source, &issues, &graph, NULL) != TT_OK) {
        return false;
    }
    for (uint32_t i = 0; !is_found && i < graph.resource_count; i++) {
        const struct tt_stack_resource *inner = &graph.resources[i];
        is_found =
            is_exposed(stack, &inner->ref) ||
            (stack_is_stack(&inner->ref) && has_foreign_resources(stack, &graph, inner, work));
    }
    return is_found;
}

/* Reports whether the resource is a Stack that is not exposed itself, but has exposed objects. */
static bool is_spanning(const struct stack_pass *stack, const struct tt_stack_resource *resource,
                        size_t *work)
{
    if (!stack_is_stack(&resource->ref) || is_exposed(stack, &resource->ref)) {
        return false;
    }
    bool is_found = has_foreign_resources(stack, &stack->graph, resource, work) ||
                    has_foreign_rows(stack, &resource->ref, 0);
    tt_arena_reset(stack->world.arena);
    return is_found;
}

/* ---- isolated resources ---- */

/* Checks whether the Stack rolls back and has all its objects in one foreign namespace, including
 * those that it has yet to prune. A rollback then affects no other namespace. */
static int check_confined(const struct stack_pass *stack, bool *ret_confined, struct tt_err *err)
{
    const struct tt_graph *graph = &stack->graph;
    const struct tt_object_ref *first = &graph->resources[0].ref;
    struct tt_inventory inventory = {0};
    bool is_confined = stack_is_foreign(stack, first) &&
                       tt_str_eq_c(tt_view_str(&stack->view, "spec.failurePolicy"), "Rollback");
    for (uint32_t i = 0; is_confined && i < graph->resource_count; i++) {
        is_confined = tt_str_eq(graph->resources[i].ref.ns, first->ns);
    }
    int r = is_confined ? tt_inventory_read(stack->pass->version, stack->world.arena, &stack->id,
                                            &inventory, err)
                        : TT_OK;
    for (size_t i = 0; is_confined && i < inventory.count; i++) {
        is_confined = tt_str_eq(inventory.items[i].ref.ns, first->ns);
    }
    tt_arena_reset(stack->world.arena);
    *ret_confined = is_confined;
    return r;
}

int stack_isolate(struct stack_pass *stack, struct tt_err *err)
{
    const struct tt_graph *graph = &stack->graph;
    bool is_confined = false;
    size_t work = 0;
    stack->is_acceptable = stack->settled_count == graph->resource_count;
    int r = stack->is_acceptable ? TT_OK : check_confined(stack, &is_confined, err);
    if (r != TT_OK || stack->is_acceptable || is_confined) {
        return r;
    }
    stack->is_acceptable = true;
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[graph->order[i]];
        struct stack_state *state = &stack->states[graph->order[i]];
        bool spans = is_spanning(stack, resource, &work);
        state->is_isolated = spans || is_exposed(stack, &resource->ref);
        for (uint32_t n = 0; n < resource->need_count; n++) {
            state->is_isolated |= stack->states[resource->needs[n]].is_isolated;
        }
        if (!stack_is_settled(state)) {
            stack->is_acceptable &= state->is_isolated;
            /* The nested Stack of one tenant must not delay the pruning of another's. */
            stack_namespace_of(stack, resource->ref.ns)->is_pending |= !spans;
        }
    }
    return TT_OK;
}

/* ---- turns ---- */

/* The consecutive passes of a Stack that have written or omitted foreign objects. */
struct turns {
    struct tt_map *counts;  /* owned; passes that have written an object, by its store key */
    uint64_t seed;          /* selects the namespaces of the next pass */
    unsigned pending_count; /* of the latest passes, which have waited for webhooks */
};

static void free_turns(void *value)
{
    struct turns *turns = value;
    tt_map_free(turns->counts);
    tt_free(turns);
}

struct tt_map *stack_turns_new(void)
{
    return tt_map_new(STACKS_MAX, free_turns);
}

bool stack_awaits_turn(struct stack_pass *stack, const struct tt_object_ref *ref)
{
    const struct turns *turns = tt_map_get(stack->turns, stack->key);
    if (turns == NULL) {
        return false;
    }
    TT_AUTO_BUF struct tt_buf key;
    struct tt_rng rng;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_rng_seed(&rng, tt_fnv1a_str(turns->seed, ref->ns));
    if (tt_key_object(&key, ref, NULL) != TT_OK ||
        (uintptr_t)tt_map_get(turns->counts, tt_buf_view(&key)) < FREE_WRITES ||
        tt_rng_below(&rng, 2) == 0) {
        return false;
    }
    stack->has_omitted_write = true;
    return true;
}

static bool writes_foreign(const struct stack_pass *stack, const struct tt_pass_write *write)
{
    struct tt_object_ref ref;
    return tt_key_parse(write->key, &ref) && stack_is_foreign(stack, &ref);
}

/* Counts the pass's writes of foreign objects. Returns false if the table is full. */
static bool count_writes(const struct stack_pass *stack, struct turns *turns)
{
    bool ok = true;
    for (size_t i = 0; ok && i < stack->pass->write_count; i++) {
        const struct tt_pass_write *write = &stack->pass->writes[i];
        uintptr_t count = (uintptr_t)tt_map_get(turns->counts, write->key);
        ok = count == FREE_WRITES || !writes_foreign(stack, write) ||
             tt_map_set(turns->counts, write->key, (void *)(count + 1), NULL) == TT_OK;
    }
    return ok;
}

void stack_end_turn(const struct stack_pass *stack)
{
    struct tt_pass *pass = stack->pass;
    struct turns *turns = tt_map_get(stack->turns, stack->key);
    bool continues = stack->has_omitted_write;
    for (size_t i = 0; !continues && i < pass->write_count; i++) {
        continues = writes_foreign(stack, &pass->writes[i]);
    }
    if (continues && turns == NULL) {
        turns = TT_NEW(struct turns);
        turns->counts = tt_map_new(OBJECTS_MAX, NULL);
        if (tt_map_set(stack->turns, stack->key, turns, NULL) != TT_OK) {
            free_turns(turns);
            return;
        }
    }
    if (continues && pass->is_pending && ++turns->pending_count < PENDING_PASSES_MAX) {
        return;
    }
    tt_pass_requeue_after(pass, stack->has_omitted_write ? TURN_MS : 0);
    if (!continues || !count_writes(stack, turns)) {
        (void)tt_map_remove(stack->turns, stack->key); /* may be absent */
        return;
    }
    turns->pending_count = 0;
    turns->seed += pass->replay.seed + 1; /* a repeated pass has the same seed */
}

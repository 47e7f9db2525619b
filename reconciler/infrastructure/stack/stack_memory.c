/* A resource's state depends on the active spec, the kinds, its own object and row, the objects of
 * its dependencies, and the objects outside the Stack that it references. Generations track the
 * spec and the kinds. Changes of the Stack's objects are read from the store's history since the
 * last pass, and those of other objects from their revisions.
 *
 * Failure: if the history is compacted or too long, the revision of each object and row is read
 * instead. Other writers thus cannot discard the cache, on which a Stack that needs several passes
 * depends (ADR 0915). */
#include "reconciler/infrastructure/stack/stack_memory.h"

#include "base/map.h"
#include "base/share.h"
#include "model/stack/evaluate.h"
#include "model/stack/policy/rollback.h"
#include "model/stack/reference.h"
#include "reconciler/infrastructure/stack/stack_attempt.h"

enum { CHANGES_PER_RESOURCE = 16 }; /* beyond this, the history is not read */
enum { LARGE_OBJECT_SIZE = 16 << 10, RECHECKED_SIZE_MAX = 4 << 20 /* in one pass */ };

/* The state of a resource that is not ready. */
struct cached_state {
    struct stack_state state;     /* without its strings, which end with the pass */
    ptrdiff_t blocker, waits_for; /* resource indexes; -1: none */
    size_t message_size;
    char message[];
};

struct stack_caches {
    struct tt_map *by_key;       /* owned; struct stack_cache by the Stack's queue key */
    struct tt_share_pool *slots; /* owned; the entries of `by_key` */
};

struct stack_cache {
    struct tt_share *share;       /* one of the slots of its namespace */
    uint64_t created;             /* create revision; detects a recreated Stack */
    int64_t generation;           /* of the spec */
    uint64_t restored;            /* stack_pass.restored */
    uint64_t kinds;               /* generation of the kinds */
    bool is_rollback;             /* passed to nested Stacks; set by a parent too */
    uint64_t revision;            /* store revision for which it is valid */
    uint64_t authorized_at;       /* revision of the RBAC index that allowed the spec; 0: none */
    struct cached_state **states; /* owned; by resource index; NULL: none yet */
    uint32_t turn;         /* position in dependency order from which `states` are checked again */
    uint32_t next_turn;    /* of the next pass */
    size_t rechecked_size; /* of the objects that this pass has checked again */
    uint32_t count;
    bool is_settled[]; /* by resource index */
};

static void drop_state(struct stack_cache *cache, uint32_t at)
{
    if (cache->states != NULL) {
        tt_free(TT_TAKE(cache->states[at]));
    }
}

static void free_cache(void *value)
{
    struct stack_cache *cache = value;
    for (uint32_t i = 0; i < cache->count; i++) {
        drop_state(cache, i);
    }
    tt_free(cache->states);
    tt_share_release(cache->share);
    tt_free(cache);
}

struct stack_caches *stack_caches_new(size_t count_max)
{
    struct stack_caches *caches = TT_NEW(struct stack_caches);
    caches->by_key = tt_map_new(count_max, free_cache);
    caches->slots = tt_share_pool_new(count_max);
    return caches;
}

void stack_caches_free(struct stack_caches *caches)
{
    if (caches != NULL) {
        tt_map_free(caches->by_key);
        tt_share_pool_free(caches->slots);
        tt_free(caches);
    }
}

void stack_drop_cache(struct stack_caches *caches, struct tt_str key)
{
    (void)tt_map_remove(caches->by_key, key); /* may be absent */
}

static bool is_valid_for(const struct stack_cache *cache, const struct stack_pass *stack)
{
    return cache != NULL && cache->created == stack->view.item->create_revision &&
           cache->generation == stack->generation && cache->is_rollback == stack->is_rollback &&
           cache->restored == stack->restored &&
           cache->kinds == tt_kinds_generation(stack->pass->kinds) &&
           cache->count == stack->graph.resource_count;
}

/* Returns the resource whose object or inventory row has this key, or NULL. */
static const struct tt_stack_resource *resource_at(const struct stack_pass *stack,
                                                   struct tt_str rows, struct tt_str key)
{
    struct tt_object_ref ref;
    if (tt_key_parse(key, &ref)) {
        return tt_graph_find_object(&stack->graph, &ref);
    }
    return tt_str_starts(key, rows) ? tt_graph_find(&stack->graph, tt_str_skip(key, rows.len))
                                    : NULL;
}

/* Marks the resources written after `since`. Returns false if the history is unavailable or too
 * long. */
static bool find_touched(const struct stack_pass *stack, uint64_t since, bool *touched)
{
    struct tt_version *version = stack->pass->version;
    uint64_t now = tt_version_revision(version);
    struct tt_history_cursor cursor;
    struct tt_change change;
    TT_AUTO_BUF struct tt_buf rows;
    tt_buf_init(&rows, TT_OBJECT_KEY_SIZE_MAX);
    tt_inventory_prefix(&stack->id, &rows);
    if (now - since > (uint64_t)CHANGES_PER_RESOURCE * stack->graph.resource_count ||
        tt_history_seek(version, since, &cursor, NULL) != TT_OK) {
        return false;
    }
    while (tt_history_next(version, &cursor, &change)) {
        struct tt_str key = change.item != NULL ? change.item->key : change.prev->key;
        const struct tt_stack_resource *resource = resource_at(stack, tt_buf_view(&rows), key);
        if (resource != NULL) {
            touched[resource - stack->graph.resources] = true;
        }
    }
    return true;
}

static bool is_touched_item(const struct tt_item *item, uint64_t since)
{
    return item == NULL || item->mod_revision > since; /* it may have been deleted */
}

/* Marks the resources whose object or row is missing or was written after `since`. */
static void look_up_touched(const struct stack_pass *stack, uint64_t since, bool *touched)
{
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, TT_OBJECT_KEY_SIZE_MAX);
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &stack->graph.resources[i];
        tt_buf_reset(&row);
        tt_inventory_prefix(&stack->id, &row);
        tt_buf_str(&row, resource->name);
        touched[i] =
            !tt_buf_ok(&row) ||
            is_touched_item(tt_version_get(stack->pass->version, tt_buf_view(&row)), since) ||
            is_touched_item(tt_world_item(&stack->world, &resource->ref), since);
    }
}

struct external_search {
    const struct stack_pass *stack;
    uint64_t since;
};

/* Returns 1 if the reference is external and its object may have changed, or else 0. An object of
 * the Stack itself may still change in this pass. */
static int is_touched_external(void *ctx, struct tt_str reference, const struct tt_field_path *path)
{
    const struct external_search *search = ctx;
    const struct stack_pass *stack = search->stack;
    const struct tt_interpolate interp = {.graph = &stack->graph, .is_static = true};
    struct tt_source source;
    (void)path;
    if (!tt_reference_is_external(reference)) {
        return 0;
    }
    tt_source_find(&interp, &(struct tt_operand){.text = reference}, &source);
    return source.type != TT_SOURCE_OBJECT ||
           tt_graph_find_object(&stack->graph, &source.ref) != NULL ||
           is_touched_item(tt_world_item(&stack->world, &source.ref), search->since);
}

static bool has_touched_external(const struct stack_pass *stack,
                                 const struct tt_stack_resource *resource, uint64_t since)
{
    struct external_search search = {stack, since};
    const struct tt_reference_visit visit = {is_touched_external, &search};
    return resource->has_external_refs &&
           tt_references_each(resource->kind, resource->object, NULL, &visit) != 0;
}

bool stack_is_tracked(const struct stack_pass *stack, const struct tt_stack_resource *resource)
{
    return !tt_rollback_reads_claims(&stack->world, resource) &&
           !has_touched_external(stack, resource, UINT64_MAX);
}

/* Invalidates the changed resources and their dependents. Returns false if the whole cache is
 * invalid. */
static bool refresh(struct stack_cache *cache, const struct stack_pass *stack)
{
    bool *touched = tt_arena_alloc(stack->pass->arena, cache->count + 1);
    if (touched == NULL || cache->revision > tt_version_revision(stack->pass->version)) {
        return false;
    }
    memset(touched, 0, cache->count + 1);
    if (!find_touched(stack, cache->revision, touched)) {
        look_up_touched(stack, cache->revision, touched);
    }
    for (uint32_t i = 0; i < cache->count; i++) {
        const struct tt_stack_resource *resource = &stack->graph.resources[i];
        bool is_cached =
            cache->is_settled[i] || (cache->states != NULL && cache->states[i] != NULL);
        bool is_touched =
            touched[i] || (is_cached && has_touched_external(stack, resource, cache->revision));
        for (uint32_t n = 0; n < resource->need_count; n++) {
            is_touched |= touched[resource->needs[n]];
        }
        cache->is_settled[i] &= !is_touched;
        if (is_touched) {
            drop_state(cache, i);
        }
    }
    return true;
}

/* Creates an empty cache for the Stack, in the slot of `old` unless that is NULL. Returns NULL if
 * the namespace has used its share. */
static struct stack_cache *create_cache(struct stack_caches *caches, struct stack_cache *old,
                                        const struct stack_pass *stack)
{
    struct tt_share *share =
        old != NULL ? TT_TAKE(old->share) : tt_share_take(caches->slots, stack->id.ns);
    if (share == NULL) {
        return NULL;
    }
    uint32_t count = stack->graph.resource_count;
    struct stack_cache *cache = tt_xcalloc(1, sizeof *cache + count);
    cache->share = share;
    cache->created = stack->view.item->create_revision;
    cache->generation = stack->generation;
    cache->restored = stack->restored;
    cache->kinds = tt_kinds_generation(stack->pass->kinds);
    cache->is_rollback = stack->is_rollback;
    cache->count = count;
    int r = tt_map_set(caches->by_key, stack->key, cache, NULL);
    TT_ASSERT(r == TT_OK); /* there are no more entries than slots */
    return cache;
}

void stack_load_cache(struct stack_caches *caches, struct stack_pass *stack)
{
    struct stack_cache *cache = tt_map_get(caches->by_key, stack->key);
    if (!is_valid_for(cache, stack) || !refresh(cache, stack)) {
        cache = create_cache(caches, cache, stack);
    }
    if (cache == NULL) {
        return;
    }
    cache->revision = tt_version_revision(stack->pass->version);
    cache->next_turn = 0;
    cache->rechecked_size = 0;
    stack->cache = cache;
    stack->is_cached = cache->is_settled;
    /* A rollback can switch to another identity (stack_authorize.c). */
    stack->authorized_at = stack->failure.len == 0 ? &cache->authorized_at : NULL;
}

bool stack_has_stored_needs(const struct stack_pass *stack,
                            const struct tt_stack_resource *resource)
{
    bool is_stored = true;
    for (uint32_t i = 0; is_stored && i < resource->need_count; i++) {
        is_stored = stack->world.planned[resource->needs[i]] == NULL &&
                    !stack->states[resource->needs[i]].is_stale;
    }
    return is_stored;
}

/* Returns the index of the resource `name`, or -1 for "". */
static ptrdiff_t index_of(const struct stack_pass *stack, struct tt_str name)
{
    const struct tt_stack_resource *resource =
        name.len > 0 ? tt_graph_find(&stack->graph, name) : NULL;
    return resource != NULL ? resource - stack->graph.resources : -1;
}

void stack_cache_state(struct stack_pass *stack, uint32_t at, bool is_cacheable)
{
    struct stack_cache *cache = stack->cache;
    const struct stack_state *state = &stack->states[at];
    if (cache == NULL) {
        return;
    }
    drop_state(cache, at);
    if (!is_cacheable || state->step == STACK_READY || state->is_deferred ||
        state->approval_id != 0 || state->owned_size < LARGE_OBJECT_SIZE ||
        !stack_is_tracked(stack, &stack->graph.resources[at])) {
        return;
    }
    if (cache->states == NULL) {
        cache->states = tt_xcalloc(cache->count, sizeof(struct cached_state *));
    }
    struct cached_state *cached = tt_xmalloc(sizeof *cached + state->message.len);
    *cached = (struct cached_state){.state = {.step = state->step,
                                              .is_stale = state->is_stale,
                                              .is_drifted = state->is_drifted,
                                              .has_repair_slot = state->has_repair_slot,
                                              .is_submitted = state->is_submitted,
                                              .is_rejected = state->is_rejected,
                                              .has_failed_output = state->has_failed_output,
                                              .is_interrupted = state->is_interrupted,
                                              .owned_size = state->owned_size},
                                    .blocker = index_of(stack, state->blocker),
                                    .waits_for = index_of(stack, state->waits_for),
                                    .message_size = state->message.len};
    memcpy(cached->message, state->message.ptr, state->message.len);
    cache->states[at] = cached;
}

/* Reports whether this pass checks the cached resource at `position` again. */
static bool take_turn(struct stack_cache *cache, uint32_t position, size_t size)
{
    if (position < cache->turn || cache->next_turn > 0) {
        return false;
    }
    if (cache->rechecked_size >= RECHECKED_SIZE_MAX) {
        cache->next_turn = position;
        return false;
    }
    cache->rechecked_size += size;
    return true;
}

bool stack_load_state(struct stack_pass *stack, uint32_t position)
{
    struct stack_cache *cache = stack->cache;
    uint32_t at = stack->graph.order[position];
    struct stack_state *state = &stack->states[at];
    const struct cached_state *cached =
        cache != NULL && cache->states != NULL ? cache->states[at] : NULL;
    if (cached == NULL || cached->blocker != index_of(stack, state->blocker) ||
        take_turn(cache, position, cached->state.owned_size)) {
        return false;
    }
    struct stack_state loaded = cached->state;
    loaded.name = state->name;
    loaded.kind = state->kind;
    loaded.ref = state->ref;
    loaded.blocker = state->blocker;
    loaded.waits_for = cached->waits_for >= 0 ? stack->states[cached->waits_for].name : TT_STR("");
    loaded.message = stack_keep_message(stack, tt_str(cached->message, cached->message_size));
    *state = loaded;
    return true;
}

void stack_advance_rechecks(struct stack_pass *stack)
{
    /* A pending pass is repeated, and needs the same webhook calls. */
    if (stack->cache != NULL && !stack->pass->is_pending) {
        stack->cache->turn = stack->cache->next_turn;
    }
}

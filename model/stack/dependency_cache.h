/* What a plan has at hand of the resources that others need: references to them are followed
 * without reading them again, however many there are.
 *
 * An object that stays as it is is held until the last resource that needs it is planned. What has
 * no room is read from the store each time.
 * Ownership: it owns the arenas of what it holds; the rest lies in the one given. Thread: that of
 * the arena. Errors: false when that is full. */
#ifndef MODEL_STACK_DEPENDENCY_CACHE_H
#define MODEL_STACK_DEPENDENCY_CACHE_H

#include "model/stack/graph.h"

struct tt_need;
struct tt_needed {
    const struct tt_graph *graph; /* borrowed */
    yyjson_val **planned;         /* as of tt_stack_world; whoever plans may set others, too */
    struct tt_need *needs;        /* by the index of parts */
    size_t size;                  /* bytes that are held */
};
/* outputs: of the stack; what they refer to is needed to the end. May be NULL. */
bool tt_needed_init(struct tt_needed *needed, const struct tt_graph *graph, yyjson_val *outputs,
                    struct tt_arena *arena) TT_MUST_USE;
void tt_needed_fini(struct tt_needed *needed);
/* An output needs it, or a resource that is not planned yet. */
bool tt_is_needed(const struct tt_needed *needed, const struct tt_part *part);
/* Where its stored object is to be read; NULL: anywhere, it will not be held. */
struct tt_arena *tt_needed_arena(struct tt_needed *needed, const struct tt_part *part);
/* It is planned, in the graph's order. stays: its object as it was read, if it stays so; or NULL.
 */
void tt_needed_done(struct tt_needed *needed, const struct tt_part *part, yyjson_val *stays);

#endif

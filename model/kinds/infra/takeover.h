/* The value of TT_REAUTHORIZE_ANNOTATION that identifies a reviewed spec (ADR 0651).
 *
 * Ownership: the result is in the arena.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_INFRA_TAKEOVER_H
#define MODEL_KINDS_INFRA_TAKEOVER_H

#include "lib/json/json.h"
#include "model/kinds/infra/author.h"

/* Declares that an update restores a StackRevision. The value is "UID/GENERATION", from the
 * revision's metadata.uid and generation. The API does not store it. */
#define TT_RESTORE_ANNOTATION "tutti.dev/restore-revision"

/* The members of a spec that change how an object operates, but not what it may do (ADR 0561). */
#define TT_OPERATIONAL_FIELDS                                                                      \
    "suspend", "attempt", "failurePolicy", "progressDeadlineSeconds", "driftPolicy", "driftLimit", \
        "deletionPolicy"

/* Returns "UID/GENERATION" for a stored object, or NULL if the arena is full. */
static inline const char *tt_takeover_token(struct tt_arena *arena, yyjson_mut_val *stored)
{
    return tt_arena_printf(arena, "%.*s/%lld",
                           TT_STR_ARG(tt_json_mut_get_text(stored, "metadata.uid")),
                           (long long)tt_json_mut_get_i64(stored, "metadata.generation", 0));
}

#endif

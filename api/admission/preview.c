#include "api/admission/preview.h"

enum { ARENA_CHUNK = 16 << 10 };

struct tt_preview *tt_preview_new(size_t size_max)
{
    struct tt_arena *arena = tt_arena_new(ARENA_CHUNK, size_max);
    struct tt_preview *preview = tt_arena_alloc(arena, sizeof *preview);
    if (preview == NULL) {
        tt_arena_free(arena);
        return NULL;
    }
    tt_arena_hold_secret(arena); /* a plan may contain data that only its reader may see */
    *preview = (struct tt_preview){.arena = arena, .timeout_ms = TT_PREVIEW_TIMEOUT_MS};
    return preview;
}

void tt_preview_free(struct tt_preview *preview)
{
    if (preview != NULL) {
        tt_arena_free(preview->arena);
    }
}

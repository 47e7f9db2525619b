#include "api/admission/preview.h"

enum { ARENA_CHUNK = 16 << 10 };

struct tt_forecast *tt_forecast_new(size_t size_max)
{
    struct tt_arena *arena = tt_arena_new(ARENA_CHUNK, size_max);
    struct tt_forecast *forecast = tt_arena_alloc(arena, sizeof *forecast);
    if (forecast == NULL) {
        tt_arena_free(arena);
        return NULL;
    }
    tt_arena_hold_secret(arena); /* a plan may contain data that only its reader may see */
    *forecast = (struct tt_forecast){.arena = arena};
    return forecast;
}

void tt_forecast_free(struct tt_forecast *forecast)
{
    if (forecast != NULL) {
        tt_arena_free(forecast->arena);
    }
}

#include "reconciler/engine/effects/crash.h"

#include "reconciler/engine/quarantine.h"

/* Returns the key of the request's shared owner, or "" if it has none. */
static struct tt_str shared_key(const struct tt_effector *effector, yyjson_val *request)
{
    return effector->shared_owner.controller != NULL
               ? tt_json_get_str(request, effector->shared_owner.key_path)
               : TT_STR("");
}

void effect_crash_contexts_init(struct tt_effect_call *call, const struct tt_effector *effector,
                                const struct tt_effect_row *row, uint64_t revision)
{
    struct tt_crash_guard *guard = call->config->crash_guard;
    if (guard == NULL) {
        return;
    }
    struct tt_crash_site site = {.controller = row->controller.ptr, /* NUL-terminated */
                                 .key = row->key,
                                 .revision = revision};
    call->crash_context = tt_crash_context_new(&guard->handler, &site);
    site.controller = effector->shared_owner.controller;
    site.key = shared_key(effector, row->request);
    if (site.key.len > 0) {
        call->shared_crash_context = tt_crash_context_new(&guard->handler, &site);
    }
}

void effect_crash_contexts_fini(struct tt_effect_call *call)
{
    tt_crash_context_unref(TT_TAKE(call->crash_context));
    tt_crash_context_unref(TT_TAKE(call->shared_crash_context));
}

bool effect_is_shared_owner_quarantined(const struct tt_effects_config *config,
                                        const struct tt_effector *effector, yyjson_val *request)
{
    struct tt_str key = shared_key(effector, request);
    return key.len > 0 &&
           tt_quarantine_blocks_effect(config->store, config->crash_guard,
                                       tt_str_c(effector->shared_owner.controller), key);
}

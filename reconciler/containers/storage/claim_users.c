/* Parses only the pods whose text mentions a claim. An unreadable pod ends the search. */
#include "reconciler/containers/storage/claim_users.h"

#include <stdio.h>

#include "model/kinds/storage/claim_name.h"
#include "reconciler/engine/engine.h"

#define CLAIM_NEEDLE "olumeClaim" /* in persistentVolumeClaim and volumeClaimTemplate */

int claim_users_track(struct tt_map *users, struct tt_arena *arena, struct tt_str key,
                      struct tt_err *err)
{
    if (tt_map_get(users, key) != NULL) {
        return TT_OK;
    }
    uint64_t *oldest = tt_arena_alloc(arena, sizeof *oldest);
    if (oldest == NULL) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    *oldest = UINT64_MAX;
    return tt_map_set(users, key, oldest, err);
}

/* Writes the key of a claim in `users`. Returns an empty string if no claim can have the name. */
static struct tt_str user_key(struct tt_str ns, struct tt_str name,
                              char out[TT_OBJECT_KEY_SIZE_MAX])
{
    int size = snprintf(out, TT_OBJECT_KEY_SIZE_MAX, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    return tt_str(out, size > 0 && size < TT_OBJECT_KEY_SIZE_MAX ? (size_t)size : 0);
}

/* Records the pod as a user of those of its claims that have an entry in `users`. */
static int collect_user(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct tt_str phase = tt_view_str(pod, "status.phase");
    const struct tt_map *users = ctx;
    char key[TT_OBJECT_KEY_SIZE_MAX], own[TT_CLAIM_NAME_SIZE];
    yyjson_val *volume;
    size_t i, n;
    (void)err; /* cannot fail */
    if (tt_view_str(pod, "spec.nodeName").len == 0 || tt_str_eq_c(phase, "Succeeded") ||
        tt_str_eq_c(phase, "Failed")) {
        return TT_OK; /* no pod is scheduled with a claim that is being deleted */
    }
    bool is_shut_down = tt_view_is_deleting(pod) &&
                        tt_json_get_i64(pod->root, "metadata.deletionGracePeriodSeconds", -1) == 0;
    yyjson_arr_foreach(tt_json_get(pod->root, "spec.volumes"), i, n, volume)
    {
        if (is_shut_down && yyjson_obj_get(volume, "ephemeral") != NULL) {
            continue; /* in a foreground deletion, the pod waits for this claim */
        }
        struct tt_str name = tt_claim_name(pod->ref.name, volume, own);
        uint64_t *oldest =
            name.len > 0 ? tt_map_get(users, user_key(pod->ref.ns, name, key)) : NULL;
        if (oldest != NULL && pod->item->create_revision < *oldest) {
            *oldest = pod->item->create_revision;
        }
    }
    return TT_OK;
}

int claim_users_search(struct tt_map *users, struct tt_pass *pass, struct tt_str ns,
                       struct tt_err *err)
{
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = ns};
    const struct tt_pass_search search = {&pods, TT_STR(CLAIM_NEEDLE), collect_user, users};
    return tt_pass_search(pass, &search, err);
}

uint64_t claim_users_oldest(const struct tt_map *users, struct tt_str ns, struct tt_str name)
{
    char key[TT_OBJECT_KEY_SIZE_MAX];
    const uint64_t *oldest = tt_map_get(users, user_key(ns, name, key));
    return oldest != NULL ? *oldest : UINT64_MAX;
}

bool claim_users_has_ended(const struct tt_change *change, const struct tt_object_ref *ref,
                           struct tt_observer *observer)
{
    (void)ref; /* the declaration selects the resource */
    const struct tt_item *pod = change->item != NULL ? change->item : change->prev;
    struct tt_str phase = tt_observe_text(observer, pod, TT_STR("status"), TT_STR("phase"));
    bool is_finished = change->item == NULL || tt_str_eq_c(phase, "Succeeded") ||
                       tt_str_eq_c(phase, "Failed") ||
                       tt_observe_contains(observer, pod, "\"deletionGracePeriodSeconds\":0");
    return is_finished && tt_observe_contains(observer, pod, CLAIM_NEEDLE);
}

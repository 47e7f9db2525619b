/* There is one entry per PersistentVolume, indexed by name and, while it is bound, by claim. A
 * reclaimable volume goes through these states, and returns to KEPT on any failure:
 *   KEPT -> REMOVING -> (directory removed) REPORTING -> (acknowledged) REPORTED
 */
#include "agent/volumes/claims.h"

#include <stdio.h>

#include "agent/volumes/disk_image.h"
#include "base/file.h"
#include "base/log.h"
#include "base/map.h"
#include "model/kinds/storage/volume.h"
#include "model/schema/quantity.h"

enum { VOLUMES_MAX = 200000, ARENA_CHUNK = 8 << 10, ARENA_MAX = 32 << 20, RETRY_MS = 10000 };

enum reclaim_state { KEPT, REMOVING, RECORDING, RECLAIMED };
struct volume {
    char *claim;              /* owned; bound claim's namespace/name, or "" */
    char *namespace;          /* owned; of its current or last claim, or "" */
    char *node;               /* owned; node affinity; "" = any node */
    char *directory;          /* owned; absolute; "" = not mountable here */
    char *type;               /* owned; hostPath type */
    int64_t size;             /* bytes */
    bool is_local;            /* its source is `local`, not `hostPath` */
    bool is_provisioned;      /* the agent creates the directory */
    bool is_new;              /* its creation has not been recorded yet */
    bool is_reclaimable;      /* the directory must be removed */
    bool is_reported;         /* the removal is recorded in its status */
    enum reclaim_state state; /* progress of the removal */
    uint64_t due_ms;          /* monotonic; earliest removal attempt */
    uint64_t report_ms;       /* monotonic; earliest creation report */
};
struct claims {
    struct claims_config config;
    struct files files;      /* queue of removal jobs */
    struct files_lane lane;  /* shared with the jobs of pods */
    struct tt_map *by_name;  /* owned; name -> struct volume */
    struct tt_map *by_claim; /* namespace/name -> borrowed struct volume */
    struct tt_map *blocked;  /* owned; a set of namespaces */
    bool is_stopped;         /* the client is closing */
};
/* The removal of one volume's directory. The volume's entry may be deleted meanwhile. */
struct removal {
    struct files_job job;
    struct claims *claims; /* borrowed */
    char *name;            /* volume name; owned */
    char *directory;       /* owned */
    bool is_image_removed; /* written in the lane */
};

/* ---- volume cache ---- */

static void volume_free(void *value)
{
    struct volume *volume = value;
    tt_free(volume->claim);
    tt_free(volume->namespace);
    tt_free(volume->node);
    tt_free(volume->directory);
    tt_free(volume->type);
    tt_free(volume);
}

struct claims *claims_new(const struct claims_config *config)
{
    struct claims *claims = TT_NEW(struct claims);
    claims->config = *config;
    files_lane_init(&claims->lane);
    files_init(&claims->files, config->loop, &claims->lane);
    claims->by_name = tt_map_new(VOLUMES_MAX, volume_free);
    claims->by_claim = tt_map_new(VOLUMES_MAX, NULL);
    claims->blocked = tt_map_new(VOLUMES_MAX, NULL);
    return claims;
}

void claims_stop(struct claims *claims)
{
    if (claims != NULL) {
        claims->is_stopped = true;
    }
}

void claims_free(struct claims *claims)
{
    if (claims != NULL) {
        TT_ASSERT(files_idle(&claims->files));
        tt_map_free(claims->blocked);
        tt_map_free(claims->by_claim);
        tt_map_free(claims->by_name);
        tt_free(claims);
    }
}

static char *join(struct tt_str head, const char *between, struct tt_str tail)
{
    size_t size = head.len + strlen(between) + tail.len + 1;
    char *text = tt_xmalloc(size);
    (void)snprintf(text, size, "%.*s%s%.*s", TT_STR_ARG(head), between, TT_STR_ARG(tail));
    return text;
}

static char *directory_of(const struct claims *claims, const struct volume *volume,
                          yyjson_val *spec, struct tt_str name)
{
    struct tt_str host = tt_json_get_str(spec, "hostPath.path");
    return volume->is_provisioned
               ? join(tt_str_c(claims->config.root), "/" TT_VOLUME_DIRECTORY, name)
               : tt_str_xdup(host.len > 0 ? host : tt_json_get_str(spec, "local.path"));
}

static struct volume *read_volume(const struct claims *claims, struct tt_str name, yyjson_val *root)
{
    struct volume *volume = TT_NEW(struct volume);
    yyjson_val *spec = yyjson_obj_get(root, "spec");
    bool is_bound =
        tt_str_eq_c(tt_json_get_str(root, "status.phase"), "Bound") && !tt_volume_is_unused(root);
    struct tt_quantity size;
    volume->claim = is_bound ? join(tt_json_get_str(spec, "claimRef.namespace"), "/",
                                    tt_json_get_str(spec, "claimRef.name"))
                             : tt_str_xdup(TT_STR(""));
    volume->namespace = tt_str_xdup(tt_json_get_str(spec, "claimRef.namespace"));
    volume->node = tt_str_xdup(tt_volume_node(spec));
    volume->is_provisioned = tt_volume_is_provisioned(spec, name);
    volume->is_new = volume->is_provisioned &&
                     !tt_str_eq_c(tt_json_get_str(root, "status.reason"), TT_VOLUME_CREATED);
    volume->directory = directory_of(claims, volume, spec, name);
    volume->is_local = yyjson_obj_get(spec, "local") != NULL;
    /* Detects an unmounted disk. */
    volume->type = tt_str_xdup(volume->is_local ? TT_STR("Directory")
                                                : tt_json_get_str(spec, "hostPath.type"));
    volume->is_reclaimable = volume->is_provisioned &&
                             strcmp(volume->node, claims->config.node_name) == 0 &&
                             tt_volume_is_reclaimable(root);
    volume->is_reported = tt_str_eq_c(tt_json_get_str(root, "status.reason"), TT_VOLUME_REMOVED);
    if (!tt_quantity_parse(tt_json_get_str(spec, "capacity.storage"), &size) ||
        !tt_quantity_value(&size, &volume->size)) {
        volume->size = 0; /* valid, but e.g. beyond 64 bits */
    }
    return volume;
}

static bool is_on_this_node(const struct claims *claims, const struct volume *volume)
{
    return volume->node[0] == '\0' || strcmp(volume->node, claims->config.node_name) == 0;
}

void claims_volume_deleted(struct claims *claims, struct tt_str name)
{
    struct volume *volume = tt_map_get(claims->by_name, name);
    if (volume != NULL) {
        if (tt_map_get(claims->by_claim, tt_str_c(volume->claim)) == volume) {
            (void)tt_map_remove(claims->by_claim, tt_str_c(volume->claim)); /* always present */
        }
        (void)tt_map_remove(claims->by_name, name); /* always present */
    }
}

static void reclaim_volume(struct claims *claims, struct tt_str name, struct volume *volume);

void claims_volume_changed(struct claims *claims, struct tt_str name, struct tt_str json)
{
    const struct volume *old = tt_map_get(claims->by_name, name);
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (tt_json_read(arena, json, &doc, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "claims", "failed to parse a persistent volume", TT_F_STR("name", name),
               TT_F_ERR(&err));
        return; /* keep the previous state */
    }
    struct volume *volume = read_volume(claims, name, yyjson_doc_get_root(doc));
    bool is_new = volume->claim[0] != '\0' && is_on_this_node(claims, volume) &&
                  (old == NULL || strcmp(old->claim, volume->claim) != 0);
    volume->state = old != NULL ? old->state : KEPT;
    if (volume->is_reclaimable && (volume->state == KEPT || volume->state == RECLAIMED)) {
        volume->state =
            volume->is_reported ? RECLAIMED : KEPT; /* a restore may have lost the report */
    }
    volume->due_ms = old != NULL ? old->due_ms : 0;
    volume->report_ms = old != NULL ? old->report_ms : 0;
    claims_volume_deleted(claims, name);
    if (tt_map_set(claims->by_name, name, volume, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "claims", "too many volumes", TT_F_STR("name", name), TT_F_ERR(&err));
        volume_free(volume);
        return;
    }
    if (volume->claim[0] != '\0') {
        int r = tt_map_set(claims->by_claim, tt_str_c(volume->claim), volume, &err);
        TT_ASSERT(r == TT_OK); /* same capacity as by_name */
    }
    reclaim_volume(claims, name, volume);
    if (is_new) {
        claims->config.changed(claims->config.ctx);
    }
}

static struct claimed claimed_of(const struct volume *volume)
{
    return (struct claimed){.directory = volume->directory,
                            .type = volume->type,
                            .is_local = volume->is_local,
                            .is_provisioned = volume->is_provisioned,
                            .is_new = volume->is_new,
                            .size = volume->size};
}

static int find(void *ctx, struct tt_str ns, struct tt_str claim, struct claimed *ret_claimed,
                struct tt_err *err)
{
    const struct claims *claims = ctx;
    char *key = join(ns, "/", claim);
    const struct volume *volume = tt_map_get(claims->by_claim, tt_str_c(key));
    tt_free(key);
    if (volume == NULL) {
        return TT_FAIL(err, TT_EBUSY,
                       "persistentvolumeclaim \"%.*s\" has no volume yet (a pod that sets nodeName "
                       "does not trigger provisioning)",
                       TT_STR_ARG(claim));
    }
    if (!is_on_this_node(claims, volume)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the volume of persistentvolumeclaim \"%.*s\" is on node %s",
                       TT_STR_ARG(claim), volume->node);
    }
    if (volume->directory[0] != '/') {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the volume of persistentvolumeclaim \"%.*s\" is neither local nor hostPath",
                       TT_STR_ARG(claim));
    }
    if (volume->is_provisioned && tt_map_get(claims->blocked, ns) != NULL) {
        return TT_FAIL(err, TT_EBUSY,
                       "persistentvolumeclaim \"%.*s\" is unavailable while the volumes of its "
                       "namespace cause disk pressure (delete a claim, or free space on the node)",
                       TT_STR_ARG(claim));
    }
    *ret_claimed = claimed_of(volume);
    ret_claimed->options = claims->config.options;
    return TT_OK;
}

struct claim_source claims_source(struct claims *claims)
{
    return (struct claim_source){.find = find, .ctx = claims};
}

struct files_lane *claims_lane(struct claims *claims)
{
    return claims != NULL ? &claims->lane : NULL;
}

void claims_each_provisioned(const struct claims *claims,
                             void (*each)(void *ctx, const char *ns, const struct claimed *volume),
                             void *ctx)
{
    struct tt_str name;
    void *value;
    for (size_t cursor = 0; tt_map_next(claims->by_name, &cursor, &name, &value);) {
        const struct volume *volume = value;
        if (volume->is_provisioned && is_on_this_node(claims, volume)) {
            const struct claimed claimed = claimed_of(volume);
            each(ctx, volume->namespace, &claimed);
        }
    }
}

void claims_block(struct claims *claims, const char *ns)
{
    if (tt_map_set(claims->blocked, tt_str_c(ns), claims, NULL) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "claims", "too many blocked namespaces", TT_F_C("namespace", ns));
    }
}

void claims_unblock(struct claims *claims)
{
    if (tt_map_count(claims->blocked) > 0) {
        tt_map_free(claims->blocked);
        claims->blocked = tt_map_new(VOLUMES_MAX, NULL);
        claims->config.changed(claims->config.ctx);
    }
}

/* ---- reclaiming ---- */

static void removal_free(struct removal *removal)
{
    tt_free(removal->name);
    tt_free(removal->directory);
    tt_free(removal);
}

static void set_state(struct removal *removal, enum reclaim_state state)
{
    struct claims *claims = removal->claims;
    struct volume *volume = tt_map_get(claims->by_name, tt_str_c(removal->name));
    if (volume != NULL) {
        volume->state = state;
        volume->due_ms = tt_clock_ms(claims->config.clock) + RETRY_MS;
    }
}

static void removal_reported(void *ctx, int status, struct tt_str response,
                             const struct tt_err *err)
{
    struct removal *removal = ctx;
    (void)response; /* unused */
    bool is_recorded = err == NULL && status >= 200 && status < 300;
    if (!is_recorded) {
        TT_LOG(TT_LOG_WARN, "claims", "failed to report the removal of a volume; will retry",
               TT_F_C("name", removal->name), TT_F_I64("status", status));
    }
    set_state(removal, is_recorded ? RECLAIMED : KEPT);
    removal_free(removal);
}

/* Patches the volume's status.reason. `reason` must be a short literal, since it is not escaped. */
static int patch_reason(struct claims *claims, struct tt_str name, const char *reason,
                        void (*done)(void *ctx, int status, struct tt_str response,
                                     const struct tt_err *err),
                        void *ctx)
{
    static const struct tt_api_resource volumes = {"", "v1", "persistentvolumes"};
    char body[64];
    (void)snprintf(body, sizeof body, "{\"status\":{\"reason\":\"%s\"}}", reason);
    const struct request request = {.method = "PATCH",
                                    .resource = &volumes,
                                    .name = name,
                                    .subresource = TT_STR("status"),
                                    .body = tt_str_c(body),
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .done = done,
                                    .ctx = ctx};
    struct tt_err err;
    tt_err_init(&err);
    int r = claims->is_stopped ? TT_FAIL(&err, TT_EUNAVAILABLE, "the agent is stopping")
                               : claims->config.send(claims->config.client, &request, &err);
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "claims", "failed to update a volume's status; will retry",
               TT_F_STR("name", name), TT_F_ERR(&err));
    }
    return r;
}

static void report_removal(struct removal *removal)
{
    set_state(removal, RECORDING);
    if (patch_reason(removal->claims, tt_str_c(removal->name), TT_VOLUME_REMOVED, removal_reported,
                     removal) != TT_OK) {
        set_state(removal, KEPT);
        removal_free(removal);
    }
}

static int remove_directory(struct files_job *job, struct tt_err *err)
{
    const struct removal *removal = job->ctx;
    /* Always wait for the lane, in which the creation of the image may still be queued. */
    return removal->is_image_removed ? tt_dir_remove_tree(removal->directory, err) : TT_EPENDING;
}

static int remove_image(struct files_job *job, struct tt_err *err)
{
    struct removal *removal = job->ctx;
    int r = disk_image_remove(removal->directory, err);
    removal->is_image_removed = r == TT_OK;
    return r;
}

static void removed(struct files_job *job, const struct tt_err *err)
{
    struct removal *removal = job->ctx;
    if (err != NULL) {
        TT_LOG(TT_LOG_WARN, "claims", "failed to remove a volume's directory; will retry",
               TT_F_C("name", removal->name), TT_F_ERR(err));
        set_state(removal, KEPT);
        removal_free(removal);
        return;
    }
    TT_LOG(TT_LOG_INFO, "claims", "removed a volume's directory", TT_F_C("name", removal->name));
    report_removal(removal);
}

static void reclaim_volume(struct claims *claims, struct tt_str name, struct volume *volume)
{
    if (!volume->is_reclaimable || volume->state != KEPT ||
        tt_clock_ms(claims->config.clock) < volume->due_ms) {
        return;
    }
    struct removal *removal = TT_NEW(struct removal);
    removal->claims = claims;
    removal->name = tt_str_xdup(name);
    removal->directory = tt_xstrndup(volume->directory, strlen(volume->directory));
    removal->job.work = remove_directory;
    removal->job.lane_work = remove_image;
    removal->job.done = removed;
    removal->job.ctx = removal;
    (void)snprintf(removal->job.pod, sizeof removal->job.pod, "%.63s", removal->name);
    (void)snprintf(removal->job.namespace, sizeof removal->job.namespace, "%.63s",
                   volume->namespace);
    volume->state = REMOVING;
    files_run(&claims->files, &removal->job);
}

static void creation_reported(void *ctx, int status, struct tt_str response,
                              const struct tt_err *err)
{
    (void)ctx; /* the watch confirms it; otherwise it is resent */
    (void)status;
    (void)response;
    (void)err;
}

static void report_creation(struct claims *claims, struct tt_str name, struct volume *volume)
{
    uint64_t now_ms = tt_clock_ms(claims->config.clock);
    if (volume->is_new && volume->claim[0] != '\0' && is_on_this_node(claims, volume) &&
        now_ms >= volume->report_ms && tt_path_exists(volume->directory)) {
        volume->report_ms = now_ms + RETRY_MS;
        /* Retried later. */
        (void)patch_reason(claims, name, TT_VOLUME_CREATED, creation_reported, claims);
    }
}

void claims_tick(struct claims *claims)
{
    size_t cursor = 0;
    struct tt_str name;
    void *value;
    while (tt_map_next(claims->by_name, &cursor, &name, &value)) {
        report_creation(claims, name, value);
        reclaim_volume(claims, name, value);
    }
}

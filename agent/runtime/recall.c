/* Converts container statuses back to instances. A recalled instance belongs to no sandbox. */
#include "agent/runtime/recall.h"

#include "base/clock.h"

enum { EXIT_KILLED = 137 };

static const char *text_of(yyjson_val *object, const char *key)
{
    const char *text = yyjson_get_str(yyjson_obj_get(object, key));
    return text != NULL ? text : "";
}

static int64_t time_of(yyjson_val *state, const char *key)
{
    uint64_t wall_ms;
    return tt_time_parse(tt_json_get_str(state, key), &wall_ms) ? (int64_t)wall_ms : 0;
}

static yyjson_val *find_status(const struct pod_container *container, yyjson_val *status)
{
    const char *list = container->is_init        ? "initContainerStatuses"
                       : container->is_ephemeral ? "ephemeralContainerStatuses"
                                                 : "containerStatuses";
    yyjson_val *entry;
    size_t index, count;
    yyjson_arr_foreach(yyjson_obj_get(status, list), index, count, entry)
    {
        if (strcmp(text_of(entry, "name"), container->name) == 0) {
            return entry;
        }
    }
    return NULL;
}

/* Fills in `out` from a container's status. Returns false if the container has never started. */
static bool read_instance(yyjson_val *entry, uint64_t now_ms, struct rt_container *out)
{
    yyjson_val *running = tt_json_get(entry, "state.running");
    yyjson_val *ended = tt_json_get(entry, "state.terminated");
    const char *id = strstr(text_of(entry, "containerID"), "://");
    ended = ended != NULL ? ended : tt_json_get(entry, "lastState.terminated");
    if (id == NULL || (running == NULL && ended == NULL)) {
        return false;
    }
    out->id = id + strlen("://");
    out->attempt = (uint32_t)tt_json_get_i64(entry, "restartCount", 0);
    out->image_ref = text_of(entry, "imageID");
    if (running != NULL) {
        out->started_ms = time_of(running, "startedAt");
        out->finished_ms = (int64_t)now_ms;
        out->exit_code = EXIT_KILLED;
        out->reason = "ContainerStatusUnknown";
        out->message = "The container could not be located when the pod was terminated";
    } else {
        out->started_ms = time_of(ended, "startedAt");
        out->finished_ms = time_of(ended, "finishedAt");
        out->exit_code = (int32_t)tt_json_get_i64(ended, "exitCode", 0);
        out->reason = text_of(ended, "reason");
        out->message = text_of(ended, "message");
    }
    return true;
}

struct rt_pod recall_containers(const struct pod *pod, yyjson_val *status, struct rt_pod observed,
                                uint64_t now_ms, struct rt_container **ret_storage)
{
    struct rt_container *all = NULL;
    for (size_t i = 0; i < pod->container_count; i++) {
        const struct pod_container *container = &pod->containers[i];
        struct rt_container instance = {
            .sandbox_id = "", .pod_uid = pod->uid, .name = container->name, .state = RT_EXITED};
        if (rt_pod_container(&observed, tt_str_c(container->name), 0) != NULL ||
            !read_instance(find_status(container, status), now_ms, &instance)) {
            continue;
        }
        if (all == NULL) {
            all = tt_xcalloc(observed.container_count + pod->container_count, sizeof *all);
            for (size_t k = 0; k < observed.container_count; k++) {
                all[k] = observed.containers[k];
            }
            observed.containers = all;
        }
        all[observed.container_count++] = instance;
    }
    *ret_storage = all;
    return observed;
}

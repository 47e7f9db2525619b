/* Requests from pod steps to the network thread: a container's Service variables just before it
 * starts, and waiting for Services to stop routing to a terminating pod. */
#include "agent/pod/sync_internal.h"
#include "agent/pod/sync_node.h"
#include "base/cidr.h"

bool sync_get_services(const struct sync_pod *sp, const struct pod *pod,
                       struct network_request *request,
                       void (*done)(struct network_request *request))
{
    const struct sync_config *config = &sp->sync->config;
    bool has_service_links = !yyjson_is_false(yyjson_obj_get(pod->spec, "enableServiceLinks"));
    if (config->network == NULL) {
        return false;
    }
    *request = (struct network_request){
        .loop = config->loop, .done = done, .namespace = has_service_links ? pod->namespace : ""};
    network_get_env(config->network, request);
    return true;
}

int sync_check_services(const struct sync_pod *sp, const struct network_request *request,
                        struct tt_err *err)
{
    if (sp->sync->closing) {
        return TT_FAIL(err, TT_ECANCELED, "the agent is stopping");
    }
    if (!request->is_complete && !sp->is_cached) {
        return TT_FAIL(err, TT_EBUSY, "services have not been synced yet");
    }
    return TT_OK; /* cached pods start with the last known state */
}

bool sync_wait_drained(const struct sync_pod *sp, const struct pod *pod,
                       struct network_request *request,
                       void (*done)(struct network_request *request))
{
    const struct sync_config *config = &sp->sync->config;
    uint32_t address = 0;
    if (config->network == NULL || pod->host_network ||
        !tt_ipv4_parse(tt_str_c(sync_env_context(sp).pod_ip), &address)) {
        return false;
    }
    *request = (struct network_request){
        .loop = config->loop, .done = done, .namespace = pod->namespace, .address = address};
    network_wait_drained(config->network, request);
    return true;
}

void sync_collect_attachments(const struct sync *sync)
{
    enum { VALID_SIZE_MAX = 4 << 20 };
    TT_AUTO_BUF struct tt_buf valid;
    struct tt_str uid;
    void *value;
    tt_buf_init(&valid, VALID_SIZE_MAX);
    for (size_t i = 0; i < sync->snapshot->sandbox_count; i++) {
        tt_buf_printf(&valid, "%s\n", sync->snapshot->sandboxes[i].id);
    }
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *sp = value;
        if (sync_slot_busy(sync, &sp->sandbox)) {
            tt_buf_printf(&valid, "%s\n", sp->uid);
        }
    }
    if (sync->config.network != NULL && tt_buf_ok(&valid)) {
        network_collect(sync->config.network, tt_buf_view(&valid), sync->list_began_ms);
    }
}

/* Selects the parent cgroup of sandboxes and containers. containerd's systemd cgroup driver accepts
 * only a slice as the parent, so pods and namespaces then have no cgroups. See ADR 0826. */
#include "agent/runtime/cri_driver_internal.h"

#include "base/file.h"
#include "base/log.h"

#define SLICE "tuttipods.slice"

enum { HANDLERS_MAX = 1024 };

void cri_read_cgroup_drivers(struct cri_driver *driver, yyjson_val *config)
{
    struct tt_str default_name = tt_json_get_str(config, "containerd.defaultRuntimeName");
    yyjson_obj_iter runtimes = yyjson_obj_iter_with(tt_json_get(config, "containerd.runtimes"));
    tt_map_free(driver->systemd_handlers);
    driver->systemd_handlers = tt_map_new(HANDLERS_MAX, NULL);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&runtimes)) != NULL;) {
        if (!yyjson_is_true(tt_json_get(yyjson_obj_iter_get_val(key), "options.SystemdCgroup"))) {
            continue;
        }
        TT_IGNORE(tt_map_set(driver->systemd_handlers, tt_json_str_of(key), driver, NULL));
        if (tt_str_eq(tt_json_str_of(key), default_name)) {
            TT_IGNORE(tt_map_set(driver->systemd_handlers, TT_STR(""), driver, NULL));
        }
    }
}

/* Reports whether the sandbox or container of `op` will use the systemd driver. A container
 * inherits the driver of its sandbox, even if containerd's configuration has since changed. */
static bool uses_systemd(const struct cri_op *op)
{
    const struct cri_driver *driver = op->driver;
    if (op->call->verb == RT_PREPARE) {
        const char *handler = op->call->handler != NULL ? op->call->handler : "";
        return driver->systemd_handlers != NULL &&
               tt_map_get(driver->systemd_handlers, tt_str_c(handler)) != NULL;
    }
    TT_AUTO_FREE char *scope =
        tt_xasprintf(POD_CGROUP_MOUNT "%s/" SLICE "/cri-containerd-%s.scope",
                     driver->is_unified ? "" : "/pids", op->call->container->sandbox_id);
    return tt_path_exists(scope);
}

void cri_set_cgroup_parent(struct cri_op *op, const struct pod *pod,
                           Tutti__Cri__PodSandboxConfig *config)
{
    struct cri_driver *driver = op->driver;
    struct tt_err cause;
    tt_err_init(&cause);
    if (uses_systemd(op)) {
        config->linux_->cgroup_parent = cri_text(SLICE);
        driver->has_used_systemd = true;
        return;
    }
    /* CRI-O uses the systemd driver by default, which rejects a path as the parent. */
    int r = tt_str_starts(tt_str_c(driver->version), TT_STR("cri-o"))
                ? TT_FAIL(&cause, TT_EUNAVAILABLE, "the runtime is not containerd")
                : TT_OK;
    if (r == TT_OK) {
        char parent[PIDS_CGROUP_SIZE];
        pids_limit_cgroup(pod->namespace, parent);
        pod_cgroup_path(pod, op->pod_cgroup);
        config->linux_->cgroup_parent = op->pod_cgroup;
        r = pod_cgroup_apply(POD_CGROUP_MOUNT, driver->is_unified, pod, &cause);
        int pids = pids_limit_prepare(driver->is_unified, parent, r == TT_OK ? &cause : NULL);
        if (r == TT_OK) {
            r = pids;
        }
    }
    if (r != TT_OK && !driver->has_cgroup_warning) {
        driver->has_cgroup_warning = true;
        TT_LOG(TT_LOG_WARN, "agent", "cannot apply the limits of a pod or of its namespace",
               TT_F_ERR(&cause));
    }
}

const char *cri_driver_take_cgroup_warning(struct rt_driver *base)
{
    struct cri_driver *driver =
        base != NULL ? TT_CONTAINER_OF(base, struct cri_driver, base) : NULL;
    if (driver == NULL || !driver->has_used_systemd || driver->has_systemd_warning) {
        return NULL;
    }
    const char *text = "Namespaces and pods have no cgroup limits. Set SystemdCgroup = false in "
                       "containerd's configuration, and recreate the pods.";
    driver->has_systemd_warning = true;
    TT_LOG(TT_LOG_WARN, "agent", "containerd uses the systemd cgroup driver", TT_F_C("err", text));
    return text;
}

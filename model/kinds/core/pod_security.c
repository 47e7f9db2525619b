/* Checks the pod, then each container in its three lists. A container inherits unset settings from
 * the pod's securityContext. */
#include "model/kinds/core/pod_security.h"

#include <stdio.h>

enum { WHERE_SIZE = 96, VALUE_SIZE_MAX = 253 };
#define APPARMOR "container.apparmor.security.beta.kubernetes.io/"

struct checker {
    bool is_restricted;      /* false: baseline */
    yyjson_mut_val *context; /* the pod's securityContext; may be NULL */
    char where[WHERE_SIZE];  /* "pod", or the current container */
    struct tt_str hook_host; /* allowed in lifecycle hooks; may be "" */
    struct tt_buf *out;      /* borrowed; receives the violations */
};

static const char *const names[] = {"privileged", "baseline", "restricted"};

enum tt_pod_security tt_pod_security_level(struct tt_str name)
{
    return name.len == 0 || tt_str_eq_c(name, names[TT_POD_PRIVILEGED]) ? TT_POD_PRIVILEGED
           : tt_str_eq_c(name, names[TT_POD_BASELINE])                  ? TT_POD_BASELINE
                                                                        : TT_POD_RESTRICTED;
}

const char *tt_pod_security_name(enum tt_pod_security level)
{
    return names[level];
}

static bool is_one_of(struct tt_str text, const char *const *list)
{
    bool found = false;
    for (size_t i = 0; list[i] != NULL && !found; i++) {
        found = tt_str_eq_c(text, list[i]);
    }
    return found;
}

bool tt_sysctl_is_safe(struct tt_str name)
{
    static const char *const safe[] = {"kernel.shm_rmid_forced",
                                       "net.ipv4.ip_local_port_range",
                                       "net.ipv4.tcp_syncookies",
                                       "net.ipv4.ping_group_range",
                                       "net.ipv4.ip_unprivileged_port_start",
                                       "net.ipv4.ip_local_reserved_ports",
                                       "net.ipv4.tcp_keepalive_time",
                                       "net.ipv4.tcp_fin_timeout",
                                       "net.ipv4.tcp_keepalive_intvl",
                                       "net.ipv4.tcp_keepalive_probes",
                                       "net.ipv4.tcp_rmem",
                                       "net.ipv4.tcp_wmem",
                                       NULL};
    return is_one_of(name, safe);
}

/* Appends a violation in the form `what (pod must ...value)`. A long value is elided: the pod's
 * author controls it, and overflowing the buffer could hide the violations and admit the pod. */
static void add_violation(const struct checker *checker, const char *what, const char *must,
                          struct tt_str value)
{
    value = value.len > VALUE_SIZE_MAX ? TT_STR("...") : value;
    tt_buf_printf(checker->out, "%s%s (%s %s%.*s)", checker->out->len > 0 ? ", " : "", what,
                  checker->where, must, TT_STR_ARG(value));
}

static void forbid(const struct checker *checker, bool is_set, const char *what, const char *must)
{
    if (is_set) {
        add_violation(checker, what, must, TT_STR(""));
    }
}

static bool is_true(yyjson_mut_val *object, const char *dotted)
{
    return yyjson_mut_is_true(tt_json_mut_get(object, dotted));
}

/* ---- checks for both pods and containers ---- */

/* Reports whether the name of a Localhost AppArmor profile disables confinement. containerd removes
 * a "localhost/" prefix from the name, and the kernel ignores surrounding white space. */
static bool is_unconfined(struct tt_str profile)
{
    while (tt_str_starts(profile, TT_STR("localhost/"))) {
        profile = tt_str_skip(profile, sizeof "localhost/" - 1);
    }
    return tt_str_eq_c(tt_str_trim(profile), "unconfined");
}

static void check_context(const struct checker *checker, yyjson_mut_val *context)
{
    static const char *const types[] = {
        "", "container_t", "container_init_t", "container_kvm_t", "container_engine_t", NULL};
    struct tt_str type = tt_json_mut_get_str(context, "seLinuxOptions.type");
    forbid(checker, is_true(context, "windowsOptions.hostProcess"), "hostProcess",
           "must not set securityContext.windowsOptions.hostProcess=true");
    if (!is_one_of(type, types)) {
        add_violation(checker, "seLinuxOptions",
                      "must not set securityContext.seLinuxOptions.type to ", type);
    }
    forbid(checker,
           tt_json_mut_get_str(context, "seLinuxOptions.user").len > 0 ||
               tt_json_mut_get_str(context, "seLinuxOptions.role").len > 0,
           "seLinuxOptions", "must not set user or role of securityContext.seLinuxOptions");
    forbid(checker, tt_str_eq_c(tt_json_mut_get_str(context, "seccompProfile.type"), "Unconfined"),
           "seccompProfile", "must not set securityContext.seccompProfile.type to \"Unconfined\"");
    forbid(checker, tt_str_eq_c(tt_json_mut_get_str(context, "appArmorProfile.type"), "Unconfined"),
           "forbidden AppArmor profile",
           "must not set securityContext.appArmorProfile.type to \"Unconfined\"");
    forbid(checker, is_unconfined(tt_json_mut_get_str(context, "appArmorProfile.localhostProfile")),
           "forbidden AppArmor profile",
           "must not set securityContext.appArmorProfile.localhostProfile to \"unconfined\"");
    forbid(checker, checker->is_restricted && tt_json_mut_get_i64(context, "runAsUser", -1) == 0,
           "runAsUser=0", "must not set runAsUser=0");
}

/* ---- containers ---- */

static void check_capabilities(const struct checker *checker, yyjson_mut_val *context)
{
    static const char *const baseline_caps[] = {
        "AUDIT_WRITE", "CHOWN",   "DAC_OVERRIDE", "FOWNER", "FSETID",           "KILL",
        "MKNOD",       "SETFCAP", "SETGID",       "SETUID", "NET_BIND_SERVICE", "SETPCAP",
        "SYS_CHROOT",  NULL};
    static const char *const restricted_caps[] = {"NET_BIND_SERVICE", NULL};
    size_t i, count;
    yyjson_mut_val *name;
    bool drops_all = false;
    yyjson_mut_arr_foreach(tt_json_mut_get(context, "capabilities.add"), i, count, name)
    {
        struct tt_str text = tt_json_mut_str_of(name);
        if (!is_one_of(text, checker->is_restricted ? restricted_caps : baseline_caps)) {
            add_violation(checker,
                          checker->is_restricted ? "unrestricted capabilities"
                                                 : "non-default capabilities",
                          "must not include in securityContext.capabilities.add ", text);
        }
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(context, "capabilities.drop"), i, count, name)
    {
        drops_all = drops_all || tt_str_eq_c(tt_json_mut_str_of(name), "ALL");
    }
    forbid(checker, checker->is_restricted && !drops_all, "unrestricted capabilities",
           "must set securityContext.capabilities.drop=[\"ALL\"]");
}

/* Checks the settings that `restricted` requires on the container or the pod. */
static void check_required(const struct checker *checker, yyjson_mut_val *context)
{
    yyjson_mut_val *escalates = yyjson_mut_obj_get(context, "allowPrivilegeEscalation");
    yyjson_mut_val *own = yyjson_mut_obj_get(context, "runAsNonRoot");
    bool is_set = own != NULL && !yyjson_mut_is_null(own);
    forbid(checker, !yyjson_mut_is_false(escalates), "allowPrivilegeEscalation != false",
           "must set securityContext.allowPrivilegeEscalation=false");
    forbid(checker, !is_true(is_set ? context : checker->context, "runAsNonRoot"),
           "runAsNonRoot != true", "must set securityContext.runAsNonRoot=true");
    forbid(checker,
           tt_json_mut_get_str(context, "seccompProfile.type").len == 0 &&
               tt_json_mut_get_str(checker->context, "seccompProfile.type").len == 0,
           "seccompProfile",
           "must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"");
}

/* Forbids probes and hooks for other hosts. The agent sends them from the node, so they would reach
 * its loopback interface and bypass NetworkPolicies. */
static void check_handlers(const struct checker *checker, yyjson_mut_val *container)
{
    static const char *const paths[] = {"livenessProbe", "readinessProbe", "startupProbe",
                                        "lifecycle.postStart", "lifecycle.preStop"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        yyjson_mut_val *handler = tt_json_mut_get(container, paths[i]);
        struct tt_str host = tt_json_mut_get_str(handler, "httpGet.host");
        bool is_allowed = tt_str_starts(tt_str_c(paths[i]), TT_STR("lifecycle.")) &&
                          !checker->is_restricted && tt_str_eq(host, checker->hook_host);
        if ((host.len > 0 && !is_allowed) ||
            tt_json_mut_get_str(handler, "tcpSocket.host").len > 0) {
            add_violation(checker, "probe or lifecycle host", "must not set a host in ",
                          tt_str_c(paths[i]));
        }
    }
}

static void check_container(const struct checker *checker, yyjson_mut_val *container)
{
    static const char *const mounts[] = {"", "Default", NULL};
    yyjson_mut_val *context = yyjson_mut_obj_get(container, "securityContext"), *port;
    size_t i, count;
    forbid(checker, is_true(context, "privileged"), "privileged",
           "must not set securityContext.privileged=true");
    forbid(checker, !is_one_of(tt_json_mut_get_str(context, "procMount"), mounts), "procMount",
           "must not set securityContext.procMount=\"Unmasked\"");
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(container, "ports"), i, count, port)
    {
        forbid(checker, tt_json_mut_get_i64(port, "hostPort", 0) != 0, "hostPort",
               "must not use a hostPort");
    }
    check_context(checker, context);
    check_capabilities(checker, context);
    check_handlers(checker, container);
    if (checker->is_restricted) {
        check_required(checker, context);
    }
}

/* ---- pods ---- */

static void check_volumes(const struct checker *checker, yyjson_mut_val *volumes)
{
    static const char *const allowed[] = {
        "name",     "configMap", "csi",    "downwardAPI",
        "emptyDir", "ephemeral", "secret", "persistentVolumeClaim",
        "image",    "projected", NULL};
    size_t i, count, j, members;
    yyjson_mut_val *volume, *key, *value;
    yyjson_mut_arr_foreach(volumes, i, count, volume)
    {
        yyjson_mut_obj_foreach(volume, j, members, key, value)
        {
            struct tt_str type = tt_json_mut_str_of(key);
            bool is_set = !yyjson_mut_is_null(value);
            if (is_set && checker->is_restricted && !is_one_of(type, allowed)) {
                add_violation(checker, "restricted volume types",
                              "must not use volumes of the type ", type);
            } else if (is_set && tt_str_eq_c(type, "hostPath")) {
                add_violation(checker, "hostPath volumes", "must not use the volume ",
                              tt_json_mut_get_str(volume, "name"));
            }
        }
    }
}

static void check_pod(const struct checker *checker, yyjson_mut_val *metadata, yyjson_mut_val *spec)
{
    static const char *const shared[] = {"hostNetwork", "hostPID", "hostIPC"};
    yyjson_mut_val *annotations = yyjson_mut_obj_get(metadata, "annotations"), *key, *value;
    size_t i, count;
    for (i = 0; i < sizeof shared / sizeof shared[0]; i++) {
        if (is_true(spec, shared[i])) {
            add_violation(checker, "host namespaces", "must not set ", tt_str_c(shared[i]));
        }
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(checker->context, "sysctls"), i, count, value)
    {
        struct tt_str name = tt_json_mut_get_str(value, "name");
        if (!tt_sysctl_is_safe(name)) {
            add_violation(checker, "forbidden sysctls", "must not set ", name);
        }
    }
    yyjson_mut_obj_foreach(annotations, i, count, key, value)
    {
        struct tt_str profile = tt_json_mut_str_of(value);
        if (tt_str_starts(tt_json_mut_str_of(key), TT_STR(APPARMOR)) &&
            !tt_str_eq_c(profile, "runtime/default") &&
            (!tt_str_starts(profile, TT_STR("localhost/")) || is_unconfined(profile))) {
            add_violation(checker, "forbidden AppArmor profile", "must not name ", profile);
        }
    }
    check_volumes(checker, yyjson_mut_obj_get(spec, "volumes"));
    check_context(checker, checker->context);
}

void tt_pod_security_check(enum tt_pod_security level, yyjson_mut_val *metadata,
                           yyjson_mut_val *spec, struct tt_str hook_host, struct tt_buf *out)
{
    static const char *const lists[] = {"initContainers", "containers", "ephemeralContainers"};
    struct checker checker = {.is_restricted = level == TT_POD_RESTRICTED,
                              .context = yyjson_mut_obj_get(spec, "securityContext"),
                              .where = "pod",
                              .hook_host = hook_host,
                              .out = out};
    if (level == TT_POD_PRIVILEGED) {
        return;
    }
    check_pod(&checker, metadata, spec);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        size_t j, count;
        yyjson_mut_val *container;
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, lists[i]), j, count, container)
        {
            struct tt_str name = tt_str_head(tt_json_mut_get_str(container, "name"), 63);
            /* Cannot truncate. */
            (void)snprintf(checker.where, sizeof checker.where, "container \"%.*s\"",
                           TT_STR_ARG(name));
            check_container(&checker, container);
        }
    }
}

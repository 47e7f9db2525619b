/* Checks the pod, then each container in its three lists. A container inherits unset settings from
 * the pod's securityContext. */
#include "model/kinds/core/pod_security.h"

#include <stdio.h>

enum { WHERE_SIZE = 96, VALUE_SIZE_MAX = 253 };
#define APPARMOR "container.apparmor.security.beta.kubernetes.io/"

struct judge {
    bool is_restricted;      /* false: baseline */
    yyjson_mut_val *context; /* the pod's securityContext; may be NULL */
    char where[WHERE_SIZE];  /* "pod", or the current container */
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
static void say(const struct judge *judge, const char *what, const char *must, struct tt_str value)
{
    value = value.len > VALUE_SIZE_MAX ? TT_STR("...") : value;
    tt_buf_printf(judge->out, "%s%s (%s %s%.*s)", judge->out->len > 0 ? ", " : "", what,
                  judge->where, must, TT_STR_ARG(value));
}

static void forbid(const struct judge *judge, bool is_set, const char *what, const char *must)
{
    if (is_set) {
        say(judge, what, must, TT_STR(""));
    }
}

static bool is_true(yyjson_mut_val *object, const char *dotted)
{
    return yyjson_mut_is_true(tt_json_mut_get(object, dotted));
}

/* ---- checks for both pods and containers ---- */

static void check_context(const struct judge *judge, yyjson_mut_val *context)
{
    static const char *const types[] = {
        "", "container_t", "container_init_t", "container_kvm_t", "container_engine_t", NULL};
    struct tt_str type = tt_json_mut_get_str(context, "seLinuxOptions.type");
    forbid(judge, is_true(context, "windowsOptions.hostProcess"), "hostProcess",
           "must not set securityContext.windowsOptions.hostProcess=true");
    if (!is_one_of(type, types)) {
        say(judge, "seLinuxOptions", "must not set securityContext.seLinuxOptions.type to ", type);
    }
    forbid(judge,
           tt_json_mut_get_str(context, "seLinuxOptions.user").len > 0 ||
               tt_json_mut_get_str(context, "seLinuxOptions.role").len > 0,
           "seLinuxOptions", "must not set user or role of securityContext.seLinuxOptions");
    forbid(judge, tt_str_eq_c(tt_json_mut_get_str(context, "seccompProfile.type"), "Unconfined"),
           "seccompProfile", "must not set securityContext.seccompProfile.type to \"Unconfined\"");
    forbid(judge, tt_str_eq_c(tt_json_mut_get_str(context, "appArmorProfile.type"), "Unconfined"),
           "forbidden AppArmor profile",
           "must not set securityContext.appArmorProfile.type to \"Unconfined\"");
    forbid(judge, judge->is_restricted && tt_json_mut_get_i64(context, "runAsUser", -1) == 0,
           "runAsUser=0", "must not set runAsUser=0");
}

/* ---- containers ---- */

static void check_capabilities(const struct judge *judge, yyjson_mut_val *context)
{
    static const char *const usual[] = {
        "AUDIT_WRITE", "CHOWN",   "DAC_OVERRIDE", "FOWNER", "FSETID",           "KILL",
        "MKNOD",       "SETFCAP", "SETGID",       "SETUID", "NET_BIND_SERVICE", "SETPCAP",
        "SYS_CHROOT",  NULL};
    static const char *const least[] = {"NET_BIND_SERVICE", NULL};
    size_t i, count;
    yyjson_mut_val *name;
    bool drops_all = false;
    yyjson_mut_arr_foreach(tt_json_mut_get(context, "capabilities.add"), i, count, name)
    {
        struct tt_str text = tt_json_mut_str_of(name);
        if (!is_one_of(text, judge->is_restricted ? least : usual)) {
            say(judge,
                judge->is_restricted ? "unrestricted capabilities" : "non-default capabilities",
                "must not include in securityContext.capabilities.add ", text);
        }
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(context, "capabilities.drop"), i, count, name)
    {
        drops_all = drops_all || tt_str_eq_c(tt_json_mut_str_of(name), "ALL");
    }
    forbid(judge, judge->is_restricted && !drops_all, "unrestricted capabilities",
           "must set securityContext.capabilities.drop=[\"ALL\"]");
}

/* Checks the settings that `restricted` requires on the container or the pod. */
static void check_promises(const struct judge *judge, yyjson_mut_val *context)
{
    yyjson_mut_val *escalates = yyjson_mut_obj_get(context, "allowPrivilegeEscalation");
    yyjson_mut_val *own = yyjson_mut_obj_get(context, "runAsNonRoot");
    bool is_told = own != NULL && !yyjson_mut_is_null(own);
    forbid(judge, !yyjson_mut_is_false(escalates), "allowPrivilegeEscalation != false",
           "must set securityContext.allowPrivilegeEscalation=false");
    forbid(judge, !is_true(is_told ? context : judge->context, "runAsNonRoot"),
           "runAsNonRoot != true", "must set securityContext.runAsNonRoot=true");
    forbid(judge,
           tt_json_mut_get_str(context, "seccompProfile.type").len == 0 &&
               tt_json_mut_get_str(judge->context, "seccompProfile.type").len == 0,
           "seccompProfile",
           "must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"");
}

static void check_container(const struct judge *judge, yyjson_mut_val *container)
{
    static const char *const mounts[] = {"", "Default", NULL};
    yyjson_mut_val *context = yyjson_mut_obj_get(container, "securityContext"), *port;
    size_t i, count;
    forbid(judge, is_true(context, "privileged"), "privileged",
           "must not set securityContext.privileged=true");
    forbid(judge, !is_one_of(tt_json_mut_get_str(context, "procMount"), mounts), "procMount",
           "must not set securityContext.procMount=\"Unmasked\"");
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(container, "ports"), i, count, port)
    {
        forbid(judge, tt_json_mut_get_i64(port, "hostPort", 0) != 0, "hostPort",
               "must not use a hostPort");
    }
    check_context(judge, context);
    check_capabilities(judge, context);
    if (judge->is_restricted) {
        check_promises(judge, context);
    }
}

/* ---- pods ---- */

static void check_volumes(const struct judge *judge, yyjson_mut_val *volumes)
{
    static const char *const harmless[] = {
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
            bool is_there = !yyjson_mut_is_null(value);
            if (is_there && judge->is_restricted && !is_one_of(type, harmless)) {
                say(judge, "restricted volume types", "must not use volumes of the type ", type);
            } else if (is_there && tt_str_eq_c(type, "hostPath")) {
                say(judge, "hostPath volumes", "must not use the volume ",
                    tt_json_mut_get_str(volume, "name"));
            }
        }
    }
}

static void check_pod(const struct judge *judge, yyjson_mut_val *metadata, yyjson_mut_val *spec)
{
    static const char *const shared[] = {"hostNetwork", "hostPID", "hostIPC"};
    yyjson_mut_val *annotations = yyjson_mut_obj_get(metadata, "annotations"), *key, *value;
    size_t i, count;
    for (i = 0; i < sizeof shared / sizeof shared[0]; i++) {
        if (is_true(spec, shared[i])) {
            say(judge, "host namespaces", "must not set ", tt_str_c(shared[i]));
        }
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(judge->context, "sysctls"), i, count, value)
    {
        struct tt_str name = tt_json_mut_get_str(value, "name");
        if (!tt_sysctl_is_safe(name)) {
            say(judge, "forbidden sysctls", "must not set ", name);
        }
    }
    yyjson_mut_obj_foreach(annotations, i, count, key, value)
    {
        struct tt_str profile = tt_json_mut_str_of(value);
        if (tt_str_starts(tt_json_mut_str_of(key), TT_STR(APPARMOR)) &&
            !tt_str_eq_c(profile, "runtime/default") &&
            !tt_str_starts(profile, TT_STR("localhost/"))) {
            say(judge, "forbidden AppArmor profile", "must not name ", profile);
        }
    }
    check_volumes(judge, yyjson_mut_obj_get(spec, "volumes"));
    check_context(judge, judge->context);
}

void tt_pod_security_check(enum tt_pod_security level, yyjson_mut_val *metadata,
                           yyjson_mut_val *spec, struct tt_buf *out)
{
    static const char *const lists[] = {"initContainers", "containers", "ephemeralContainers"};
    struct judge judge = {.is_restricted = level == TT_POD_RESTRICTED,
                          .context = yyjson_mut_obj_get(spec, "securityContext"),
                          .where = "pod",
                          .out = out};
    if (level == TT_POD_PRIVILEGED) {
        return;
    }
    check_pod(&judge, metadata, spec);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        size_t j, count;
        yyjson_mut_val *container;
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, lists[i]), j, count, container)
        {
            struct tt_str name = tt_str_head(tt_json_mut_get_str(container, "name"), 63);
            (void)snprintf(judge.where, sizeof judge.where, "container \"%.*s\"",
                           TT_STR_ARG(name)); /* cannot truncate */
            check_container(&judge, container);
        }
    }
}

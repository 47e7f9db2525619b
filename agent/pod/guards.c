/* There are three classes of sysctls. Safe ones affect only the pod. Unsafe ones are namespaced but
 * can starve the node, so the operator must allow them by name. All others are node-wide and are
 * always rejected. */
#include "agent/pod/guards.h"

#include <stdio.h>

#include "base/file.h"
#include "model/kinds/core/pod_security.h"

enum { PATH_SIZE = 1024 };
#define APPARMOR_SWITCH "/sys/module/apparmor/parameters/enabled"
#define SELINUX_SWITCH  "/sys/fs/selinux/enforce"

/* ---- sysctls ---- */

static bool begins_with_any(struct tt_str name, const char *const *list, size_t count)
{
    bool any = false;
    for (size_t i = 0; i < count && !any; i++) {
        any = tt_str_starts(name, tt_str_c(list[i]));
    }
    return any;
}

/* Reports whether `name` matches `patterns`, a comma-separated list of names and "prefix*"
 * entries. */
static bool is_allowed(const char *patterns, struct tt_str name)
{
    struct tt_str rest = tt_str_c(patterns);
    struct tt_str pattern;
    while (rest.len > 0 && tt_str_cut(&rest, ',', &pattern)) {
        bool is_prefix = tt_str_ends(pattern, TT_STR("*"));
        if (is_prefix ? tt_str_starts(name, tt_str_head(pattern, pattern.len - 1))
                      : tt_str_eq(name, pattern)) {
            return true;
        }
    }
    return false;
}

static int check_sysctl(const struct guards *guards, const struct pod *pod, struct tt_str name,
                        struct tt_err *err)
{
    static const char *const ipc_prefixes[] = {"kernel.sem", "kernel.shm", "kernel.msg",
                                               "fs.mqueue."};
    static const char *const net_prefixes[] = {"net."};
    bool is_ipc = begins_with_any(name, ipc_prefixes, sizeof ipc_prefixes / sizeof ipc_prefixes[0]);
    bool is_net = begins_with_any(name, net_prefixes, 1);
    const char *why = NULL;
    if (tt_str_find(name, '/') >= 0) {
        why = "use dots instead of slashes";
    } else if (!is_ipc && !is_net) {
        why = "it is not namespaced; set it on the node";
    } else if (is_net && pod->host_network) {
        why = "it would affect the node's network because of hostNetwork";
    } else if (is_ipc && yyjson_is_true(yyjson_obj_get(pod->spec, "hostIPC"))) {
        why = "it would affect the node because of hostIPC";
    } else if (!tt_sysctl_is_safe(name) && !is_allowed(guards->unsafe_sysctls, name)) {
        why = "it is unsafe and not listed in the agent's --allowed-unsafe-sysctls";
    }
    return why == NULL ? TT_OK
                       : TT_FAIL(err, TT_EBADREQUEST, "sysctl \"%.*s\" is forbidden: %s",
                                 TT_STR_ARG(name), why);
}

int guards_pod(const struct guards *guards, const struct pod *pod, struct tt_err *err)
{
    yyjson_val *context = yyjson_obj_get(pod->spec, "securityContext");
    size_t index;
    size_t count;
    yyjson_val *sysctl;
    if (yyjson_is_false(yyjson_obj_get(pod->spec, "hostUsers"))) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "hostUsers: false is not supported: this node has no user namespaces for pods");
    }
    if (tt_str_eq_c(tt_json_get_str(pod->spec, "os.name"), "windows")) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "os: the pod requires Windows, but this node runs Linux");
    }
    if (tt_str_eq_c(tt_json_get_str(context, "supplementalGroupsPolicy"), "Strict")) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "supplementalGroupsPolicy: Strict is not supported: the image's groups "
                       "cannot be excluded");
    }
    yyjson_arr_foreach(yyjson_obj_get(context, "sysctls"), index, count, sysctl)
    {
        int r = check_sysctl(guards, pod, tt_json_get_str(sysctl, "name"), err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

/* ---- users ---- */

static int check_user(const struct pod *pod, const struct pod_container *container,
                      const struct rt_image *image, struct tt_err *err)
{
    int64_t uid;
    if (!yyjson_is_true(pod_security(pod, container, "runAsNonRoot"))) {
        return TT_OK;
    }
    if (tt_json_to_i64(pod_security(pod, container, "runAsUser"), &uid)) {
        return uid != 0
                   ? TT_OK
                   : TT_FAIL(err, TT_EBADREQUEST,
                             "container's runAsUser breaks non-root policy (pod: \"%s_%s(%s)\", "
                             "container: %s)",
                             pod->name, pod->namespace, pod->uid, container->name);
    }
    if (image->user[0] != '\0') {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "container has runAsNonRoot and image has non-numeric user (%s), cannot "
                       "verify user is non-root: set runAsUser",
                       image->user);
    }
    /* Runtimes truncate a larger ID, or look it up as a name, and either can yield root. */
    if (image->uid < 0 || image->uid > INT32_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "container has runAsNonRoot and image has an invalid user ID (%lld): set "
                       "runAsUser",
                       (long long)image->uid);
    }
    return image->uid != 0 ? TT_OK
                           : TT_FAIL(err, TT_EBADREQUEST,
                                     "container has runAsNonRoot and image will run as root: set "
                                     "runAsUser, or USER in the image");
}

/* ---- profiles ---- */

/* Reports whether `path` is relative and has no empty, "." or ".." components. */
static bool is_local_path(struct tt_str path)
{
    struct tt_str rest = path;
    struct tt_str part;
    if (path.len == 0) {
        return false;
    }
    while (rest.ptr != NULL && tt_str_cut(&rest, '/', &part)) {
        if (part.len == 0 || tt_str_eq_c(part, ".") || tt_str_eq_c(part, "..")) {
            return false;
        }
    }
    return true;
}

static int find_seccomp(const struct guards *guards, const struct pod_container *container,
                        struct rt_container_config *config, struct tt_arena *arena,
                        struct tt_err *err)
{
    yyjson_val *profile = pod_security(config->pod, container, "seccompProfile");
    struct tt_str name = tt_json_get_str(profile, "localhostProfile");
    char path[PATH_SIZE];
    if (!tt_str_eq_c(tt_json_get_str(profile, "type"), "Localhost")) {
        return TT_OK;
    }
    int size = snprintf(path, sizeof path, "%s/seccomp/%.*s", guards->root, TT_STR_ARG(name));
    if (!is_local_path(name) || size >= (int)sizeof path) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "seccompProfile: \"%.*s\" is not a path under %s/seccomp",
                       TT_STR_ARG(tt_utf8_head(name, 64)), guards->root);
    }
    if (!tt_path_exists(path)) {
        return TT_FAIL(err, TT_EBADREQUEST, "seccompProfile: %s does not exist on this node", path);
    }
    config->seccomp_profile = tt_arena_strndup(arena, path, (size_t)size);
    return config->seccomp_profile != NULL ? TT_OK
                                           : TT_FAIL(err, TT_ETOOLARGE, "the pod is too large");
}

/* Reports whether the kernel module parameter at `path` exists and is enabled. */
static bool is_module_enabled(const char *path)
{
    struct tt_buf text;
    if (tt_file_read(path, 16, &text, NULL) != TT_OK) {
        return false;
    }
    bool on = text.len > 0 && text.ptr[0] != 'N';
    tt_buf_fini(&text);
    return on;
}

/* Rejects a container that requests AppArmor or SELinux confinement if the node lacks the
 * module. */
static int check_modules(const struct pod *pod, const struct pod_container *container,
                         struct tt_err *err)
{
    struct tt_str apparmor = pod_apparmor(pod, container).type;
    yyjson_val *label = pod_security(pod, container, "seLinuxOptions");
    struct tt_str type = tt_json_get_str(label, "type");
    /* A level alone only separates containers on nodes that already enforce SELinux, so it is
     * accepted everywhere; the author has received a warning. */
    bool is_level = yyjson_obj_size(label) == 1 && yyjson_obj_get(label, "level") != NULL;
    bool needs_selinux = yyjson_obj_size(label) > 0 && !is_level;
    if (yyjson_is_true(pod_security(pod, container, "privileged"))) {
        return TT_OK; /* privileged containers are unconfined */
    }
    if (apparmor.len > 0 && !tt_str_eq_c(apparmor, "Unconfined") &&
        !is_module_enabled(APPARMOR_SWITCH)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "appArmorProfile: AppArmor is not enabled on this node");
    }
    /* spc_t is SELinux's unconfined container type. */
    if (needs_selinux && !tt_str_eq_c(type, "spc_t") && !tt_path_exists(SELINUX_SWITCH)) {
        return TT_FAIL(err, TT_EBADREQUEST, "seLinuxOptions: SELinux is not enabled on this node");
    }
    return TT_OK;
}

int guards_container(const struct guards *guards, const struct rt_image *image,
                     struct rt_container_config *config, struct tt_arena *arena, struct tt_err *err)
{
    const struct pod_container *container = &config->pod->containers[config->index];
    config->has_seccomp_default = guards->has_seccomp_default;
    int r = check_user(config->pod, container, image, err);
    if (r == TT_OK) {
        r = check_modules(config->pod, container, err);
    }
    return r == TT_OK ? find_seccomp(guards, container, config, arena, err) : r;
}

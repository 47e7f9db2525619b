/* The mapping follows the kubelet's, so that a manifest behaves the same: CPU shares and quotas
 * come from requests and limits, paths are masked unless the container is privileged, and host
 * namespaces are used only if the pod specifies them. */
#include "agent/runtime/cri_config.h"

#include <glob.h>
#include <stdio.h>

#include "agent/memory/oom_score.h"
#include "agent/pod/dns_config.h"

enum {
    CPU_PERIOD_US = 100000,
    CPU_SHARES_MIN = 2,
    CPU_QUOTA_US_MIN = 1000,
    NS_POD = 0,
    NS_CONTAINER = 1,
    NS_NODE = 2,
    NS_TARGET = 3,
    PROFILE_DEFAULT = 0,
    PROFILE_UNCONFINED = 1,
    PROFILE_LOCALHOST = 2,
};

#define NEW(arena, type, init)                                                                     \
    __extension__({                                                                                \
        __typeof__(type) *new_ = must_alloc((arena), sizeof(type));                                \
        init(new_);                                                                                \
        new_;                                                                                      \
    })

static void *must_alloc(struct tt_arena *arena, size_t size)
{
    void *p = tt_arena_alloc(arena, size > 0 ? size : 1);
    TT_ASSERT(p != NULL);
    return p;
}

char *cri_text(const char *text)
{
    return (char *)(uintptr_t)text;
}

static char *copy_string(struct tt_arena *arena, struct tt_str text)
{
    char *copy = tt_arena_strndup(arena, text.ptr ? text.ptr : "", text.len);
    TT_ASSERT(copy != NULL);
    return copy;
}

void cri_log_path(const char *container, uint32_t attempt, char out[CRI_LOG_PATH_SIZE])
{
    (void)snprintf(out, CRI_LOG_PATH_SIZE, "%s/%u.log", container, attempt);
}

static Tutti__Cri__StringPair *pair(struct tt_arena *arena, const char *key, const char *value)
{
    Tutti__Cri__StringPair *entry =
        NEW(arena, Tutti__Cri__StringPair, tutti__cri__string_pair__init);
    entry->key = cri_text(key);
    entry->value = cri_text(value);
    return entry;
}

static Tutti__Cri__StringPair *number_pair(struct tt_arena *arena, const char *key, uint64_t value)
{
    char text[24];
    int size = snprintf(text, sizeof text, "%llu", (unsigned long long)value);
    return pair(arena, key, copy_string(arena, tt_str(text, (size_t)size)));
}

/* Returns the four pod labels, with space for a fifth that containers add. */
static Tutti__Cri__StringPair **labels(struct tt_arena *arena, const struct pod *pod)
{
    Tutti__Cri__StringPair **list = must_alloc(arena, 5 * sizeof(Tutti__Cri__StringPair *));
    list[0] = pair(arena, CRI_LABEL_UID, pod->uid);
    list[1] = pair(arena, CRI_LABEL_NAMESPACE, pod->namespace);
    list[2] = pair(arena, CRI_LABEL_POD, pod->name);
    list[3] = pair(arena, CRI_LABEL_OWNER, "true");
    return list;
}

static bool flag(yyjson_val *object, const char *name)
{
    return yyjson_is_true(yyjson_obj_get(object, name));
}

static Tutti__Cri__NamespaceOption *namespaces(struct tt_arena *arena, const struct pod *pod)
{
    Tutti__Cri__NamespaceOption *option =
        NEW(arena, Tutti__Cri__NamespaceOption, tutti__cri__namespace_option__init);
    option->network = pod->host_network ? NS_NODE : NS_POD;
    option->ipc = flag(pod->spec, "hostIPC") ? NS_NODE : NS_POD;
    option->pid = flag(pod->spec, "hostPID")                 ? NS_NODE
                  : flag(pod->spec, "shareProcessNamespace") ? NS_POD
                                                             : NS_CONTAINER;
    return option;
}

static Tutti__Cri__SecurityProfile *profile_new(struct tt_arena *arena, int32_t type,
                                                const char *reference)
{
    Tutti__Cri__SecurityProfile *profile =
        NEW(arena, Tutti__Cri__SecurityProfile, tutti__cri__security_profile__init);
    profile->profile_type = type;
    if (reference != NULL) {
        profile->localhost_ref = cri_text(reference);
    }
    return profile;
}

/* Converts a seccompProfile; NULL means unconfined. `path` is the file of a Localhost profile. */
static Tutti__Cri__SecurityProfile *seccomp(struct tt_arena *arena, yyjson_val *profile,
                                            const char *path)
{
    struct tt_str type = tt_json_get_str(profile, "type");
    if (tt_str_eq_c(type, "Localhost") && path != NULL) {
        return profile_new(arena, PROFILE_LOCALHOST, path);
    }
    /* Localhost without a path occurs only for the sandbox, which needs no custom profile. */
    bool is_default = tt_str_eq_c(type, "RuntimeDefault") || tt_str_eq_c(type, "Localhost");
    return profile_new(arena, is_default ? PROFILE_DEFAULT : PROFILE_UNCONFINED, NULL);
}

/* Converts the AppArmor profile. Returns NULL if it is unset, which selects the runtime's
 * default. */
static Tutti__Cri__SecurityProfile *apparmor(struct tt_arena *arena, const struct pod *pod,
                                             const struct pod_container *container)
{
    struct pod_apparmor profile = pod_apparmor(pod, container);
    if (profile.type.len == 0) {
        return NULL;
    }
    if (tt_str_eq_c(profile.type, "Unconfined")) {
        return profile_new(arena, PROFILE_UNCONFINED, NULL);
    }
    return tt_str_eq_c(profile.type, "RuntimeDefault")
               ? profile_new(arena, PROFILE_DEFAULT, NULL)
               : profile_new(arena, PROFILE_LOCALHOST, copy_string(arena, profile.profile));
}

/* Converts seLinuxOptions. Returns NULL if they are unset, which lets the runtime choose. */
static Tutti__Cri__SELinuxOption *selinux(struct tt_arena *arena, yyjson_val *label)
{
    if (yyjson_obj_size(label) == 0) {
        return NULL;
    }
    Tutti__Cri__SELinuxOption *option =
        NEW(arena, Tutti__Cri__SELinuxOption, tutti__cri__selinux_option__init);
    option->user = copy_string(arena, tt_json_get_str(label, "user"));
    option->role = copy_string(arena, tt_json_get_str(label, "role"));
    option->type = copy_string(arena, tt_json_get_str(label, "type"));
    option->level = copy_string(arena, tt_json_get_str(label, "level"));
    return option;
}

static void supplemental_groups(struct tt_arena *arena, const struct pod *pod, size_t *ret_count,
                                int64_t **ret_groups)
{
    yyjson_val *context = yyjson_obj_get(pod->spec, "securityContext");
    yyjson_val *list = yyjson_obj_get(context, "supplementalGroups");
    int64_t *groups = must_alloc(arena, (yyjson_arr_size(list) + 1) * sizeof *groups);
    size_t n = 0;
    size_t index;
    size_t count;
    yyjson_val *group;
    yyjson_arr_foreach(list, index, count, group)
    {
        if (tt_json_to_i64(group, &groups[n])) {
            n++;
        }
    }
    if (tt_json_to_i64(yyjson_obj_get(context, "fsGroup"), &groups[n])) {
        n++;
    }
    *ret_count = n;
    *ret_groups = groups;
}

static bool any_privileged(const struct pod *pod)
{
    for (size_t i = 0; i < pod->container_count; i++) {
        if (flag(yyjson_obj_get(pod->containers[i].spec, "securityContext"), "privileged")) {
            return true;
        }
    }
    return false;
}

static void sysctls(struct tt_arena *arena, yyjson_val *list,
                    Tutti__Cri__LinuxPodSandboxConfig *config)
{
    config->sysctls =
        must_alloc(arena, (yyjson_arr_size(list) + 1) * sizeof(Tutti__Cri__StringPair *));
    size_t index;
    size_t count;
    yyjson_val *sysctl;
    yyjson_arr_foreach(list, index, count, sysctl)
    {
        config->sysctls[config->n_sysctls++] =
            pair(arena, copy_string(arena, tt_json_get_str(sysctl, "name")),
                 copy_string(arena, tt_json_get_str(sysctl, "value")));
    }
}

static Tutti__Cri__LinuxPodSandboxConfig *linux_sandbox(struct tt_arena *arena,
                                                        const struct pod *pod)
{
    Tutti__Cri__LinuxPodSandboxConfig *config =
        NEW(arena, Tutti__Cri__LinuxPodSandboxConfig, tutti__cri__linux_pod_sandbox_config__init);
    Tutti__Cri__LinuxSandboxSecurityContext *context =
        NEW(arena, Tutti__Cri__LinuxSandboxSecurityContext,
            tutti__cri__linux_sandbox_security_context__init);
    context->namespace_options = namespaces(arena, pod);
    yyjson_val *field = yyjson_obj_get(pod->spec, "securityContext");
    context->seccomp = seccomp(arena, yyjson_obj_get(field, "seccompProfile"), NULL);
    context->selinux_options = selinux(arena, yyjson_obj_get(field, "seLinuxOptions"));
    sysctls(arena, yyjson_obj_get(field, "sysctls"), config);
    context->privileged = any_privileged(pod);
    supplemental_groups(arena, pod, &context->n_supplemental_groups, &context->supplemental_groups);
    config->security_context = context;
    return config;
}

static void host_ports(struct tt_arena *arena, const struct pod *pod,
                       Tutti__Cri__PodSandboxConfig *config)
{
    size_t max = 0;
    for (size_t i = 0; i < pod->container_count; i++) {
        max += yyjson_arr_size(yyjson_obj_get(pod->containers[i].spec, "ports"));
    }
    config->port_mappings = must_alloc(arena, max * sizeof(Tutti__Cri__PortMapping *));
    for (size_t i = 0; i < pod->container_count; i++) {
        size_t index;
        size_t count;
        yyjson_val *port;
        yyjson_arr_foreach(yyjson_obj_get(pod->containers[i].spec, "ports"), index, count, port)
        {
            int64_t host_port = tt_json_get_i64(port, "hostPort", 0);
            if (host_port == 0) {
                continue;
            }
            struct tt_str protocol = tt_json_get_str(port, "protocol");
            Tutti__Cri__PortMapping *mapping =
                NEW(arena, Tutti__Cri__PortMapping, tutti__cri__port_mapping__init);
            mapping->protocol = tt_str_eq_c(protocol, "UDP")    ? 1
                                : tt_str_eq_c(protocol, "SCTP") ? 2
                                                                : 0;
            mapping->host_port = (int32_t)host_port;
            mapping->container_port = (int32_t)tt_json_get_i64(port, "containerPort", 0);
            mapping->host_ip = copy_string(arena, tt_json_get_str(port, "hostIP"));
            config->port_mappings[config->n_port_mappings++] = mapping;
        }
    }
}

Tutti__Cri__PodSandboxConfig *cri_sandbox_config(struct tt_arena *arena, const struct pod *pod,
                                                 const char *name_server, uint32_t attempt,
                                                 const char *log_directory)
{
    Tutti__Cri__PodSandboxConfig *config =
        NEW(arena, Tutti__Cri__PodSandboxConfig, tutti__cri__pod_sandbox_config__init);
    Tutti__Cri__PodSandboxMetadata *metadata =
        NEW(arena, Tutti__Cri__PodSandboxMetadata, tutti__cri__pod_sandbox_metadata__init);
    metadata->name = cri_text(pod->name);
    metadata->namespace_ = cri_text(pod->namespace);
    metadata->uid = cri_text(pod->uid);
    metadata->attempt = attempt;
    config->metadata = metadata;
    if (!pod->host_network) {
        config->hostname = copy_string(arena, pod_hostname(pod));
        host_ports(arena, pod, config);
    }
    config->dns_config = dns_config(arena, pod, name_server, "/etc/resolv.conf");
    config->log_directory = cri_text(log_directory);
    config->labels = labels(arena, pod);
    config->n_labels = 4;
    config->annotations = must_alloc(arena, sizeof(Tutti__Cri__StringPair *));
    config->annotations[0] = number_pair(arena, CRI_ANNOT_GRACE, pod->grace_s);
    config->n_annotations = 1;
    config->linux_ = linux_sandbox(arena, pod);
    return config;
}

Tutti__Cri__LinuxContainerResources *cri_resources(struct tt_arena *arena, const struct pod *pod,
                                                   const struct pod_container *container)
{
    Tutti__Cri__LinuxContainerResources *limits = NEW(arena, Tutti__Cri__LinuxContainerResources,
                                                      tutti__cri__linux_container_resources__init);
    int64_t value;
    limits->cpu_shares = CPU_SHARES_MIN;
    if (pod_quantity(container, "requests", "cpu", &value) && value > 0) {
        int64_t shares = value > INT64_C(262144) ? INT64_C(262144) : value * 1024 / 1000;
        limits->cpu_shares = shares < CPU_SHARES_MIN ? CPU_SHARES_MIN : shares;
    }
    if (pod_quantity(container, "limits", "cpu", &value) && value > 0 && value < 10000000) {
        int64_t quota = value * CPU_PERIOD_US / 1000;
        limits->cpu_period = CPU_PERIOD_US;
        limits->cpu_quota = quota < CPU_QUOTA_US_MIN ? CPU_QUOTA_US_MIN : quota;
    }
    if (pod_quantity(container, "limits", "memory", &value) && value > 0) {
        limits->memory_limit_in_bytes = value;
    }
    limits->oom_score_adj = oom_score_of(pod);
    return limits;
}

static char **string_array(struct tt_arena *arena, yyjson_val *list, size_t *ret_count)
{
    char **items = must_alloc(arena, (yyjson_arr_size(list) + 1) * sizeof *items);
    size_t index;
    size_t count;
    yyjson_val *item;
    *ret_count = 0;
    yyjson_arr_foreach(list, index, count, item)
    {
        items[(*ret_count)++] = copy_string(arena, tt_json_str_of(item));
    }
    return items;
}

/* Wraps a user or group ID. Returns NULL if it is unset. */
static Tutti__Cri__Int64Value *optional_id(struct tt_arena *arena, yyjson_val *field)
{
    int64_t value;
    if (!tt_json_to_i64(field, &value)) {
        return NULL;
    }
    Tutti__Cri__Int64Value *wrapped =
        NEW(arena, Tutti__Cri__Int64Value, tutti__cri__int64_value__init);
    wrapped->value = value;
    return wrapped;
}

/* Sets the kubelet's masked and read-only paths. The runtime does not expand patterns, so each
 * CPU's thermal_throttle directory is listed separately. */
static void mask_paths(Tutti__Cri__LinuxContainerSecurityContext *security, struct tt_arena *arena)
{
    static const char *const masked[] = {
        "/proc/asound",      "/proc/acpi",          "/proc/kcore",
        "/proc/keys",        "/proc/latency_stats", "/proc/timer_list",
        "/proc/timer_stats", "/proc/sched_debug",   "/proc/scsi",
        "/proc/interrupts",  "/sys/firmware",       "/sys/devices/virtual/powercap"};
    static const char *const readonly[] = {"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys",
                                           "/proc/sysrq-trigger"};
    size_t count = sizeof masked / sizeof masked[0];
    glob_t cpus = {0};
    (void)glob("/sys/devices/system/cpu/cpu[0-9]*/thermal_throttle", 0, NULL, &cpus); /* or none */
    security->n_masked_paths = count + cpus.gl_pathc;
    security->masked_paths = must_alloc(arena, security->n_masked_paths * sizeof(char *));
    for (size_t i = 0; i < security->n_masked_paths; i++) {
        const char *path = i < count ? masked[i] : cpus.gl_pathv[i - count];
        size_t size = strlen(path) + 1;
        security->masked_paths[i] = memcpy(must_alloc(arena, size), path, size);
    }
    globfree(&cpus);
    security->n_readonly_paths = sizeof readonly / sizeof readonly[0];
    security->readonly_paths = must_alloc(arena, sizeof readonly);
    for (size_t i = 0; i < security->n_readonly_paths; i++) {
        security->readonly_paths[i] = cri_text(readonly[i]);
    }
}

static Tutti__Cri__Capability *capabilities(struct tt_arena *arena, yyjson_val *field)
{
    if (field == NULL) {
        return NULL;
    }
    Tutti__Cri__Capability *sets = NEW(arena, Tutti__Cri__Capability, tutti__cri__capability__init);
    sets->add_capabilities =
        string_array(arena, yyjson_obj_get(field, "add"), &sets->n_add_capabilities);
    sets->drop_capabilities =
        string_array(arena, yyjson_obj_get(field, "drop"), &sets->n_drop_capabilities);
    return sets;
}

static Tutti__Cri__LinuxContainerSecurityContext *security(struct tt_arena *arena,
                                                           const struct rt_container_config *config)
{
    const struct pod *pod = config->pod;
    const struct pod_container *container = &pod->containers[config->index];
    yyjson_val *context = yyjson_obj_get(container->spec, "securityContext");
    Tutti__Cri__LinuxContainerSecurityContext *security =
        NEW(arena, Tutti__Cri__LinuxContainerSecurityContext,
            tutti__cri__linux_container_security_context__init);
    security->capabilities = capabilities(arena, yyjson_obj_get(context, "capabilities"));
    security->privileged = flag(context, "privileged");
    security->readonly_rootfs = flag(context, "readOnlyRootFilesystem");
    security->no_new_privs = yyjson_is_false(yyjson_obj_get(context, "allowPrivilegeEscalation"));
    security->run_as_user = optional_id(arena, pod_security(pod, container, "runAsUser"));
    security->run_as_group = optional_id(arena, pod_security(pod, container, "runAsGroup"));
    supplemental_groups(arena, pod, &security->n_supplemental_groups,
                        &security->supplemental_groups);
    security->namespace_options = namespaces(arena, pod);
    if (config->target_id != NULL) {
        security->namespace_options->pid = NS_TARGET;
        security->namespace_options->target_id = cri_text(config->target_id);
    }
    yyjson_val *profile = pod_security(pod, container, "seccompProfile");
    bool is_unset = tt_json_get_str(profile, "type").len == 0;
    security->seccomp = is_unset && config->has_seccomp_default && !security->privileged
                            ? profile_new(arena, PROFILE_DEFAULT, NULL)
                            : seccomp(arena, profile, config->seccomp_profile);
    security->apparmor = apparmor(arena, pod, container);
    security->selinux_options = selinux(arena, pod_security(pod, container, "seLinuxOptions"));
    if (!security->privileged && !tt_str_eq_c(tt_json_get_str(context, "procMount"), "Unmasked")) {
        mask_paths(security, arena);
    }
    return security;
}

static void environment(struct tt_arena *arena, const struct rt_container_config *config,
                        Tutti__Cri__ContainerConfig *out)
{
    out->envs = must_alloc(arena, (config->env_count + 1) * sizeof(Tutti__Cri__KeyValue *));
    for (size_t i = 0; i < config->env_count; i++) {
        Tutti__Cri__KeyValue *variable =
            NEW(arena, Tutti__Cri__KeyValue, tutti__cri__key_value__init);
        variable->key = cri_text(config->env[i].name);
        variable->value = cri_text(config->env[i].value);
        out->envs[out->n_envs++] = variable;
    }
}

static void mounts(struct tt_arena *arena, const struct rt_container_config *config,
                   Tutti__Cri__ContainerConfig *out)
{
    out->mounts = must_alloc(arena, (config->mount_count + 1) * sizeof(Tutti__Cri__Mount *));
    for (size_t i = 0; i < config->mount_count; i++) {
        Tutti__Cri__Mount *mount = NEW(arena, Tutti__Cri__Mount, tutti__cri__mount__init);
        mount->container_path = cri_text(config->mounts[i].container_path);
        mount->host_path = cri_text(config->mounts[i].host_path);
        mount->readonly = config->mounts[i].read_only;
        mount->propagation = config->mounts[i].propagation;
        out->mounts[out->n_mounts++] = mount;
    }
}

static char **argv_array(struct tt_arena *arena, const char *const *list, size_t count)
{
    char **out = must_alloc(arena, (count + 1) * sizeof *out);
    for (size_t i = 0; i < count; i++) {
        out[i] = cri_text(list[i]);
    }
    return out;
}

static uint64_t encoded_size(const char *text)
{
    enum { ESCAPE_SIZE = 6 };
    uint64_t size = strlen("\"\",");
    for (; *text != '\0'; text++) {
        unsigned char byte = (unsigned char)*text;
        bool is_short = byte > '~' || strchr("\"\\\n\r\t", byte) != NULL;
        size += is_short ? 2u : byte < ' ' || strchr("<>&", byte) != NULL ? ESCAPE_SIZE : 1u;
    }
    return size;
}

uint64_t cri_process_size(const struct rt_container_config *config)
{
    uint64_t size = 0;
    for (size_t i = 0; i < config->env_count; i++) {
        size += encoded_size(config->env[i].name) + encoded_size(config->env[i].value);
    }
    for (size_t i = 0; i < config->command_count; i++) {
        size += encoded_size(config->command[i]);
    }
    for (size_t i = 0; i < config->arg_count; i++) {
        size += encoded_size(config->args[i]);
    }
    return size;
}

/* Sets the annotations that store the agent's state with the container. */
static void annotations(struct tt_arena *arena, const struct rt_container_config *config,
                        Tutti__Cri__ContainerConfig *out)
{
    yyjson_val *spec = config->pod->containers[config->index].spec;
    struct tt_str policy = tt_json_get_str(spec, "terminationMessagePolicy");
    out->annotations = must_alloc(arena, 4 * sizeof(Tutti__Cri__StringPair *));
    out->annotations[out->n_annotations++] =
        number_pair(arena, CRI_ANNOT_BACKOFF, config->backoff_ms);
    if (config->message_path != NULL) {
        out->annotations[out->n_annotations++] =
            pair(arena, CRI_ANNOT_MESSAGE, config->message_path);
    }
    if (tt_str_eq_c(policy, "FallbackToLogsOnError")) {
        out->annotations[out->n_annotations++] = pair(arena, CRI_ANNOT_MESSAGE_LOG, "true");
    }
    out->annotations[out->n_annotations++] =
        number_pair(arena, CRI_ANNOT_SIZE, cri_process_size(config));
}

/* Adds the image's user if only a group is set, because containerd rejects a group alone. */
static void default_user(Tutti__Cri__LinuxContainerSecurityContext *security,
                         struct tt_arena *arena, const struct rt_image *image)
{
    if (security->run_as_user != NULL || security->run_as_group == NULL) {
        return;
    }
    if (image->user[0] != '\0') {
        security->run_as_username = cri_text(image->user);
    } else {
        security->run_as_user = NEW(arena, Tutti__Cri__Int64Value, tutti__cri__int64_value__init);
        security->run_as_user->value = image->uid;
    }
}

Tutti__Cri__ContainerConfig *cri_container_config(struct tt_arena *arena,
                                                  const struct rt_container_config *config,
                                                  const struct rt_image *image)
{
    const struct pod_container *container = &config->pod->containers[config->index];
    Tutti__Cri__ContainerConfig *out =
        NEW(arena, Tutti__Cri__ContainerConfig, tutti__cri__container_config__init);
    out->metadata = NEW(arena, Tutti__Cri__ContainerMetadata, tutti__cri__container_metadata__init);
    out->metadata->name = cri_text(container->name);
    out->metadata->attempt = config->attempt;
    out->image = NEW(arena, Tutti__Cri__ImageSpec, tutti__cri__image_spec__init);
    bool has_id = config->image_id != NULL && config->image_id[0] != '\0';
    out->image->image = cri_text(has_id ? config->image_id : container->image);
    out->command = argv_array(arena, config->command, config->command_count);
    out->n_command = config->command_count;
    out->args = argv_array(arena, config->args, config->arg_count);
    out->n_args = config->arg_count;
    out->working_dir = copy_string(arena, tt_json_get_str(container->spec, "workingDir"));
    environment(arena, config, out);
    mounts(arena, config, out);
    out->labels = labels(arena, config->pod);
    out->labels[4] = pair(arena, CRI_LABEL_CONTAINER, container->name);
    out->n_labels = 5;
    annotations(arena, config, out);
    char path[CRI_LOG_PATH_SIZE];
    cri_log_path(container->name, config->attempt, path);
    out->log_path = copy_string(arena, tt_str_c(path));
    out->stdin_ = flag(container->spec, "stdin");
    out->stdin_once = flag(container->spec, "stdinOnce");
    out->tty = flag(container->spec, "tty");
    out->linux_ =
        NEW(arena, Tutti__Cri__LinuxContainerConfig, tutti__cri__linux_container_config__init);
    out->linux_->resources = cri_resources(arena, config->pod, container);
    out->linux_->security_context = security(arena, config);
    default_user(out->linux_->security_context, arena, image);
    return out;
}

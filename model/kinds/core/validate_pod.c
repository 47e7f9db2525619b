/* Defaulting and validation of pods and pod templates as a whole: references between their parts,
 * and which fields may change after creation. The parts are validated in validate_container.c,
 * validate_volume.c, validate_resources.c and validate_scheduling.c. Source: Kubernetes 1.32. */
#include "lib/json/members.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/hooks.h"
#include "model/kinds/core/normalize.h"
#include "model/kinds/core/pod_slots.h"
#include "model/schema/name_set.h"
#include "model/schema/validation.h"

static bool is_true(yyjson_mut_val *obj, const char *name)
{
    return yyjson_mut_is_true(yyjson_mut_obj_get(obj, name));
}

static bool put_default(struct rule_default *ctx, yyjson_mut_val *obj, const char *name,
                        const char *value)
{
    return yyjson_mut_obj_get(obj, name) != NULL ||
           tt_json_put_str(ctx->doc, obj, tt_str_c(name), tt_str_c(value));
}

/* Keeps the deprecated serviceAccount equal to serviceAccountName, because clients may read
 * either. */
static bool default_pod_spec(struct rule_default *ctx, yyjson_mut_val *val)
{
    struct tt_str name = tt_json_mut_get_str(val, "serviceAccountName");
    struct tt_str deprecated = tt_json_mut_get_str(val, "serviceAccount");
    if (name.len > 0) {
        return tt_json_put_str(ctx->doc, val, TT_STR("serviceAccount"), name);
    }
    return deprecated.len == 0 ||
           tt_json_put_str(ctx->doc, val, TT_STR("serviceAccountName"), deprecated);
}

/* The names declared in a pod, for checking references and duplicates. */
struct parts {
    struct name_set containers; /* including init containers */
    struct name_set volumes;    /* mountable volumes */
    struct name_set ports;      /* concurrent host ports: "TCP/10.0.0.1/80" */
};

static size_t size_of(yyjson_mut_val *spec, const char *list)
{
    return yyjson_mut_arr_size(yyjson_mut_obj_get(spec, list));
}

/* Adds the names in a list to set and rejects duplicates. set may already hold names from another
 * list. */
static void check_names(struct rule_check *ctx, yyjson_mut_val *spec, const char *list,
                        struct name_set *set, const struct tt_field_path *path)
{
    struct tt_field_path at = {.parent = path, .name = tt_str_c(list)};
    struct tt_field_path here = {.parent = &at};
    yyjson_mut_val *item;
    size_t n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, list), here.index, n, item)
    {
        struct tt_str name = tt_json_mut_get_str(item, "name");
        if (name.len > 0 && !name_set_add(set, name)) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "name", "Duplicate value: \"%.*s\"",
                       TT_STR_ARG(name));
        }
    }
}

/* Adds a StatefulSet's claim templates as volumes. Each replaces a volume with the same name. */
static void add_claims(struct rule_check *ctx, struct parts *parts, yyjson_mut_val *claims)
{
    struct tt_field_path spec = {.name = TT_STR("spec")};
    struct tt_field_path list = {.parent = &spec, .name = TT_STR("volumeClaimTemplates")};
    struct tt_field_path here = {.parent = &list};
    struct name_set own;
    yyjson_mut_val *claim;
    size_t n;
    name_set_init(&own, ctx->arena, yyjson_mut_arr_size(claims));
    yyjson_mut_arr_foreach(claims, here.index, n, claim)
    {
        struct tt_str name = tt_json_mut_get_str(claim, "metadata.name");
        (void)name_set_add(&parts->volumes, name); /* a volume may have the same name */
        if (name.len > 0 && !name_set_add(&own, name)) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "metadata.name", "Duplicate value: \"%.*s\"",
                       TT_STR_ARG(name));
        }
    }
}

void rule_check_mounts(struct rule_check *ctx, const struct name_set *volumes,
                       yyjson_mut_val *container, const struct tt_field_path *path)
{
    struct tt_field_path at = {.parent = path, .name = TT_STR("volumeMounts")};
    struct tt_field_path here = {.parent = &at};
    yyjson_mut_val *mount;
    size_t n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(container, "volumeMounts"), here.index, n, mount)
    {
        struct tt_str name = tt_json_mut_get_str(mount, "name");
        if (name.len > 0 && !name_set_has(volumes, name)) {
            rule_cause(ctx, TT_ISSUE_NOT_FOUND, &here, "name", "Not found: \"%.*s\"",
                       TT_STR_ARG(tt_str_head(name, 128)));
        }
    }
}

/* Rejects duplicate host ports, and with hostNetwork a hostPort that differs from containerPort. */
static void check_host_ports(struct rule_check *ctx, struct parts *parts, bool is_host_network,
                             yyjson_mut_val *container, const struct tt_field_path *path)
{
    struct tt_field_path at = {.parent = path, .name = TT_STR("ports")};
    struct tt_field_path here = {.parent = &at};
    yyjson_mut_val *port;
    size_t n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(container, "ports"), here.index, n, port)
    {
        int64_t on_host = tt_json_mut_get_i64(port, "hostPort", 0);
        if (on_host == 0) {
            continue;
        }
        if (is_host_network && on_host != tt_json_mut_get_i64(port, "containerPort", 0)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "hostPort",
                       "Invalid value: %lld: must match `containerPort` when `hostNetwork` is true",
                       (long long)on_host);
        }
        const char *text = tt_arena_printf(
            ctx->arena, "%.*s/%.*s/%lld", TT_STR_ARG(tt_json_mut_get_str(port, "protocol")),
            TT_STR_ARG(tt_json_mut_get_str(port, "hostIP")), (long long)on_host);
        if (text == NULL || !name_set_add(&parts->ports, tt_str_c(text))) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "hostPort", "Duplicate value: \"%s\"",
                       text != NULL ? text : "");
        }
    }
}

/* Rejects a sleep hook that is longer than the termination grace period. */
static void check_sleep(struct rule_check *ctx, yyjson_mut_val *container, int64_t grace_s,
                        const struct tt_field_path *path)
{
    static const char *const hooks[] = {"postStart", "preStop"};
    struct tt_field_path lifecycle = {.parent = path, .name = TT_STR("lifecycle")};
    for (size_t i = 0; i < 2; i++) {
        yyjson_mut_val *hook =
            yyjson_mut_obj_get(yyjson_mut_obj_get(container, "lifecycle"), hooks[i]);
        struct tt_field_path here = {.parent = &lifecycle, .name = tt_str_c(hooks[i])};
        int64_t seconds = tt_json_mut_get_i64(hook, "sleep.seconds", 0);
        if (yyjson_mut_obj_get(hook, "sleep") != NULL && (seconds <= 0 || seconds > grace_s)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "sleep",
                       "Invalid value: %lld: must be greater than 0 and less than "
                       "terminationGracePeriodSeconds (%lld)",
                       (long long)seconds, (long long)grace_s);
        }
    }
}

static void check_containers(struct rule_check *ctx, struct parts *parts, yyjson_mut_val *spec,
                             const char *list, const struct tt_field_path *path)
{
    struct tt_field_path at = {.parent = path, .name = tt_str_c(list)};
    struct tt_field_path here = {.parent = &at};
    bool is_host_network = is_true(spec, "hostNetwork");
    bool has_host_users = !yyjson_mut_is_false(yyjson_mut_obj_get(spec, "hostUsers"));
    int64_t grace_s = tt_json_mut_get_i64(spec, "terminationGracePeriodSeconds", 30);
    yyjson_mut_val *container;
    size_t n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, list), here.index, n, container)
    {
        rule_check_mounts(ctx, &parts->volumes, container, &here);
        check_host_ports(ctx, parts, is_host_network, container, &here);
        check_sleep(ctx, container, grace_s, &here);
        if (has_host_users &&
            tt_str_eq_c(tt_json_mut_get_str(container, "securityContext.procMount"), "Unmasked")) {
            struct tt_field_path context = {.parent = &here, .name = TT_STR("securityContext")};
            rule_cause(ctx, TT_ISSUE_INVALID, &context, "procMount",
                       "Invalid value: \"Unmasked\": `hostUsers` must be false to use `Unmasked`");
        }
    }
}

/* Rejects host namespaces in a pod that has its own user namespace. */
static void check_namespaces(struct rule_check *ctx, yyjson_mut_val *spec,
                             const struct tt_field_path *path)
{
    static const char *const host_fields[] = {"hostNetwork", "hostPID", "hostIPC"};
    bool has_own_users = yyjson_mut_is_false(yyjson_mut_obj_get(spec, "hostUsers"));
    for (size_t i = 0; has_own_users && i < sizeof host_fields / sizeof host_fields[0]; i++) {
        if (is_true(spec, host_fields[i])) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, host_fields[i],
                       "Forbidden: when `hostUsers` is false");
        }
    }
    if (is_true(spec, "shareProcessNamespace") && is_true(spec, "hostPID")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "shareProcessNamespace",
                   "Invalid value: true: ShareProcessNamespace and HostPID cannot both be enabled");
    }
}

static void check_dns(struct rule_check *ctx, yyjson_mut_val *spec,
                      const struct tt_field_path *path)
{
    enum { SERVERS_MAX = 3, SEARCHES_MAX = 32 }; /* resolver limits */
    struct tt_field_path here = {.parent = path, .name = TT_STR("dnsConfig")};
    yyjson_mut_val *config = yyjson_mut_obj_get(spec, "dnsConfig");
    size_t servers = size_of(config, "nameservers"), searches = size_of(config, "searches");
    if (tt_str_eq_c(tt_json_mut_get_str(spec, "dnsPolicy"), "None") && servers == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "nameservers",
                   "Required value: must provide at least one DNS nameserver when `dnsPolicy` is "
                   "None");
    }
    if (servers > SERVERS_MAX || searches > SEARCHES_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, &here, servers > SERVERS_MAX ? "nameservers" : "searches",
                   "Invalid value: must not have more than %d %s",
                   (int)(servers > SERVERS_MAX ? SERVERS_MAX : SEARCHES_MAX),
                   servers > SERVERS_MAX ? "nameservers" : "search paths");
    }
}

/* Rejects duplicate sysctls, and sysctls in a namespace shared with the host, where they would
 * affect the node. */
static void check_sysctls(struct rule_check *ctx, yyjson_mut_val *spec,
                          const struct tt_field_path *path)
{
    struct tt_field_path context = {.parent = path, .name = TT_STR("securityContext")};
    struct tt_field_path list = {.parent = &context, .name = TT_STR("sysctls")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *sysctls = tt_json_mut_get(spec, "securityContext.sysctls"), *sysctl;
    struct name_set names;
    size_t n;
    name_set_init(&names, ctx->arena, yyjson_mut_arr_size(sysctls));
    yyjson_mut_arr_foreach(sysctls, here.index, n, sysctl)
    {
        struct tt_str name = tt_json_mut_get_str(sysctl, "name");
        bool is_net = tt_str_starts(name, TT_STR("net."));
        if (name.len > 0 && !name_set_add(&names, name)) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "name", "Duplicate value: \"%.*s\"",
                       TT_STR_ARG(tt_str_head(name, 128)));
        }
        if (is_true(spec, is_net ? "hostNetwork" : "hostIPC")) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "name",
                       "Invalid value: \"%.*s\": may not be specified when '%s' is true",
                       TT_STR_ARG(tt_str_head(name, 128)), is_net ? "hostNetwork" : "hostIPC");
        }
    }
}

static void check_creation_fields(struct rule_check *ctx, yyjson_mut_val *spec,
                                  const struct tt_field_path *path)
{
    /* Ephemeral containers are added through the subresource, which increments the generation. */
    if (size_of(spec, "ephemeralContainers") > 0 &&
        (!tt_str_eq_c(tt_json_mut_get_str(ctx->root, "kind"), "Pod") ||
         tt_json_mut_get_i64(ctx->root, "metadata.generation", 0) <= 1)) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "ephemeralContainers",
                   "Forbidden: cannot be set on create");
    }
    if (size_of(spec, "schedulingGates") > 0 && tt_json_mut_get_str(spec, "nodeName").len > 0) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "nodeName",
                   "Forbidden: cannot be set until all schedulingGates have been cleared");
    }
}

static size_t count_ports(yyjson_mut_val *spec, const char *list)
{
    size_t i, n, count = 0;
    yyjson_mut_val *container;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, list), i, n, container)
    {
        count += size_of(container, "ports");
    }
    return count;
}

/* Returns the stored object's value at `path`, which consists of member names, or NULL. */
static yyjson_mut_val *stored_at(const struct rule_check *ctx, const struct tt_field_path *path)
{
    if (path == NULL) {
        return ctx->old;
    }
    return yyjson_mut_obj_getn(stored_at(ctx, path->parent), path->name.ptr, path->name.len);
}

/* Rejects more containers than an agent can run. An object that was stored with more can still be
 * updated, for example to scale it down. */
static void check_container_count(struct rule_check *ctx, size_t count,
                                  const struct tt_field_path *path)
{
    yyjson_mut_val *old = stored_at(ctx, path);
    if (count > TT_POD_CONTAINERS_MAX &&
        count > size_of(old, "containers") + size_of(old, "initContainers")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "containers",
                   "Forbidden: a pod may have at most %d containers, including init containers, "
                   "but has %zu; divide them among several pods",
                   TT_POD_CONTAINERS_MAX, count);
    }
}

static void validate_pod_spec(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    struct parts parts;
    size_t containers = size_of(val, "containers"), inits = size_of(val, "initContainers");
    yyjson_mut_val *claims = tt_json_mut_get(ctx->root, "spec.volumeClaimTemplates");
    name_set_init(&parts.volumes, ctx->arena,
                  size_of(val, "volumes") + yyjson_mut_arr_size(claims));
    name_set_init(&parts.containers, ctx->arena, containers + inits);
    check_container_count(ctx, containers + inits, path);
    check_names(ctx, val, "volumes", &parts.volumes, path);
    add_claims(ctx, &parts, claims);
    check_names(ctx, val, "containers", &parts.containers, path);
    check_names(ctx, val, "initContainers", &parts.containers, path);
    name_set_init(&parts.ports, ctx->arena, count_ports(val, "containers"));
    check_containers(ctx, &parts, val, "containers", path);
    name_set_init(&parts.ports, ctx->arena, count_ports(val, "initContainers"));
    check_containers(ctx, &parts, val, "initContainers", path);
    check_namespaces(ctx, val, path);
    check_sysctls(ctx, val, path);
    check_dns(ctx, val, path);
    check_creation_fields(ctx, val, path);
}

/* Resets the mutable fields of spec, which must be a copy, to their old values. Kubernetes also
 * lets a negative terminationGracePeriodSeconds be corrected, but the schema rejects those. */
static bool mask_mutable(yyjson_mut_doc *doc, yyjson_mut_val *spec, yyjson_mut_val *old)
{
    static const char *const fields[] = {"activeDeadlineSeconds", "tolerations", "schedulingGates"};
    static const char *const lists[] = {"containers", "initContainers"};
    bool ok = true;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        yyjson_mut_val *was = yyjson_mut_obj_get(old, fields[i]);
        (void)tt_json_remove(spec, tt_str_c(fields[i])); /* may be absent */
        ok = ok &&
             (was == NULL || tt_json_put(doc, spec, tt_str_c(fields[i]), tt_json_copy(doc, was)));
    }
    for (size_t l = 0; l < 2; l++) {
        size_t k, m;
        yyjson_mut_val *container;
        yyjson_mut_val *was = yyjson_mut_arr_get_first(yyjson_mut_obj_get(old, lists[l]));
        size_t left = yyjson_mut_arr_size(yyjson_mut_obj_get(old, lists[l]));
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, lists[l]), k, m, container)
        {
            if (k < left && ok) {
                ok = tt_json_put_str(doc, container, TT_STR("image"),
                                     tt_json_mut_get_str(was, "image"));
                was = was->next;
            }
        }
    }
    return ok;
}

/* Rejects an update that removes or increases activeDeadlineSeconds. */
static void check_deadline_update(struct rule_check *ctx, yyjson_mut_val *spec, yyjson_mut_val *old)
{
    static const char field[] = "activeDeadlineSeconds";
    struct tt_field_path path = {.name = TT_STR("spec")};
    int64_t new_s = tt_json_mut_get_i64(spec, field, -1);
    int64_t old_s = tt_json_mut_get_i64(old, field, -1);
    if (old_s >= 0 && new_s < 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, &path, field,
                   "Invalid value: \"null\": must not update from a positive integer to nil value");
    } else if (old_s >= 0 && new_s > old_s) {
        rule_cause(ctx, TT_ISSUE_INVALID, &path, field,
                   "Invalid value: %lld: must be less than or equal to previous value",
                   (long long)new_s);
    }
}

/* Rejects an update that removes a toleration or changes more than its tolerationSeconds. */
static void check_tolerations_update(struct rule_check *ctx, yyjson_mut_val *spec,
                                     yyjson_mut_val *old)
{
    static const char field[] = "tolerations";
    struct tt_field_path path = {.name = TT_STR("spec")};
    yyjson_mut_val *removed = tt_tolerations_without(
        tt_json_new(ctx->arena), yyjson_mut_obj_get(old, field), yyjson_mut_obj_get(spec, field));
    if (removed == NULL || yyjson_mut_arr_size(removed) > 0) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, &path, field,
                   "Forbidden: existing toleration can not be modified except its "
                   "tolerationSeconds");
    }
}

/* Rejects an update that adds a scheduling gate. */
static void check_gates_update(struct rule_check *ctx, yyjson_mut_val *spec, yyjson_mut_val *old)
{
    static const char field[] = "schedulingGates";
    struct tt_field_path path = {.name = TT_STR("spec")};
    struct tt_field_path list = {.parent = &path, .name = tt_str_c(field)};
    struct tt_field_path here = {.parent = &list};
    struct name_set names;
    yyjson_mut_val *gate;
    size_t i, n;
    name_set_init(&names, ctx->arena, size_of(old, field));
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(old, field), i, n, gate)
    {
        (void)name_set_add(&names, tt_json_mut_get_text(gate, "name")); /* may be a duplicate */
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, field), here.index, n, gate)
    {
        struct tt_str name = tt_json_mut_get_text(gate, "name");
        if (names.slots == NULL || !name_set_has(&names, name)) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, &here, "name",
                       "Forbidden: only deletion is allowed, but found new scheduling gate '%.*s'",
                       TT_STR_ARG(tt_str_head(name, 128)));
        }
    }
}

/* Rejects each AppArmor annotation of `pod` that `other` lacks or has with another value. `change`
 * names that difference in the message. */
static void check_apparmor_update(struct rule_check *ctx, yyjson_mut_val *pod,
                                  yyjson_mut_val *other, const char *change)
{
    struct tt_field_path path = {.name = TT_STR("metadata")};
    struct tt_json_members others =
        tt_json_members_of(tt_json_mut_get(other, "metadata.annotations"));
    yyjson_mut_val *key, *value;
    size_t i, n;
    yyjson_mut_obj_foreach(tt_json_mut_get(pod, "metadata.annotations"), i, n, key, value)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (tt_str_starts(name, TT_STR("container.apparmor.security.beta.kubernetes.io/")) &&
            !tt_json_equal(value, tt_json_members_get(&others, name))) {
            struct tt_field_path map = {.parent = &path, .name = TT_STR("annotations")};
            struct tt_field_path here = {.parent = &map, .name = name, .is_key = true};
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, &here, "",
                       "Forbidden: may not %s AppArmor annotations", change);
        }
    }
    tt_json_members_fini(&others);
}

static void validate_pod_update(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old)
{
    size_t count = tt_issues_total(ctx->causes);
    check_apparmor_update(ctx, old, val, "remove or update");
    if (tt_issues_total(ctx->causes) == count) { /* an updated value is reported only once */
        check_apparmor_update(ctx, val, old, "add");
    }
    yyjson_mut_val *spec = yyjson_mut_obj_get(val, "spec");
    yyjson_mut_val *was = yyjson_mut_obj_get(old, "spec");
    if (tt_json_equal(spec, was)) {
        return;
    }
    check_deadline_update(ctx, spec, was);
    check_tolerations_update(ctx, spec, was);
    check_gates_update(ctx, spec, was);
    yyjson_mut_doc *doc = tt_json_new(ctx->arena);
    yyjson_mut_val *masked = doc != NULL ? tt_json_copy(doc, spec) : NULL;
    if (masked == NULL || !mask_mutable(doc, masked, was) || !tt_json_equal(masked, was)) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, NULL, "spec",
                   "Forbidden: pod updates may not change fields other than "
                   "`spec.containers[*].image`,`spec.initContainers[*].image`,"
                   "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing "
                   "tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if "
                   "it was previously negative)");
    }
}

/* Defaults hostPort to containerPort in a pod with hostNetwork. */
static bool default_host_ports(struct rule_default *ctx, yyjson_mut_val *spec)
{
    size_t i, n, k, m;
    yyjson_mut_val *container, *port;
    if (!is_true(spec, "hostNetwork")) {
        return true;
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "containers"), i, n, container)
    {
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(container, "ports"), k, m, port)
        {
            int64_t number = tt_json_mut_get_i64(port, "containerPort", 0);
            if (number > 0 && tt_json_mut_get_i64(port, "hostPort", 0) == 0 &&
                !tt_json_put_i64(ctx->doc, port, TT_STR("hostPort"), number)) {
                return false;
            }
        }
    }
    return true;
}

/* Reports whether any toleration matches a NoExecute taint with this key. */
static bool tolerates(yyjson_mut_val *tolerations, const char *key)
{
    size_t i, n;
    yyjson_mut_val *toleration;
    yyjson_mut_arr_foreach(tolerations, i, n, toleration)
    {
        struct tt_str has = tt_json_mut_get_str(toleration, "key");
        struct tt_str effect = tt_json_mut_get_str(toleration, "effect");
        if ((has.len == 0 || tt_str_eq_c(has, key)) &&
            (effect.len == 0 || tt_str_eq(effect, TT_STR("NoExecute")))) {
            return true;
        }
    }
    return false;
}

/* Adds five-minute tolerations for not-ready and unreachable nodes, unless the pod has its own. */
static bool default_tolerations(struct rule_default *ctx, yyjson_mut_val *spec)
{
    static const char *const keys[] = {"node.kubernetes.io/not-ready",
                                       "node.kubernetes.io/unreachable"};
    bool ok = true;
    for (size_t i = 0; ok && spec != NULL && i < 2; i++) {
        yyjson_mut_val *list = yyjson_mut_obj_get(spec, "tolerations");
        if (tolerates(list, keys[i])) {
            continue;
        }
        if (!yyjson_mut_is_arr(list)) {
            list = yyjson_mut_arr(ctx->doc);
            ok = list != NULL && tt_json_put(ctx->doc, spec, TT_STR("tolerations"), list);
        }
        yyjson_mut_val *toleration = yyjson_mut_arr_add_obj(ctx->doc, list);
        ok = ok && toleration != NULL &&
             yyjson_mut_obj_add_str(ctx->doc, toleration, "key", keys[i]) &&
             yyjson_mut_obj_add_str(ctx->doc, toleration, "operator", "Exists") &&
             yyjson_mut_obj_add_str(ctx->doc, toleration, "effect", "NoExecute") &&
             yyjson_mut_obj_add_int(ctx->doc, toleration, "tolerationSeconds", 300);
    }
    return ok;
}

/* Defaults host ports, tolerations and the QoS class. */
static bool default_pod(struct rule_default *ctx, yyjson_mut_val *val)
{
    yyjson_mut_val *status = yyjson_mut_obj_get(val, "status");
    const char *class = tt_pod_qos_class(val);
    return (status == NULL || put_default(ctx, status, "qosClass", class)) &&
           kinds_default_service_links(ctx->doc, yyjson_mut_obj_get(val, "spec")) &&
           default_host_ports(ctx, yyjson_mut_obj_get(val, "spec")) &&
           default_tolerations(ctx, yyjson_mut_obj_get(val, "spec"));
}

const struct tt_rule kinds_validate_pod[] = {
    {"podSpec", default_pod_spec, validate_pod_spec, NULL},
    {"pod", default_pod, NULL, validate_pod_update},
    {.name = NULL},
};

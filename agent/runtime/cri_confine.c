/* Verifies a created container's image and paths, and adjusts its seccomp profile and its rlimits:
 *   Containers.Get -> Containers.Update -> Snapshots.Mounts
 * CRI can select that profile, but cannot change it. The last call identifies the container's
 * writable layer, because other programs can use the same snapshotter. See ADR 0551. */
#include "agent/runtime/cri_bundle.h"

#include <errno.h>
#include <limits.h>
#include <sched.h>
#include <sys/resource.h>

#include "agent/runtime/own_layers.h"
#include "lib/json/build.h"
#include "proto/containerd.pb-c.h"

enum { CALL_MS = 120000, ARENA_CHUNK = 64 << 10, ARENA_MAX = 256 << 20, SPEC_SIZE_MAX = 4 << 20 };

#define LANDLOCK_CALL "landlock_create_ruleset"

/* Returns a rule that fails the system call `name` with `code`, or NULL if memory runs out. Unless
 * `flag` is 0, the rule applies only if the first argument has that bit. */
static yyjson_mut_val *deny(yyjson_mut_doc *doc, const char *name, int code, int flag)
{
    yyjson_mut_val *args =
        flag == 0 ? yyjson_mut_arr(doc)
                  : TT_JSON_BUILD(doc, "[{index: %, value: %, valueTwo: %, op: %}]", TT_IN(0),
                                  TT_IN(flag), TT_IN(flag), TT_IN("SCMP_CMP_MASKED_EQ"));
    return TT_JSON_BUILD(doc, "{names: [%], action: %, errnoRet: %, args: %}", TT_IN(name),
                         TT_IN("SCMP_ACT_ERRNO"), TT_IN(code), TT_IN(args));
}

/* Makes the profile allow everything except keyrings, which all processes with the same user ID
 * share, and user namespaces, in which a container could create further network namespaces. A
 * filter cannot read the flags of clone3, so the C library must fall back to clone. A container
 * with CAP_SYS_ADMIN is not restricted. Returns false if memory runs out. */
static bool minimize(yyjson_mut_doc *doc, yyjson_mut_val *profile)
{
    yyjson_mut_arr_iter names = yyjson_mut_arr_iter_with(
        tt_json_mut_get(yyjson_mut_doc_get_root(doc), "process.capabilities.bounding"));
    bool is_admin = false, may_profile = false;
    for (yyjson_mut_val *name; (name = yyjson_mut_arr_iter_next(&names)) != NULL;) {
        is_admin |= yyjson_mut_equals_str(name, "CAP_SYS_ADMIN");
        may_profile |= yyjson_mut_equals_str(name, "CAP_PERFMON");
    }
    yyjson_mut_val *rules = is_admin
                                ? yyjson_mut_arr(doc)
                                : TT_JSON_BUILD(doc, "[%, %, %, %, %, %]",
                                                TT_IN(deny(doc, "unshare", EPERM, CLONE_NEWUSER)),
                                                TT_IN(deny(doc, "clone", EPERM, CLONE_NEWUSER)),
                                                TT_IN(deny(doc, "clone3", ENOSYS, 0)),
                                                TT_IN(deny(doc, "add_key", ENOSYS, 0)),
                                                TT_IN(deny(doc, "keyctl", ENOSYS, 0)),
                                                TT_IN(deny(doc, "request_key", ENOSYS, 0)));
    /* The kernel charges the buffers of perf events to no cgroup. */
    if (!is_admin && !may_profile &&
        !yyjson_mut_arr_append(rules, deny(doc, "perf_event_open", EPERM, 0))) {
        return false;
    }
    (void)tt_json_remove(profile, TT_STR("defaultErrnoRet")); /* may be absent */
    return rules != NULL && tt_json_put(doc, profile, TT_STR("syscalls"), rules) &&
           tt_json_put_str(doc, profile, TT_STR("defaultAction"), TT_STR("SCMP_ACT_ALLOW"));
}

/* Makes the kernel appear to lack Landlock. A rule keeps a deleted file without its path, so no pod
 * could be charged for the file. Returns false if memory runs out. */
static bool hide_landlock(yyjson_mut_doc *doc, yyjson_mut_val *rules)
{
    yyjson_mut_arr_iter all = yyjson_mut_arr_iter_with(rules);
    for (yyjson_mut_val *rule; (rule = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        yyjson_mut_arr_iter names = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(rule, "names"));
        for (yyjson_mut_val *name; (name = yyjson_mut_arr_iter_next(&names)) != NULL;) {
            if (yyjson_mut_equals_str(name, LANDLOCK_CALL)) {
                tt_json_remove_item(&names);
            }
        }
    }
    return yyjson_mut_arr_append(rules, deny(doc, LANDLOCK_CALL, ENOSYS, 0));
}

/* Reserves half of each user ID's pending signals and timers for the node's own processes. The
 * kernel compares the user ID's total with the limit of the process that needs one more. Keeps a
 * limit from containerd's base_runtime_spec. Returns false if memory runs out. */
static bool limit_signals(yyjson_mut_doc *doc)
{
    const char *type = "RLIMIT_SIGPENDING";
    yyjson_mut_val *process = yyjson_mut_obj_get(yyjson_mut_doc_get_root(doc), "process");
    yyjson_mut_val *limits = yyjson_mut_obj_get(process, "rlimits");
    yyjson_mut_arr_iter all = yyjson_mut_arr_iter_with(limits);
    struct rlimit own;
    if (process == NULL || getrlimit(RLIMIT_SIGPENDING, &own) != 0 ||
        own.rlim_cur == RLIM_INFINITY) {
        return true;
    }
    for (yyjson_mut_val *limit; (limit = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        if (yyjson_mut_equals_str(yyjson_mut_obj_get(limit, "type"), type)) {
            return true;
        }
    }
    if (!yyjson_mut_is_arr(limits)) {
        limits = yyjson_mut_arr(doc);
        if (limits == NULL || !tt_json_put(doc, process, TT_STR("rlimits"), limits)) {
            return false;
        }
    }
    int64_t half = (int64_t)(own.rlim_cur / 2);
    return yyjson_mut_arr_append(limits, TT_JSON_BUILD(doc, "{type: %, hard: %, soft: %}",
                                                       TT_IN(type), TT_IN(half), TT_IN(half)));
}

/* Writes the adjusted OCI specification `text` of op's container to `out`. */
static int adjust(const struct cri_op *op, struct tt_str text, struct tt_buf *out,
                  struct tt_err *err)
{
    const struct rt_container_config *config = op->call->container;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *spec = NULL;
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_read_large(arena, text, SPEC_SIZE_MAX, &spec, err);
    if (r == TT_OK) {
        r = tt_json_mutable(arena, yyjson_doc_get_root(spec), &doc, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read the container's OCI specification");
    }
    yyjson_mut_val *profile = tt_json_mut_get(yyjson_mut_doc_get_root(doc), "linux.seccomp");
    yyjson_val *requested =
        pod_security(config->pod, &config->pod->containers[config->index], "seccompProfile");
    bool fits = profile != NULL &&
                (tt_json_get_str(requested, "type").len > 0 || minimize(doc, profile)) &&
                hide_landlock(doc, yyjson_mut_obj_get(profile, "syscalls")) && limit_signals(doc);
    tt_json_mut_write(out, yyjson_mut_doc_get_root(doc));
    return fits && tt_buf_ok(out)
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "failed to adjust the container's seccomp profile");
}

/* Continues even after a failure: without a record, the agent only leaves the layer alone. */
static void mounts_read(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL && op->driver->closing) {
        cri_op_end(op, err);
        return;
    }
    if (err == NULL) {
        own_layers_add(cri_mounted_path(op, "upperdir="));
    }
    cri_start_created(op);
}

static void updated(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__ContainerResponse *reply = (const void *)op->cri.reply;
    if (err != NULL) {
        cri_op_end(op, err);
        return;
    }
    TT_AUTO_FREE char *snapshotter =
        tt_xstrdup(reply->container != NULL ? reply->container->snapshotter : "");
    Tutti__Containerd__SnapshotKey request = TUTTI__CONTAINERD__SNAPSHOT_KEY__INIT;
    request.snapshotter = snapshotter;
    request.key = op->call->new_id;
    op->next = mounts_read;
    cri_op_send(op, CONTAINERD_SNAPSHOTS "Mounts", &request.base,
                &tutti__containerd__mounts_response__descriptor, CALL_MS);
}

static void update_profile(struct cri_op *op)
{
    const Tutti__Containerd__ContainerResponse *reply = (const void *)op->cri.reply;
    Tutti__Containerd__Any spec = TUTTI__CONTAINERD__ANY__INIT;
    TT_AUTO_BUF struct tt_buf text;
    struct tt_err cause;
    tt_buf_init(&text, SPEC_SIZE_MAX);
    tt_err_init(&cause);
    if (reply->container->spec != NULL) {
        spec = *reply->container->spec;
    }
    if (adjust(op, tt_str((const char *)spec.value.data, spec.value.len), &text, &cause) != TT_OK) {
        cri_op_end(op, &cause);
        return;
    }
    TT_AUTO_FREE char *type = tt_xstrdup(spec.type_url); /* the next call frees the reply */
    char *path = cri_text("spec");
    Tutti__Containerd__Container container = TUTTI__CONTAINERD__CONTAINER__INIT;
    Tutti__Containerd__FieldMask mask = TUTTI__CONTAINERD__FIELD_MASK__INIT;
    Tutti__Containerd__UpdateContainerRequest request =
        TUTTI__CONTAINERD__UPDATE_CONTAINER_REQUEST__INIT;
    spec.type_url = type;
    spec.value = (ProtobufCBinaryData){text.len, (uint8_t *)text.ptr};
    container.id = op->call->new_id;
    container.spec = &spec;
    mask.paths = &path;
    mask.n_paths = 1;
    request.container = &container;
    request.update_mask = &mask;
    op->next = updated;
    cri_op_send(op, CONTAINERD_CONTAINERS "Update", &request.base,
                &tutti__containerd__container_response__descriptor, CALL_MS);
}

static bool has_default_profile(const struct rt_container_config *config)
{
    const struct pod_container *container = &config->pod->containers[config->index];
    struct tt_str type =
        tt_json_get_str(pod_security(config->pod, container, "seccompProfile"), "type");
    return config->has_seccomp_default &&
           !yyjson_is_true(tt_json_get(container->spec, "securityContext.privileged")) &&
           (type.len == 0 || tt_str_eq_c(type, "RuntimeDefault"));
}

/* Rejects paths that the kernel would reject. runc quotes them in its error, and hangs if that is
 * long. The OCI specification includes the image's defaults and the expanded variables. */
static int check_paths(const Tutti__Containerd__Any *spec, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    if (spec == NULL ||
        tt_json_read_large(arena, tt_str((const char *)spec->value.data, spec->value.len),
                           SPEC_SIZE_MAX, &doc, NULL) != TT_OK) {
        return TT_OK; /* only the adjustment requires a readable specification */
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    const char *field = NULL;
    yyjson_arr_iter mounts = yyjson_arr_iter_with(yyjson_obj_get(root, "mounts"));
    for (yyjson_val *mount; (mount = yyjson_arr_iter_next(&mounts)) != NULL;) {
        field = tt_json_get_str(mount, "destination").len >= PATH_MAX ? "mount path" : field;
    }
    if (tt_json_get_str(root, "process.cwd").len >= PATH_MAX) {
        field = "working directory";
    }
    if (yyjson_get_len(yyjson_arr_get_first(tt_json_get(root, "process.args"))) >= PATH_MAX) {
        field = "executable name";
    }
    return field == NULL ? TT_OK
                         : TT_FAIL(err, TT_EBADREQUEST, "the container's %s exceeds %d bytes",
                                   field, PATH_MAX - 1);
}

/* Charges the namespace for the OCI specification, which includes the image's environment. */
static int charge_spec(const struct cri_op *op, const Tutti__Containerd__Any *spec,
                       struct tt_err *err)
{
    return cri_admit_spec(op, spec != NULL ? spec->value.len : 0, err);
}

static void container_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__ContainerResponse *reply = (const void *)op->cri.reply;
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL) {
        cri_op_end(op, err);
    } else if (reply->container == NULL || !cri_name_is_immutable(reply->container->image)) {
        (void)TT_FAIL(&cause, TT_EBUSY, "containerd used an image name that may have moved");
        cri_op_end(op, &cause);
    } else if (charge_spec(op, reply->container->spec, &cause) != TT_OK ||
               check_paths(reply->container->spec, &cause) != TT_OK) {
        cri_op_end(op, &cause);
    } else if (has_default_profile(op->call->container)) {
        update_profile(op);
    } else {
        cri_start_created(op);
    }
}

static void read_container(struct cri_op *op)
{
    Tutti__Cri__ContainerId request = TUTTI__CRI__CONTAINER_ID__INIT; /* has the same layout */
    request.id = op->call->new_id;
    cri_op_send(op, CONTAINERD_CONTAINERS "Get", &request.base,
                &tutti__containerd__container_response__descriptor, CALL_MS);
}

void cri_confine(struct cri_op *op)
{
    op->next = container_read;
    read_container(op);
}

static void sandbox_stopped(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause = op->naming->failure;
    (void)TT_WRAP(&cause, cause.code, "give the sandbox image an immutable name");
    cri_op_end(op, err != NULL ? err : &cause);
}

static void sandbox_image_named(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL || op->driver->closing) {
        cri_op_end(op, err);
        return;
    }
    Tutti__Cri__SandboxId request = TUTTI__CRI__SANDBOX_ID__INIT;
    request.id = op->call->new_id;
    op->naming->failure = *err;
    op->next = sandbox_stopped;
    cri_op_send(op, CRI_RUNTIME "StopPodSandbox", &request.base, &tutti__cri__empty__descriptor,
                CALL_MS);
}

static void sandbox_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__ContainerResponse *reply = (const void *)op->cri.reply;
    if (err != NULL || reply->container == NULL || cri_name_is_immutable(reply->container->image)) {
        /* A sandbox that a shim manages has no container. */
        cri_op_end(op, op->cri.grpc.status == TT_GRPC_NOT_FOUND ? NULL : err);
    } else {
        cri_name_image(op, reply->container->image, NULL, sandbox_image_named);
    }
}

void cri_protect_sandbox_image(struct cri_op *op)
{
    op->next = sandbox_read;
    read_container(op);
}

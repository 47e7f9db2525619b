#include "agent/volumes/mounts.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "agent/pod/expand.h"
#include "agent/runtime/cri_config.h"
#include "agent/volumes/atomic_writer.h"
#include "agent/volumes/collect.h"
#include "agent/volumes/hosts_file.h"
#include "agent/volumes/regular_file.h"
#include "agent/volumes/unmount.h"
#include "base/elided.h"
#include "base/file.h"

enum {
    LOOKUP_WORK = 4,        /* cost of checking one volume for a mount */
    CREATED_DEPTH_MAX = 16, /* of a new subPath; in a tmpfs, the agent is charged for its memory */
    CREATED_COUNT_MAX = 1024, /* such directories in the lifetime of a pod */
    PRIVATE_MODE = 0700,
    MESSAGE_MODE = 0666, /* writable by any container user */
    PUBLIC_MODE = 0755,
    HOSTS_MODE = 0644,
    PROPAGATION_PRIVATE = 0,
    PROPAGATION_FROM_HOST = 1,
    PROPAGATION_BOTH = 2,
};

#define HOSTS_FILE "/etc/hosts"

struct planner {
    const char *root;                   /* the data directory */
    const struct env_context *context;  /* borrowed */
    struct tt_arena *arena;             /* the caller's */
    struct rt_container_config *config; /* the caller's; output */
    struct mount_parts *parts;          /* the caller's; output */
    struct expander *variables;         /* for subPathExpr */
};

static int too_many(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "too many mounts");
}

/* ---- planning ---- */

static yyjson_val *find_volume(const struct pod *pod, struct tt_str name)
{
    size_t index;
    size_t count;
    yyjson_val *volume;
    yyjson_arr_foreach(yyjson_obj_get(pod->spec, "volumes"), index, count, volume)
    {
        if (tt_str_eq(tt_json_get_str(volume, "name"), name)) {
            return volume;
        }
    }
    return NULL;
}

static int host_path(const struct planner *planner, yyjson_val *volume, const char **ret_path,
                     struct tt_err *err)
{
    char path[VOLUMES_PATH_SIZE] = "";
    struct tt_str given = tt_json_get_str(volume, "hostPath.path");
    int r = TT_OK;
    if (given.len == 0) {
        r = volumes_path(planner->root, planner->context->pod, tt_json_get_str(volume, "name"),
                         path, err);
        given = tt_str_c(path);
    }
    if (r == TT_OK) {
        *ret_path = tt_arena_strndup(planner->arena, given.ptr, given.len);
    }
    return r != TT_OK || *ret_path != NULL ? r : too_many(err);
}

/* Returns the mount's subPath or subPathExpr as the spec has it. Messages quote only this, because
 * an expanded path can contain the value of a Secret. */
static struct tt_str unexpanded_sub_path(yyjson_val *item)
{
    struct tt_str expression = tt_json_get_str(item, "subPathExpr");
    return expression.len > 0 ? expression : tt_json_get_str(item, "subPath");
}

/* Copies `path` without its empty and "." components. Returns NULL without memory. */
static const char *normalize(struct tt_arena *arena, struct tt_str path)
{
    char *out = tt_arena_alloc(arena, path.len + 1);
    size_t size = 0;
    if (out == NULL) {
        return NULL;
    }
    for (struct tt_str name; path.ptr != NULL && tt_str_cut(&path, '/', &name);) {
        if (name.len > 0 && !tt_str_eq_c(name, ".")) {
            memcpy(out + size, name.ptr, name.len);
            size += name.len;
            out[size++] = '/';
        }
    }
    out[size > 0 ? size - 1 : 0] = '\0';
    return out;
}

/* Reports whether `path` is relative and has no ".." component. */
static bool is_local(struct tt_str path)
{
    bool is_valid = !tt_str_starts(path, TT_STR("/"));
    for (struct tt_str name; is_valid && path.ptr != NULL && tt_str_cut(&path, '/', &name);) {
        is_valid = !tt_str_eq_c(name, "..");
    }
    return is_valid;
}

/* Gets the mount's normalized subPath or expanded subPathExpr, or "" for the whole volume. */
static int sub_path_of(const struct planner *planner, yyjson_val *item, const char **ret_path,
                       struct tt_err *err)
{
    struct tt_str plain = tt_json_get_str(item, "subPath");
    struct tt_str expression = tt_json_get_str(item, "subPathExpr");
    const char *path = "";
    if (expression.len > 0) {
        int r = expander_value(planner->variables, expression, &path, err);
        if (r != TT_OK) {
            return r;
        }
        if (strstr(path, "$(") != NULL) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "subPathExpr \"%.*s\" references an undefined variable",
                           TT_STR_ARG(TT_ELIDED(expression, 128)));
        }
        plain = tt_str_c(path);
    }
    path = normalize(planner->arena, plain);
    if (path == NULL) {
        return too_many(err);
    }
    *ret_path = path;
    return is_local(plain)
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "subPath \"%.*s\" is not a path within its volume",
                         TT_STR_ARG(TT_ELIDED(unexpanded_sub_path(item), 128)));
}

static int add_part(const struct planner *planner, yyjson_val *item, yyjson_val *volume,
                    const char *sub_path, struct rt_mount *mount, struct tt_err *err)
{
    struct mount_parts *parts = planner->parts;
    const char **directory = &parts->subpaths.directory;
    if (*directory == NULL) {
        *directory = subpaths_new_directory(planner->arena, parts->directory);
    }
    const char *target = *directory != NULL
                             ? tt_arena_printf(planner->arena, "%s/%zu", *directory, parts->count)
                             : NULL;
    const char *shown = tt_arena_printf(planner->arena, "%.*s",
                                        TT_STR_ARG(TT_ELIDED(unexpanded_sub_path(item), 128)));
    if (target == NULL || shown == NULL) {
        return too_many(err);
    }
    parts->parts[parts->count++] =
        (struct mount_part){.target = target,
                            .volume = mount->host_path,
                            .sub_path = sub_path,
                            .shown = shown,
                            .spec = volume,
                            .may_create = collect_source(volume) == NULL};
    parts->subpaths.mount_count++;
    mount->host_path = target;
    return TT_OK;
}

static int propagation_of(const struct planner *planner, yyjson_val *item, int *ret_propagation,
                          struct tt_err *err)
{
    struct tt_str mode = tt_json_get_str(item, "mountPropagation");
    const struct pod_container *container =
        &planner->context->pod->containers[planner->config->index];
    *ret_propagation = tt_str_eq_c(mode, "Bidirectional")     ? PROPAGATION_BOTH
                       : tt_str_eq_c(mode, "HostToContainer") ? PROPAGATION_FROM_HOST
                                                              : PROPAGATION_PRIVATE;
    if (*ret_propagation == PROPAGATION_BOTH &&
        !yyjson_is_true(tt_json_get(container->spec, "securityContext.privileged"))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "mountPropagation: Bidirectional requires a privileged container");
    }
    if (tt_str_eq_c(tt_json_get_str(item, "recursiveReadOnly"), "Enabled")) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "recursiveReadOnly: Enabled is not supported: submounts cannot be made read-only");
    }
    return TT_OK;
}

static int plan_mount(const struct planner *planner, yyjson_val *item, struct rt_mount *ret_mount,
                      struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(item, "name");
    struct tt_str target = tt_json_get_str(item, "mountPath");
    yyjson_val *volume = find_volume(planner->context->pod, name);
    const char *sub_path = "";
    if (volume == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "volume \"%.*s\" is not in the pod", TT_STR_ARG(name));
    }
    int r = host_path(planner, volume, &ret_mount->host_path, err);
    if (r == TT_OK) {
        r = propagation_of(planner, item, &ret_mount->propagation, err);
    }
    if (r == TT_OK) {
        r = sub_path_of(planner, item, &sub_path, err);
    }
    if (r == TT_OK && sub_path[0] != '\0') {
        r = add_part(planner, item, volume, sub_path, ret_mount, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "volume \"%.*s\"", TT_STR_ARG(name));
    }
    ret_mount->container_path = tt_arena_strndup(planner->arena, target.ptr, target.len);
    ret_mount->read_only = collect_source(volume) != NULL ||
                           yyjson_is_true(yyjson_obj_get(item, "readOnly")) ||
                           yyjson_is_true(tt_json_get(volume, "persistentVolumeClaim.readOnly"));
    const struct mount_point point = {.path = normalize(planner->arena, target),
                                      .source = ret_mount->host_path,
                                      .is_generated =
                                          sub_path[0] == '\0' && collect_source(volume) != NULL};
    planner->parts->points[planner->parts->point_count++] = point;
    return ret_mount->container_path != NULL && point.path != NULL ? TT_OK : too_many(err);
}

int mounts_message_path(const char *root, const char *uid, const char *container, uint32_t attempt,
                        char out[VOLUMES_PATH_SIZE], struct tt_err *err)
{
    char pod[VOLUMES_PATH_SIZE];
    int r = volumes_pod_path(root, uid, pod, err);
    int size = r == TT_OK ? snprintf(out, VOLUMES_PATH_SIZE, "%s/parts/%s.message.%u", pod,
                                     container, attempt)
                          : 0;
    return size < VOLUMES_PATH_SIZE ? r
                                    : TT_FAIL(err, TT_EBADREQUEST, "a path of the pod is too long");
}

void mounts_remove_instance(const char *root, const char *uid, const char *log_directory,
                            const char *container, uint32_t attempt)
{
    char path[VOLUMES_PATH_SIZE + CRI_LOG_PATH_SIZE + 4];
    char log[CRI_LOG_PATH_SIZE];
    cri_log_path(container, attempt, log);
    (void)snprintf(path, sizeof path, "%s/%s.1", log_directory, log);
    (void)unlink(path); /* the rotated log */
    (void)snprintf(path, sizeof path, "%s/%s", log_directory, log);
    (void)unlink(path);
    if (mounts_message_path(root, uid, container, attempt, path, NULL) == TT_OK) {
        (void)unlink(path);
    }
}

static bool is_taken(const struct rt_mount *mounts, size_t count, struct tt_str where)
{
    bool taken = false;
    for (size_t i = 0; i < count && !taken; i++) {
        taken = tt_str_eq_c(where, mounts[i].container_path);
    }
    return taken;
}

/* Adds the pod's hosts file, unless a volume is mounted there or the node's file is sufficient. The
 * runtime's default is a copy of the node's file, which lacks the pod's own name. */
static int plan_hosts(const struct planner *planner, struct rt_mount *mounts, size_t *count,
                      struct tt_err *err)
{
    struct mount_parts *parts = planner->parts;
    const struct pod *pod = planner->context->pod;
    struct tt_str text = TT_STR_NONE;
    bool has_aliases = yyjson_arr_size(yyjson_obj_get(pod->spec, "hostAliases")) > 0;
    if ((pod->host_network && !has_aliases) || is_taken(mounts, *count, TT_STR(HOSTS_FILE))) {
        return TT_OK;
    }
    int r = hosts_file_text(planner->context, HOSTS_FILE, planner->arena, &text, err);
    const char *target = r == TT_OK
                             ? tt_arena_printf(planner->arena, "%s/%s.hosts", parts->directory,
                                               pod->containers[planner->config->index].name)
                             : NULL;
    if (r == TT_OK && target != NULL) {
        parts->parts[parts->count++] = (struct mount_part){.target = target, .text = text};
        mounts[(*count)++] = (struct rt_mount){.host_path = target, .container_path = HOSTS_FILE};
    }
    return r != TT_OK || target != NULL ? r : too_many(err);
}

/* Adds the termination message file, unless a volume is mounted at its path. */
static int plan_message(const struct planner *planner, struct rt_mount *mounts, size_t *count,
                        struct tt_err *err)
{
    struct rt_container_config *config = planner->config;
    const struct pod_container *container = &config->pod->containers[config->index];
    struct tt_str where = tt_json_get_str(container->spec, "terminationMessagePath");
    char path[VOLUMES_PATH_SIZE];
    where = where.len > 0 ? where : TT_STR("/dev/termination-log");
    if (is_taken(mounts, *count, where)) {
        return TT_OK;
    }
    int r = mounts_message_path(planner->root, config->pod->uid, container->name, config->attempt,
                                path, err);
    if (r != TT_OK) {
        return r;
    }
    const char *target = tt_arena_strndup(planner->arena, path, strlen(path));
    const char *container_path = tt_arena_strndup(planner->arena, where.ptr, where.len);
    if (target == NULL || container_path == NULL) {
        return too_many(err);
    }
    config->message_path = target;
    planner->parts->parts[planner->parts->count++] = (struct mount_part){.target = target};
    mounts[(*count)++] = (struct rt_mount){.host_path = target, .container_path = container_path};
    return TT_OK;
}

static int plan_all(const struct planner *planner, yyjson_val *list, struct tt_err *err)
{
    size_t capacity = yyjson_arr_size(list) + 2;
    struct rt_mount *mounts = tt_arena_alloc(planner->arena, capacity * sizeof *mounts);
    struct mount_parts *parts = planner->parts;
    parts->parts = tt_arena_alloc(planner->arena, capacity * sizeof *parts->parts);
    parts->subpaths.sources = tt_arena_alloc(planner->arena, capacity * sizeof(int));
    parts->points = tt_arena_alloc(planner->arena, capacity * sizeof *parts->points);
    if (mounts == NULL || parts->points == NULL || parts->parts == NULL ||
        parts->subpaths.sources == NULL) {
        return too_many(err);
    }
    size_t index;
    size_t max;
    size_t count = 0;
    yyjson_val *item;
    yyjson_arr_foreach(list, index, max, item)
    {
        mounts[count] = (struct rt_mount){.host_path = NULL};
        int r = plan_mount(planner, item, &mounts[count++], err);
        if (r != TT_OK) {
            return r;
        }
    }
    int r = plan_message(planner, mounts, &count, err);
    if (r == TT_OK) {
        r = plan_hosts(planner, mounts, &count, err);
    }
    planner->config->mounts = mounts;
    planner->config->mount_count = count;
    return r;
}

/* Defines the container's variables for subPathExpr. */
static int define_variables(struct expander *variables, const struct rt_container_config *config,
                            struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < config->env_count; i++) {
        r = expander_add(variables, &config->env[i], err);
    }
    return r;
}

int mounts_plan(const char *root, const struct env_context *context, struct tt_arena *arena,
                struct rt_container_config *config, struct mount_parts *ret_parts,
                struct tt_err *err)
{
    yyjson_val *list = yyjson_obj_get(context->pod->containers[config->index].spec, "volumeMounts");
    uint64_t volumes = yyjson_arr_size(yyjson_obj_get(context->pod->spec, "volumes"));
    struct budget budget;
    char pod[VOLUMES_PATH_SIZE];
    *ret_parts = (struct mount_parts){.count = 0};
    budget_init(&budget);
    int r = budget_spend(&budget, yyjson_arr_size(list) * volumes * LOOKUP_WORK, err);
    if (r == TT_OK) {
        r = volumes_pod_path(root, context->pod->uid, pod, err);
    }
    if (r != TT_OK) {
        return r;
    }
    ret_parts->directory = tt_arena_printf(arena, "%s/parts", pod);
    if (ret_parts->directory == NULL) {
        return too_many(err);
    }
    struct expander variables;
    expander_init(&variables, arena);
    const struct planner planner = {root, context, arena, config, ret_parts, &variables};
    r = define_variables(&variables, config, err);
    if (r == TT_OK) {
        r = plan_all(&planner, list, err);
    }
    expander_fini(&variables);
    return r;
}

/* ---- applying ---- */

static bool is_root(int directory)
{
    char link[64], path[2];
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", directory);
    return readlink(link, path, sizeof path) == 1;
}

/* Opens `path` beneath `directory`; neither symlinks nor ".." can escape it. */
static int open_beneath(int directory, const char *path)
{
    /* In the hostPath "/", absolute symlinks such as /var/run stay within the volume. */
    uint64_t scope = is_root(directory) ? RESOLVE_IN_ROOT : RESOLVE_BENEATH;
    const struct open_how how = {.flags = O_PATH | O_CLOEXEC,
                                 .resolve = scope | RESOLVE_NO_MAGICLINKS};
    return (int)syscall(SYS_openat2, directory, path, &how, sizeof how);
}

/* Creates a directory with exactly `mode`, unless it exists. Returns 0 or errno. The mode is set
 * through O_NOFOLLOW, because a container may replace the directory with a symlink. */
static int create_at(int parent, const char *name, mode_t mode)
{
    if (mkdirat(parent, name, PRIVATE_MODE) != 0) {
        return errno == EEXIST ? 0 : errno;
    }
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int failed = fd >= 0 && fchmod(fd, mode) == 0 ? 0 : errno;
    if (fd >= 0) {
        (void)close(fd); /* nothing was written */
    }
    return failed;
}

/* Creates the missing directories of `path`, one at a time. Returns 0 or errno. */
static int create_beneath(int directory, const char *path, mode_t mode)
{
    char part[PATH_MAX];
    int failed = 0;
    size_t done = 0; /* length of the prefix that exists */
    while (failed == 0 && path[done] != '\0') {
        size_t size = strcspn(path + done, "/");
        (void)snprintf(part, sizeof part, "%.*s", (int)(done > 0 ? done - 1 : 0), path);
        int parent = done > 0 ? open_beneath(directory, part) : dup(directory);
        (void)snprintf(part, sizeof part, "%.*s", (int)size, path + done);
        if (parent < 0) {
            return errno;
        }
        failed = create_at(parent, part, mode);
        (void)close(parent); /* nothing was written */
        done += size + (path[done + size] == '/' ? 1 : 0);
    }
    return failed;
}

/* Unmounts and removes `target`. Never recurses, since mounted content belongs to a volume. */
static int remove_target(const char *target, struct tt_err *err)
{
    int r = unmount_all_at(target, err);
    if (r == TT_OK && unlink(target) != 0 && errno != ENOENT && rmdir(target) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "remove %s", target);
    }
    return r;
}

static int create_file(const char *path, struct tt_err *err)
{
    int fd = regular_file_open(AT_FDCWD, path, O_WRONLY | O_CREAT, MESSAGE_MODE);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    int failed = fchmod(fd, MESSAGE_MODE) == 0 ? 0 : errno;
    (void)close(fd); /* nothing was written */
    return failed == 0 ? TT_OK : TT_FAIL_ERRNO(err, failed, "%s", path);
}

static int bind_fd(int fd, const char *target, struct tt_err *err)
{
    char source[64];
    struct stat st;
    (void)snprintf(source, sizeof source, "/proc/self/fd/%d", fd);
    if (fstat(fd, &st) != 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", target);
    }
    int r = remove_target(target, err);
    if (r == TT_OK) {
        r = S_ISDIR(st.st_mode) ? tt_dir_create(target, PRIVATE_MODE, err)
                                : create_file(target, err);
    }
    if (r == TT_OK && mount(source, target, NULL, MS_BIND | MS_REC, NULL) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "bind %s", target);
    }
    return r;
}

static size_t depth_of(const char *path)
{
    size_t depth = 1;
    for (; *path != '\0'; path++) {
        depth += *path == '/';
    }
    return depth;
}

/* Counts `depth` new directories against the pod's limit. Returns 0, or an errno such as
 * EDQUOT. The count is the size of a sparse file in `parts`, so it outlasts the agent. */
static int count_created(const char *parts, size_t depth)
{
    struct stat st;
    TT_AUTO_FREE char *path = tt_xasprintf("%s/.created", parts);
    int fd = regular_file_open(AT_FDCWD, path, O_WRONLY | O_CREAT, 0600);
    if (fd < 0) {
        return errno;
    }
    int failed = fstat(fd, &st) == 0 ? 0 : errno;
    if (failed == 0 && st.st_size + (off_t)depth > CREATED_COUNT_MAX) {
        failed = EDQUOT;
    } else if (failed == 0 && ftruncate(fd, st.st_size + (off_t)depth) != 0) {
        failed = errno;
    }
    (void)close(fd); /* nothing was written */
    return failed;
}

/* Creates the part's subPath in its open `volume`. Returns 0 or errno. */
static int create_sub_path(const char *parts, const struct mount_part *part, int volume)
{
    struct stat st;
    struct statfs fs;
    size_t depth = depth_of(part->sub_path);
    if (!part->may_create || depth > CREATED_DEPTH_MAX) {
        return ENOENT;
    }
    if (fstat(volume, &st) != 0 || fstatfs(volume, &fs) != 0) {
        return errno;
    }
    int failed = fs.f_type == TMPFS_MAGIC ? count_created(parts, depth) : 0;
    return failed != 0 ? failed : create_beneath(volume, part->sub_path, st.st_mode & 07777);
}

/* Mounts the part's open subPath. Takes `fd`. */
static int bind_source(struct subpaths *subpaths, const struct mount_part *part, int fd,
                       struct tt_err *err)
{
    /* Symbolic links can make the real path much longer than the subPath. */
    int r = subpaths_is_too_long(fd)
                ? TT_FAIL_ERRNO(err, ENAMETOOLONG, "subPath \"%s\"", part->shown)
                : bind_fd(fd, part->target, err);
    if (r == TT_OK && part->may_create) { /* containers cannot write to the other volumes */
        subpaths->sources[subpaths->source_count++] = fd;
    } else {
        (void)close(fd); /* O_PATH only */
    }
    return r;
}

/* Reports whether the volume has an optional ConfigMap or Secret. */
static bool has_optional_source(yyjson_val *volume)
{
    bool is_optional = yyjson_is_true(yyjson_obj_get(collect_source(volume), "optional"));
    yyjson_arr_iter sources = yyjson_arr_iter_with(tt_json_get(volume, "projected.sources"));
    for (yyjson_val *source; !is_optional && (source = yyjson_arr_iter_next(&sources)) != NULL;) {
        is_optional = yyjson_is_true(yyjson_obj_get(collect_source(source), "optional"));
    }
    return is_optional;
}

/* Opens the part's missing subPath after creating it, or an empty directory in place of an optional
 * key. That directory is outside the volume, where it would hide a later key. Returns a descriptor,
 * or -1 with errno set. */
static int open_missing(const char *parts, const struct mount_part *part, int volume)
{
    if (has_optional_source(part->spec)) {
        TT_AUTO_FREE char *empty = tt_xasprintf("%s/.empty", parts);
        errno = create_at(AT_FDCWD, empty, PUBLIC_MODE);
        return errno == 0 ? open(empty, O_PATH | O_CLOEXEC) : -1;
    }
    errno = create_sub_path(parts, part, volume);
    return errno == 0 ? open_beneath(volume, part->sub_path) : -1;
}

static int apply_part(struct mount_parts *parts, const struct mount_part *part, struct tt_err *err)
{
    if (part->volume == NULL) {
        const struct atomic_writer_file file = {.bytes = part->text, .mode = HOSTS_MODE};
        return part->text.len > 0 ? atomic_writer_write_file(part->target, &file, err)
                                  : create_file(part->target, err);
    }
    int directory = open(part->volume, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) {
        return TT_FAIL_ERRNO(err, errno, "subPath of %s", part->volume);
    }
    int fd = open_beneath(directory, part->sub_path);
    if (fd < 0 && errno == ENOENT) {
        fd = open_missing(parts->directory, part, directory);
    }
    int failed = fd < 0 ? errno : 0;
    int r = fd >= 0 ? bind_source(&parts->subpaths, part, fd, err)
            : failed == EXDEV
                ? TT_FAIL(err, TT_EBADREQUEST, "subPath \"%s\" escapes its volume", part->shown)
            : failed == ENOENT ? TT_FAIL(err, TT_ENOTFOUND,
                                         "subPath \"%s\" does not exist in its volume", part->shown)
                               : TT_FAIL_ERRNO(err, failed, "subPath \"%s\"", part->shown);
    (void)close(directory); /* nothing was written */
    return r;
}

/* Creates an empty file and its missing parents beneath `directory`. Returns 0 or errno. */
static int create_file_beneath(int directory, const char *path)
{
    const char *slash = strrchr(path, '/');
    TT_AUTO_FREE char *parents =
        tt_str_xdup(slash != NULL ? tt_str(path, (size_t)(slash - path)) : TT_STR("."));
    int failed = create_beneath(directory, parents, PUBLIC_MODE);
    if (failed != 0) {
        return failed;
    }
    int parent = open_beneath(directory, parents);
    if (parent < 0) {
        return errno;
    }
    failed = mknodat(parent, slash != NULL ? slash + 1 : path, S_IFREG | 0444, 0) == 0 ? 0 : errno;
    (void)close(parent); /* O_PATH only */
    return failed;
}

/* Creates `path` in the open generated `volume` as a mount point for `source`, unless it exists.
 * Returns 0 or errno. The volume may have hostile symlinks (ADR 0778). */
static int ensure_mount_point(const char *parts, int volume, const char *path, const char *source)
{
    struct stat st;
    bool is_file = stat(source, &st) == 0 && !S_ISDIR(st.st_mode);
    int existing = open_beneath(volume, path);
    if (existing >= 0) {
        bool has_other_type = fstat(existing, &st) == 0 && S_ISDIR(st.st_mode) == is_file;
        (void)close(existing); /* O_PATH only */
        return !has_other_type ? 0 : is_file ? EISDIR : ENOTDIR;
    }
    int failed = errno == ENOENT ? count_created(parts, depth_of(path)) : errno;
    if (failed != 0) {
        return failed;
    }
    return is_file ? create_file_beneath(volume, path) : create_beneath(volume, path, PUBLIC_MODE);
}

static int fail_mount_point(int failed, struct tt_err *err)
{
    switch (failed) {
    case ENOTDIR:
        return TT_FAIL(err, TT_EBADREQUEST, "the volume has a file where a directory is required");
    case EISDIR:
        return TT_FAIL(err, TT_EBADREQUEST, "the volume has a directory where a file is required");
    case EXDEV:
        return TT_FAIL(err, TT_EBADREQUEST, "a symbolic link escapes the volume");
    case EDQUOT:
        return TT_FAIL(err, TT_ENOSPACE,
                       "the pod's mount points and subPaths exceed %d path components",
                       CREATED_COUNT_MAX);
    default:
        return TT_FAIL_ERRNO(err, failed, "file system error");
    }
}

static int create_mount_point(const char *parts, const struct mount_point *parent,
                              const struct mount_point *point, struct tt_err *err)
{
    const char *path = point->path + strlen(parent->path) + 1;
    if (!atomic_writer_path_valid(path)) {
        return TT_OK; /* the runtime resolves ".." and "..data" */
    }
    int volume = open(parent->source, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int failed = volume < 0 ? errno : ensure_mount_point(parts, volume, path, point->source);
    if (volume >= 0) {
        (void)close(volume); /* O_PATH only */
    }
    int r = failed == 0 ? TT_OK : fail_mount_point(failed, err);
    return r == TT_OK ? TT_OK
                      : TT_WRAP(err, r, "create mount point \"%s\" in the volume at /%s", path,
                                parent->path);
}

/* Returns the innermost mount that contains `path`, at most CREATED_DEPTH_MAX levels up, or
 * NULL. */
static const struct mount_point *find_parent(const struct tt_map *points, const char *path)
{
    const struct mount_point *parent = NULL;
    size_t size = strlen(path);
    for (int depth = 0; parent == NULL && size > 0 && depth < CREATED_DEPTH_MAX;) {
        if (path[--size] == '/') {
            parent = tt_map_get(points, tt_str(path, size));
            depth++;
        }
    }
    return parent;
}

/* Creates the mount points within generated volumes, which are read-only for the runtime. */
static int create_nested_mount_points(const struct mount_parts *parts, struct tt_err *err)
{
    struct tt_map *points = tt_map_new(parts->point_count + 1, NULL);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < parts->point_count; i++) {
        r = tt_map_set(points, tt_str_c(parts->points[i].path), &parts->points[i], err);
    }
    for (size_t i = 0; r == TT_OK && i < parts->point_count; i++) {
        const struct mount_point *point = &parts->points[i];
        const struct mount_point *parent = find_parent(points, point->path);
        if (parent != NULL && parent->is_generated) {
            r = create_mount_point(parts->directory, parent, point, err);
        }
    }
    tt_map_free(points);
    return r;
}

int mounts_apply(struct mount_parts *parts, struct tt_err *err)
{
    int r = parts->directory != NULL ? tt_dir_create(parts->directory, PRIVATE_MODE, err) : TT_OK;
    if (r == TT_OK && parts->subpaths.source_count > 0) { /* applied before */
        r = subpaths_remove(&parts->subpaths, err);
    }
    if (r == TT_OK && parts->subpaths.directory != NULL) {
        r = subpaths_create(&parts->subpaths, err);
    }
    /* The files are listed last but written first, so that no mount waits for the disk. */
    size_t first = parts->subpaths.mount_count;
    for (size_t i = 0; r == TT_OK && i < parts->count; i++) {
        r = apply_part(parts, &parts->parts[(first + i) % parts->count], err);
    }
    return r == TT_OK ? create_nested_mount_points(parts, err) : r;
}

int mounts_remove(const char *root, const char *uid, struct tt_err *err)
{
    char pod[VOLUMES_PATH_SIZE];
    char path[VOLUMES_PATH_SIZE + 8];
    int r = volumes_pod_path(root, uid, pod, err);
    (void)snprintf(path, sizeof path, "%s/parts", r == TT_OK ? pod : "");
    if (r == TT_OK) {
        r = subpaths_remove_pod(root, uid, err);
    }
    DIR *dir = r == TT_OK ? opendir(path) : NULL;
    if (dir == NULL) {
        return r != TT_OK || errno == ENOENT ? r : TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    for (struct dirent *entry = readdir(dir); r == TT_OK && entry != NULL; entry = readdir(dir)) {
        char target[VOLUMES_PATH_SIZE + 8 + 256 + 1];
        (void)snprintf(target, sizeof target, "%s/%s", path, entry->d_name);
        /* A termination message is not a mount, and is read again after the pod has finished. */
        if (entry->d_name[0] != '.' && strstr(entry->d_name, ".message.") == NULL) {
            r = remove_target(target, err);
        }
    }
    (void)closedir(dir);
    return r;
}

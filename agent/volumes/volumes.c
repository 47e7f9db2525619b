/* A plan has one item per volume. Projected volumes carry all of their files; the other kinds
 * create a directory or check a host path. A claim's directory is a symlink to its volume, which
 * outlives the pod.
 *
 * Volumes with a Secret and emptyDirs with medium Memory get their own tmpfs (memory_fs.h), so no
 * secret reaches a disk. Removal first unmounts everything, including mounts that the pod's
 * containers created. */
#include "agent/volumes/volumes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/volumes/collect.h"
#include "agent/volumes/disk_image.h"
#include "agent/volumes/fs_group.h"
#include "agent/volumes/memory_fs.h"
#include "agent/volumes/mounts.h"
#include "agent/volumes/unmount.h"
#include "base/file.h"
#include "model/kinds/storage/claim_name.h"
#include "model/kinds/storage/volume.h"
#include "model/schema/quantity.h"

enum {
    ARENA_CHUNK = 64 << 10,
    ARENA_MAX = 64 << 20,
    PRIVATE_MODE = 0700,
    SHARED_MODE = 0777,
    FILE_MODE = 0644,
    PROJECTED_MODE = 0755,
    NODE_MOUNTS_MAX = 512,      /* per pod; Linux allows 100,000 for the node */
    MOUNT_WORK = 8,             /* cost of checking one volume for a mount */
    SECRET_SIZE_MAX = 32 << 20, /* per volume and per pod; fits old and new content */
    TMPFS_PAGE_SIZE = 4096,
    INODE_SIZE = 1024, /* kernel memory of a file in a tmpfs */
};

enum item_kind { ITEM_PROJECTED, ITEM_EMPTY, ITEM_HOST_PATH, ITEM_CLAIM };
struct item { /* all in the plan's arena */
    enum item_kind kind;
    const char *volume;       /* name, for errors */
    const char *directory;    /* the host path for ITEM_HOST_PATH */
    const char *type;         /* hostPath type, also for claims */
    struct claimed claimed;   /* ITEM_CLAIM: the symlink's target */
    struct collected content; /* ITEM_PROJECTED: files and contents */
    struct tt_err *unknown;   /* why the content is unavailable; NULL if known */
    bool is_read_only;        /* ITEM_CLAIM: for all containers */
    bool in_memory;           /* mounted as tmpfs */
    bool has_token;           /* ITEM_PROJECTED: has a ServiceAccount token */
    uint64_t size_max;        /* tmpfs size; 0 = the kernel's default */
    unsigned group;           /* fsGroup, inherited by new files; 0 = none */
};
struct volumes {
    struct tt_arena *arena;            /* owned; holds items, strings and contents */
    char directory[VOLUMES_PATH_SIZE]; /* the pod's directory */
    struct item *items;                /* in the arena, in spec order */
    size_t item_count;                 /* at most spec.volumes */
    size_t applied_count;              /* the items before the one at which applying continues */
    bool is_memory_full;               /* volumes with secrets keep their content */
    bool keeps_content;                /* see volumes_keep_content */
    bool is_terminating;               /* volumes without a token keep their content */
    bool is_restricted;                /* see volumes_restrict */
    bool has_skipped;                  /* a volume kept its content because of that */
    size_t secret_count;               /* volumes with secrets */
    size_t token_count;                /* those of them that have a token */
    uint64_t secret_size;              /* see volumes_secret_size */
    bool is_in_lane;                   /* images may be changed */
    const char **log_directories;      /* in the arena; absolute, one per container */
    size_t log_count;                  /* at most the pod's containers */
    const char *namespace;             /* in the arena; the pod's */
    const char *provisioned;           /* in the arena; ROOT/volumes/ */
    struct tt_err unenforced;          /* why a new volume did not get an image */
};

static int format(char out[VOLUMES_PATH_SIZE], struct tt_err *err, const char *fmt, ...)
    TT_PRINTF(3, 4);
static int format(char out[VOLUMES_PATH_SIZE], struct tt_err *err, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    int size = vsnprintf(out, VOLUMES_PATH_SIZE, fmt, args);
    va_end(args);
    return size > 0 && size < VOLUMES_PATH_SIZE
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "a path of the pod is too long");
}

/* Checks that a UID or name is a safe path segment, although the API server has validated it. */
static int check_segment(const char *text, struct tt_err *err)
{
    if (text[0] == '\0' || text[0] == '.' || strchr(text, '/') != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "\"%s\" is not a valid path segment", text);
    }
    return TT_OK;
}

int volumes_pod_path(const char *root, const char *uid, char out[VOLUMES_PATH_SIZE],
                     struct tt_err *err)
{
    int r = check_segment(uid, err);
    return r != TT_OK ? r : format(out, err, "%s/pods/%s", root, uid);
}

int volumes_log_path(const char *root, const char *ns, const char *pod, const char *uid,
                     char out[VOLUMES_PATH_SIZE], struct tt_err *err)
{
    int r = check_segment(ns, err);
    if (r == TT_OK) {
        r = check_segment(pod, err);
    }
    if (r == TT_OK) {
        r = check_segment(uid, err);
    }
    int room = NAME_MAX - (int)(strlen(ns) + strlen(uid) + 2); /* for the pod's name */
    return r != TT_OK ? r : format(out, err, "%s/logs/%s_%.*s_%s", root, ns, room, pod, uid);
}

/* Reports whether `name` is that of a symlink in /dev. A pod can make the runtime create those in
 * any host directory (CVE-2026-41579), and would then have the link's target mounted (ADR 0788). */
static bool is_dev_symlink(struct tt_str name)
{
    static const char *const names[] = {"core", "fd", "ptmx", "stderr", "stdin", "stdout"};
    bool is_found = false;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        is_found |= tt_str_eq_c(name, names[i]);
    }
    return is_found;
}

bool volumes_is_runtime_file(const struct dirent *entry)
{
    return entry->d_type == DT_CHR ||
           (entry->d_type == DT_LNK && is_dev_symlink(tt_str_c(entry->d_name)));
}

int volumes_path(const char *root, const struct pod *pod, struct tt_str name,
                 char out[VOLUMES_PATH_SIZE], struct tt_err *err)
{
    TT_AUTO_FREE char *segment = tt_str_xdup(name);
    int r = check_segment(segment, err);
    return r != TT_OK ? r
                      : format(out, err, "%s/pods/%s/volumes/%s%s", root, pod->uid, segment,
                               is_dev_symlink(name) ? "_" : "");
}

/* ---- planning: on the loop ---- */

static int copy_text(struct tt_arena *arena, struct tt_str text, const char **ret,
                     struct tt_err *err)
{
    *ret = tt_arena_strndup(arena, text.ptr ? text.ptr : "", text.len);
    return *ret != NULL ? TT_OK : TT_TOO_LARGE(err, "the volume data of the pod");
}

/* Marks the item's content as unavailable. Apply keeps the existing content, or fails if there is
 * none. */
static int defer_item(struct volumes *plan, struct item *item, const struct tt_err *cause,
                      struct tt_err *err)
{
    item->unknown = tt_arena_alloc(plan->arena, sizeof *item->unknown);
    if (item->unknown == NULL) {
        return TT_TOO_LARGE(err, "the volume data of the pod");
    }
    *item->unknown = *cause;
    return TT_OK;
}

static int plan_claim(struct volumes *plan, const struct env_context *context, yyjson_val *volume,
                      struct item *item, struct tt_err *err)
{
    char name[TT_CLAIM_NAME_SIZE];
    struct claimed claimed;
    struct tt_err cause;
    tt_err_init(&cause);
    item->kind = ITEM_CLAIM;
    item->is_read_only = yyjson_is_true(tt_json_get(volume, "persistentVolumeClaim.readOnly"));
    item->group = pod_fs_group(context->pod);
    int r = context->claims.find(context->claims.ctx, tt_str_c(context->pod->namespace),
                                 tt_claim_name(tt_str_c(context->pod->name), volume, name),
                                 &claimed, &cause);
    if (r == TT_EBUSY) {
        return defer_item(plan, item, &cause, err);
    }
    if (r != TT_OK) {
        if (err != NULL) {
            *err = cause;
        }
        return r;
    }
    item->claimed = claimed;
    r = copy_text(plan->arena, tt_str_c(claimed.directory), &item->claimed.directory, err);
    return r == TT_OK ? copy_text(plan->arena, tt_str_c(claimed.type), &item->type, err) : r;
}

/* Returns the memory that one version of the item's files takes in a tmpfs. */
static uint64_t planned_size(const struct item *item)
{
    uint64_t size = 0;
    for (size_t i = 0; i < item->content.count; i++) {
        const struct atomic_writer_file *file = &item->content.files[i];
        size += (file->bytes.len + TMPFS_PAGE_SIZE - 1) / TMPFS_PAGE_SIZE * TMPFS_PAGE_SIZE +
                INODE_SIZE;
        for (const char *c = file->path; *c != '\0'; c++) {
            size += *c == '/' ? INODE_SIZE : 0;
        }
    }
    return size;
}

static int plan_projected(struct volumes *plan, const struct env_context *context,
                          yyjson_val *volume, struct item *item, struct tt_err *err)
{
    item->kind = ITEM_PROJECTED;
    item->in_memory = collect_is_secret(volume);
    item->size_max = SECRET_SIZE_MAX;
    item->has_token = collect_has_token(volume);
    plan->secret_count += item->in_memory;
    plan->token_count += item->has_token;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = collect_files(context, volume, plan->arena, &item->content, &cause);
    if (r == TT_OK && item->in_memory) {
        plan->secret_size += planned_size(item);
    }
    if (r == TT_EBUSY || r == TT_ENOTFOUND) { /* the other volumes are still updated */
        return defer_item(plan, item, &cause, err);
    }
    if (r != TT_OK && err != NULL) {
        *err = cause;
    }
    return r;
}

static void plan_empty(const struct pod *pod, yyjson_val *source, struct item *item)
{
    struct tt_quantity size;
    int64_t bytes = 0;
    item->kind = ITEM_EMPTY;
    item->in_memory = tt_str_eq_c(tt_json_get_str(source, "medium"), "Memory");
    if (tt_quantity_parse(tt_json_get_str(source, "sizeLimit"), &size) &&
        tt_quantity_value(&size, &bytes) && bytes > 0) {
        item->size_max = (uint64_t)bytes;
    }
    uint64_t limit = (uint64_t)pod_limit(pod, TT_MEMORY);
    if (limit > 0 && (item->size_max == 0 || item->size_max > limit)) {
        item->size_max = limit;
    }
}

static int plan_volume(struct volumes *plan, const char *root, const struct env_context *context,
                       yyjson_val *volume, struct tt_err *err)
{
    char directory[VOLUMES_PATH_SIZE];
    struct item *item = &plan->items[plan->item_count++];
    struct tt_str name = tt_json_get_str(volume, "name");
    yyjson_val *source = yyjson_obj_get(volume, "hostPath");
    *item = (struct item){.kind = ITEM_HOST_PATH};
    int r = volumes_path(root, context->pod, name, directory, err);
    if (r == TT_OK) {
        r = copy_text(plan->arena, name, &item->volume, err);
    }
    if (r == TT_OK && source != NULL) {
        r = copy_text(plan->arena, tt_json_get_str(source, "type"), &item->type, err);
    }
    if (r == TT_OK) {
        struct tt_str path = source != NULL ? tt_json_get_str(source, "path") : tt_str_c(directory);
        r = copy_text(plan->arena, path, &item->directory, err);
    }
    if (r != TT_OK || source != NULL) {
        return r;
    }
    if (collect_source(volume) != NULL) {
        r = plan_projected(plan, context, volume, item, err);
    } else if ((source = yyjson_obj_get(volume, "emptyDir")) != NULL) {
        plan_empty(context->pod, source, item);
        item->group = pod_fs_group(context->pod);
    } else if ((yyjson_obj_get(volume, "persistentVolumeClaim") != NULL ||
                yyjson_obj_get(volume, "ephemeral") != NULL) &&
               context->claims.find != NULL) {
        r = plan_claim(plan, context, volume, item, err);
    } else {
        r = TT_FAIL(err, TT_EBADREQUEST, "unsupported volume type");
    }
    return r != TT_OK ? TT_WRAP(err, r, "volume \"%.*s\"", TT_STR_ARG(name)) : TT_OK;
}

static int plan_logs(struct volumes *plan, const char *root, const struct pod *pod,
                     struct tt_err *err)
{
    char path[VOLUMES_PATH_SIZE];
    int r = volumes_log_path(root, pod->namespace, pod->name, pod->uid, path, err);
    for (size_t i = 0; r == TT_OK && i < pod->container_count; i++) {
        const char *logs = tt_arena_printf(plan->arena, "%s/%s", path, pod->containers[i].name);
        if (logs == NULL) {
            return TT_TOO_LARGE(err, "the volume data of the pod");
        }
        plan->log_directories[plan->log_count++] = logs;
    }
    return r;
}

/* Fails if the pod needs too many mounts on the node: one for each tmpfs and each subPath. */
static int check_mount_count(const struct volumes *plan, const struct pod *pod, struct tt_err *err)
{
    size_t total = 0;
    for (size_t i = 0; i < plan->item_count; i++) {
        total += plan->items[i].in_memory;
    }
    for (size_t i = 0; i < pod->container_count; i++) {
        size_t index, count;
        yyjson_val *mount;
        yyjson_arr_foreach(yyjson_obj_get(pod->containers[i].spec, "volumeMounts"), index, count,
                           mount)
        {
            total += tt_json_get_str(mount, "subPath").len > 0 ||
                     tt_json_get_str(mount, "subPathExpr").len > 0;
        }
    }
    return total <= NODE_MOUNTS_MAX
               ? TT_OK
               : TT_FAIL(
                     err, TT_ETOOLARGE,
                     "the pod has %zu subPath mounts and in-memory volumes, but the limit is %d",
                     total, NODE_MOUNTS_MAX);
}

static int plan_all(const char *root, const struct env_context *context, struct volumes **ret_plan,
                    struct tt_err *err)
{
    const struct pod *pod = context->pod;
    yyjson_val *list = yyjson_obj_get(pod->spec, "volumes");
    TT_AUTO(volumes) plan = TT_NEW(struct volumes);
    plan->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    plan->items = tt_arena_alloc(plan->arena, (yyjson_arr_size(list) + 1) * sizeof *plan->items);
    plan->log_directories =
        tt_arena_alloc(plan->arena, (pod->container_count + 1) * sizeof(const char *));
    plan->is_terminating = pod->is_deleting;
    plan->namespace = tt_arena_printf(plan->arena, "%s", pod->namespace);
    plan->provisioned = tt_arena_printf(plan->arena, "%s/" TT_VOLUME_DIRECTORY, root);
    if (plan->items == NULL || plan->log_directories == NULL || plan->namespace == NULL ||
        plan->provisioned == NULL) {
        return TT_TOO_LARGE(err, "the volume data of the pod");
    }
    int r = volumes_pod_path(root, pod->uid, plan->directory, err);
    size_t index;
    size_t count;
    yyjson_val *volume;
    yyjson_arr_foreach(list, index, count, volume)
    {
        if (r == TT_OK) {
            r = plan_volume(plan, root, context, volume, err);
        }
    }
    if (r == TT_OK) {
        r = check_mount_count(plan, pod, err);
    }
    if (r == TT_OK) {
        r = plan_logs(plan, root, pod, err);
    }
    if (r == TT_OK) {
        *ret_plan = TT_TAKE(plan);
    }
    return r;
}

int volumes_plan(const char *root, const struct env_context *context, struct volumes **ret_plan,
                 struct tt_err *err)
{
    struct budget budget;
    struct env_context budgeted = *context;
    budget_init(&budget);
    budgeted.budget = context->budget != NULL ? context->budget : &budget;
    int r = plan_all(root, &budgeted, ret_plan, err);
    budget_fini(&budget);
    return r;
}

uint64_t volumes_secret_size(const struct volumes *plan)
{
    return plan->secret_size;
}

void volumes_keep_content(struct volumes *plan)
{
    plan->keeps_content = true;
}

void volumes_restrict(struct volumes *plan)
{
    plan->is_restricted = true;
}

void volumes_free(struct volumes *plan)
{
    if (plan == NULL) {
        return;
    }
    for (size_t i = 0; i < plan->item_count; i++) {
        const struct item *item = &plan->items[i];
        for (size_t f = 0; item->in_memory && f < item->content.count; f++) {
            struct tt_str bytes = item->content.files[f].bytes; /* secrets, in the plan's arena */
            explicit_bzero((void *)(uintptr_t)bytes.ptr, bytes.len);
        }
    }
    tt_arena_free(plan->arena);
    tt_free(plan);
}

/* ---- applying: on any thread ---- */

/* Reports whether `mode` matches the hostPath `type`; "" matches anything. */
static bool matches_type(struct tt_str type, mode_t mode)
{
    return type.len == 0 || (tt_str_eq_c(type, "Directory") && S_ISDIR(mode)) ||
           (tt_str_eq_c(type, "File") && S_ISREG(mode)) ||
           (tt_str_eq_c(type, "FileOrCreate") && S_ISREG(mode)) ||
           (tt_str_eq_c(type, "Socket") && S_ISSOCK(mode)) ||
           (tt_str_eq_c(type, "CharDevice") && S_ISCHR(mode)) ||
           (tt_str_eq_c(type, "BlockDevice") && S_ISBLK(mode));
}

static int apply_host_path(const char *path, const char *expected, struct tt_err *err)
{
    struct tt_str type = tt_str_c(expected);
    struct stat st;
    if (tt_str_eq_c(type, "DirectoryOrCreate")) {
        return tt_dir_create(path, 0755, err);
    }
    if (tt_str_eq_c(type, "FileOrCreate")) {
        int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
        if (fd >= 0) {
            (void)close(fd); /* nothing was written */
        }
    }
    if (stat(path, &st) != 0) {
        return type.len == 0 ? tt_dir_create(path, 0755, err)
                             : TT_FAIL_ERRNO(err, errno, "hostPath %s", path);
    }
    return matches_type(type, st.st_mode)
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "hostPath %s is not a %s", path, expected);
}

static int parent_of(const char *path, char out[VOLUMES_PATH_SIZE], struct tt_err *err)
{
    const char *end = strrchr(path, '/');
    return format(out, err, "%.*s", end != NULL ? (int)(end - path) : 0, path);
}

/* Creates a volume as a directory, whose size is checked only now. */
static int create_directory(const struct claimed *claimed, const char *parent, struct tt_err *err)
{
    struct statvfs fs;
    if (statvfs(parent, &fs) != 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", parent);
    }
    uint64_t free_mib = ((uint64_t)fs.f_bavail * fs.f_frsize) >> 20;
    uint64_t size_mib = (uint64_t)(claimed->size > 0 ? claimed->size : 0) >> 20;
    if (free_mib < size_mib) {
        return TT_FAIL(err, TT_ENOSPACE,
                       "the claim requests %llu MiB, but the node has only %llu MiB free",
                       (unsigned long long)size_mib, (unsigned long long)free_mib);
    }
    int r = tt_dir_create(claimed->directory, SHARED_MODE, err);
    return r != TT_OK || chmod(claimed->directory, SHARED_MODE) == 0
               ? r
               : TT_FAIL_ERRNO(err, errno, "%s", claimed->directory);
}

/* Returns TT_OK if a provisioned volume is accessible, or TT_EPENDING if it needs the lane. */
static int check_accessible(const char *directory, struct tt_err *err)
{
    struct stat st;
    return stat(directory, &st) == 0 ? TT_OK : TT_FAIL(err, TT_EPENDING, "it is not mounted yet");
}

/* Creates a provisioned volume if it is new, and mounts it if it has an image. */
static int provision(struct volumes *plan, const struct claimed *claimed, struct tt_err *err)
{
    const struct disk_image_spec spec = {plan->namespace, claimed->size, claimed->options};
    char parent[VOLUMES_PATH_SIZE];
    struct tt_err cause;
    if (!plan->is_in_lane) {
        return check_accessible(claimed->directory, err);
    }
    if (tt_path_exists(claimed->directory) || disk_image_exists(claimed->directory)) {
        return disk_image_mount(claimed->directory, err);
    }
    if (!claimed->is_new) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "its data is missing: %s no longer exists (check that its disk is mounted, "
                       "or delete the claim to start with an empty volume)",
                       claimed->directory);
    }
    int r = parent_of(claimed->directory, parent, err);
    if (r == TT_OK) {
        r = tt_dir_create(parent, PRIVATE_MODE, err);
    }
    if (r != TT_OK || spec.options == NULL || spec.options->volume_percent == 0) {
        return r != TT_OK ? r : create_directory(claimed, parent, err);
    }
    tt_err_init(&cause);
    r = disk_image_create(claimed->directory, &spec, &cause);
    if (r == TT_EUNAVAILABLE) {
        plan->unenforced = cause;
        return create_directory(claimed, parent, err);
    }
    if (r != TT_OK && err != NULL) {
        *err = cause;
    }
    return r;
}

/* Mounts the provisioned volume to which a pod's `link` points. After a reboot, this lets the pod
 * start while the servers are unreachable. */
static int mount_linked(const struct volumes *plan, const char *link, struct tt_err *err)
{
    char target[PATH_MAX] = "";
    bool is_provisioned = readlink(link, target, sizeof target - 1) > 0 &&
                          tt_str_starts(tt_str_c(target), tt_str_c(plan->provisioned)) &&
                          strchr(target + strlen(plan->provisioned), '/') == NULL;
    if (!is_provisioned) {
        return TT_OK;
    }
    return plan->is_in_lane ? disk_image_mount(target, err) : check_accessible(target, err);
}

static int create_parent(const char *path, struct tt_err *err)
{
    char parent[VOLUMES_PATH_SIZE];
    int r = parent_of(path, parent, err);
    return r != TT_OK ? r : tt_dir_create(parent, PROJECTED_MODE, err);
}

static int link_to(const char *target, const char *link, struct tt_err *err)
{
    char current[PATH_MAX];
    ssize_t size = readlink(link, current, sizeof current);
    if (size > 0 && tt_str_eq_c(tt_str(current, (size_t)size), target)) {
        return TT_OK;
    }
    int r = create_parent(link, err);
    if (r == TT_OK && ((size > 0 && unlink(link) != 0) || symlink(target, link) != 0)) {
        r = TT_FAIL_ERRNO(err, errno, "%s", link);
    }
    return r;
}

static int apply_claim(struct volumes *plan, const struct item *item, struct tt_err *err)
{
    const struct claimed *claimed = &item->claimed;
    if (item->unknown != NULL) {
        if (tt_path_exists(item->directory)) {
            return mount_linked(plan, item->directory, err);
        }
        if (err != NULL) {
            *err = *item->unknown;
        }
        return item->unknown->code;
    }
    int r = claimed->is_provisioned ? provision(plan, claimed, err)
                                    : apply_host_path(claimed->directory, item->type, err);
    /* The link exists after the first time, from which the pod may change the mode. */
    bool is_first = r == TT_OK && !tt_path_exists(item->directory);
    if (is_first && claimed->is_provisioned) {
        r = fs_group_apply(claimed->directory, item->group, err);
    } else if (is_first && claimed->is_local && !item->is_read_only) {
        fs_group_apply_static(claimed->directory, item->group, plan->directory);
    }
    return r == TT_OK ? link_to(claimed->directory, item->directory, err) : r;
}

/* Creates an emptyDir, and keeps any later change of its mode. The mode 0 marks it as new. */
static int apply_empty(const struct item *item, struct tt_err *err)
{
    const struct memory_fs_options options = {.size_max = item->size_max, .mode = 0};
    struct stat st;
    int r = create_parent(item->directory, err);
    if (r == TT_OK) {
        r = tt_dir_create(item->directory, 0, err);
    }
    if (r == TT_OK && item->in_memory) {
        r = memory_fs_mount(item->directory, &options, err);
    }
    if (r != TT_OK || (stat(item->directory, &st) == 0 && (st.st_mode & SHARED_MODE) != 0)) {
        return r;
    }
    mode_t mode = SHARED_MODE | (item->group > 0 ? S_ISGID : 0) | (item->in_memory ? S_ISVTX : 0);
    bool ok = (item->group == 0 || chown(item->directory, (uid_t)-1, item->group) == 0) &&
              chmod(item->directory, mode) == 0;
    return ok ? TT_OK : TT_FAIL_ERRNO(err, errno, "%s", item->directory);
}

/* Returns the memory that a volume with secrets occupies. It includes the replaced files that
 * containers keep open, which the kernel charges to the agent. */
static uint64_t used_size(const struct volumes *plan, const struct item *item)
{
    struct stat pod, own;
    struct statvfs fs;
    if (item->kind != ITEM_PROJECTED || !item->in_memory || stat(plan->directory, &pod) != 0 ||
        stat(item->directory, &own) != 0 || own.st_dev == pod.st_dev ||
        statvfs(item->directory, &fs) != 0) {
        return 0;
    }
    return (fs.f_blocks - fs.f_bfree) * fs.f_frsize + (fs.f_files - fs.f_ffree) * INODE_SIZE;
}

static uint64_t secret_memory(const struct volumes *plan)
{
    uint64_t size = 0;
    for (size_t i = 0; i < plan->item_count; i++) {
        size += used_size(plan, &plan->items[i]);
    }
    return size;
}

/* Returns the memory that a volume with secrets may use in a restricted plan. Tokens have their own
 * half of the allowance, so that they rotate however many other volumes the pod has. */
static uint64_t allowance_of(const struct volumes *plan, const struct item *item)
{
    size_t count = item->has_token ? plan->token_count : plan->secret_count - plan->token_count;
    return VOLUMES_SECRET_ALLOWANCE / 2 / count;
}

static int namespace_full(struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOSPACE,
                   "the namespace's volumes with Secrets and tokens occupy more than %d MiB on "
                   "this node: mount fewer or smaller Secrets, or delete pods",
                   VOLUMES_NAMESPACE_SECRETS_MAX >> 20);
}

static bool is_frozen(const struct volumes *plan, const struct item *item)
{
    return plan->keeps_content || (plan->is_terminating && !item->has_token) ||
           (plan->is_memory_full && item->in_memory);
}

static int apply_projected(struct volumes *plan, const struct item *item, struct tt_err *err)
{
    if (is_frozen(plan, item) && atomic_writer_has_content(item->directory)) {
        return TT_OK;
    }
    if (item->unknown != NULL) {
        if (atomic_writer_has_content(item->directory)) {
            return TT_OK;
        }
        if (err != NULL) {
            *err = *item->unknown;
        }
        return item->unknown->code;
    }
    if (plan->is_restricted && item->in_memory &&
        used_size(plan, item) + planned_size(item) > allowance_of(plan, item)) {
        plan->has_skipped = true;
        return atomic_writer_has_content(item->directory) ? TT_OK : namespace_full(err);
    }
    const struct memory_fs_options options = {
        .size_max = item->size_max, .mode = PROJECTED_MODE, .no_exec = true};
    int r = TT_OK;
    if (item->in_memory) {
        r = tt_dir_create(item->directory, PROJECTED_MODE, err);
    }
    if (r == TT_OK && item->in_memory) {
        r = memory_fs_mount(item->directory, &options, err);
    }
    return r == TT_OK ? atomic_writer_commit(item->directory, item->content.files,
                                             item->content.count, err)
                      : r;
}

static int apply_item(struct volumes *plan, const struct item *item, struct tt_err *err)
{
    int r;
    switch (item->kind) {
    case ITEM_PROJECTED:
        r = apply_projected(plan, item, err);
        break;
    case ITEM_EMPTY:
        r = apply_empty(item, err);
        break;
    case ITEM_CLAIM:
        r = apply_claim(plan, item, err);
        break;
    case ITEM_HOST_PATH:
    default:
        r = apply_host_path(item->directory, item->type, err);
        break;
    }
    return r != TT_OK ? TT_WRAP(err, r, "volume \"%s\"", item->volume) : TT_OK;
}

int volumes_apply(struct volumes *plan, struct tt_err *err)
{
    int r = tt_dir_create(plan->directory, PRIVATE_MODE, err);
    if (plan->applied_count == 0) {
        plan->is_memory_full = secret_memory(plan) > SECRET_SIZE_MAX;
    }
    while (r == TT_OK && plan->applied_count < plan->item_count) {
        r = apply_item(plan, &plan->items[plan->applied_count], err);
        plan->applied_count += r == TT_OK;
    }
    plan->secret_size = secret_memory(plan);
    for (size_t i = 0; r == TT_OK && i < plan->log_count; i++) {
        r = tt_dir_create(plan->log_directories[i], PRIVATE_MODE, err);
    }
    return r;
}

int volumes_refresh(struct volumes *plan, struct tt_err *err)
{
    int r = volumes_apply(plan, err);
    while (r == TT_EPENDING) {
        if (err != NULL) {
            tt_err_init(err);
        }
        plan->applied_count++;
        r = volumes_apply(plan, err);
    }
    if (r == TT_OK && plan->is_memory_full) {
        return TT_FAIL(err, TT_ENOSPACE,
                       "the pod's volumes with Secrets and tokens occupy more than %d MiB: close "
                       "the replaced files or restart the pod",
                       SECRET_SIZE_MAX >> 20);
    }
    return r == TT_OK && plan->has_skipped ? namespace_full(err) : r;
}

int volumes_provision(struct volumes *plan, struct tt_err *err)
{
    TT_ASSERT(plan->applied_count < plan->item_count);
    plan->is_in_lane = true;
    int r = apply_item(plan, &plan->items[plan->applied_count], err);
    plan->is_in_lane = false;
    plan->applied_count += r == TT_OK;
    return r;
}

const struct tt_err *volumes_unenforced(const struct volumes *plan)
{
    return plan->unenforced.code != TT_OK ? &plan->unenforced : NULL;
}

/* ---- removal ---- */

/* Removes the log directories that end in `uid`; the pod's name may no longer be known. */
static int remove_logs(const char *root, const char *uid, struct tt_err *err)
{
    char path[VOLUMES_PATH_SIZE];
    int r = format(path, err, "%s/logs", root);
    DIR *dir = r == TT_OK ? opendir(path) : NULL;
    if (dir == NULL) {
        return r;
    }
    for (struct dirent *entry = readdir(dir); r == TT_OK && entry != NULL; entry = readdir(dir)) {
        struct tt_str name = tt_str_c(entry->d_name);
        size_t size = strlen(uid);
        if (name.len > size && name.ptr[name.len - size - 1] == '_' &&
            tt_str_ends(name, tt_str_c(uid))) {
            char logs[VOLUMES_PATH_SIZE];
            r = format(logs, err, "%s/logs/%s", root, entry->d_name);
            if (r == TT_OK) {
                r = tt_dir_remove_tree(logs, err);
            }
        }
    }
    (void)closedir(dir);
    return r;
}

int volumes_remove(const char *root, const char *uid, struct tt_err *err)
{
    char path[VOLUMES_PATH_SIZE];
    int r = volumes_pod_path(root, uid, path, err);
    if (r == TT_OK) {
        r = mounts_remove(root, uid, err);
    }
    if (r == TT_OK) {
        r = unmount_all_below(path, err);
    }
    if (r == TT_OK) {
        r = tt_dir_remove_tree(path, err);
    }
    return r == TT_OK ? remove_logs(root, uid, err) : r;
}

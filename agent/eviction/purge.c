/* Deletes the files of evicted pods without containerd, which cannot stop a container until it can
 * write the container's status to its disk (ADR 0823). */
#include "agent/eviction/eviction_internal.h"

#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/runtime/pod_cgroup.h"
#include "agent/volumes/volumes.h"
#include "base/file.h"
#include "base/log.h"

enum {
    FULL_BYTES = 1 << 20,
    FULL_INODES = 16,
    KILL_POLLS = 50,
    KILL_POLL_US = 10000,
    PROCS_SIZE_MAX = 32 << 20,
    WARNING_MS = 60000,
};

bool eviction_is_imagefs_full(const struct eviction *eviction)
{
    const struct observation bytes = eviction->observed[EVICTION_IMAGEFS];
    const struct observation inodes = eviction->observed[EVICTION_IMAGEFS_INODES];
    return (bytes.capacity > 0 && bytes.available < FULL_BYTES) ||
           (inodes.capacity > 0 && inodes.available < FULL_INODES);
}

/* Kills the processes in the cgroup.procs file at `path`. Returns true if there were none. */
static bool kill_listed(const char *path)
{
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    if (tt_file_read(path, PROCS_SIZE_MAX, &text, NULL) != TT_OK) {
        return false;
    }
    struct tt_str line;
    for (struct tt_str rest = tt_buf_view(&text); rest.len > 0 && tt_str_cut(&rest, '\n', &line);) {
        uint64_t pid;
        if (tt_str_to_u64(line, &pid) && pid > 1) {
            (void)kill((pid_t)pid, SIGKILL); /* the caller reads the file again */
        }
    }
    return text.len == 0;
}

/* Kills the pod's processes. Returns true if it is certain that none is left. */
static bool kill_pod(const struct counters_host *host, const struct pod_usage *usage)
{
    char cgroup[POD_CGROUP_SIZE];
    pod_cgroup_path(usage->pod, cgroup);
    TT_AUTO_FREE char *cgroups = tt_xasprintf("%s{,/*,/*/*}", cgroup);
    TT_AUTO_FREE char *pattern = counters_procs_path(host, cgroups);
    for (int poll = 0; poll < KILL_POLLS; poll++) {
        glob_t found = {0};
        bool has_cgroup = glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found) == 0;
        bool is_empty = true;
        for (size_t i = 0; i < found.gl_pathc; i++) {
            is_empty &= kill_listed(found.gl_pathv[i]);
        }
        globfree(&found);
        if (is_empty) {
            return has_cgroup || usage->running_count == 0;
        }
        (void)usleep(KILL_POLL_US);
    }
    return false;
}

/* Removes a tree, and stores the error in `err` unless that already has one. */
static void remove_tree(const char *dir, const char *suffix, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s%s", dir, suffix);
    TT_IGNORE(tt_dir_remove_tree(path, err->code == TT_OK ? err : NULL));
}

static void purge_runtime_files(const struct pod_usage *usage, const char *image_fs,
                                struct tt_err *err)
{
    for (size_t i = 0; i < usage->directory_count; i++) {
        const char *name = usage->directories[i].name;
        char dir[PATH_MAX];
        usage_runtime_path(image_fs, name, dir);
        if (dir[0] == '\0') {
            return;
        }
        if (tt_str_starts(tt_str_c(name), TT_STR(USAGE_SNAPSHOTS))) {
            remove_tree(dir, "/fs", err);
        } else if (tt_str_starts(tt_str_c(name), TT_STR(USAGE_CONTAINERS))) {
            remove_tree(dir, "/volumes", err);
        } else {
            remove_tree(dir, "/resolv.conf", err);
            remove_tree(dir, "/hostname", err);
        }
    }
}

static void purge_pod_files(const struct pod *pod, const char *root, struct tt_err *err)
{
    char dir[VOLUMES_PATH_SIZE];
    yyjson_arr_iter volumes = yyjson_arr_iter_with(yyjson_obj_get(pod->spec, "volumes"));
    for (yyjson_val *volume; (volume = yyjson_arr_iter_next(&volumes)) != NULL;) {
        if (yyjson_is_obj(yyjson_obj_get(volume, "emptyDir")) &&
            volumes_path(root, pod, tt_json_get_str(volume, "name"), dir, NULL) == TT_OK) {
            remove_tree(dir, "", err);
        }
    }
    if (volumes_log_path(root, pod->namespace, pod->name, pod->uid, dir, NULL) == TT_OK) {
        remove_tree(dir, "", err);
    }
    /* The pattern skips the hidden directories, in which a concurrent start mounts subpaths. */
    if (volumes_pod_path(root, pod->uid, dir, NULL) == TT_OK) {
        TT_AUTO_FREE char *pattern = tt_xasprintf("%s/parts/*", dir);
        glob_t found = {0};
        (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* no match is fine */
        for (size_t i = 0; i < found.gl_pathc; i++) {
            remove_tree(found.gl_pathv[i], "", err);
        }
        globfree(&found);
    }
}

/* Kills the pod and deletes as many of its files as possible. Returns the first error. */
static int purge_pod(const struct eviction *eviction, const struct pod_usage *usage,
                     struct tt_err *err)
{
    if (!kill_pod(&eviction->host, usage)) {
        return TT_FAIL(err, TT_EBUSY, "cannot confirm that the pod's processes have exited");
    }
    purge_runtime_files(usage, eviction->storage.image_fs, err);
    purge_pod_files(usage->pod, eviction->config.root, err);
    return err->code;
}

void eviction_purge_stuck(struct eviction *eviction)
{
    for (size_t i = 0; i < eviction->scanned.count && !eviction->is_stopped; i++) {
        const struct pod_usage *usage = &eviction->scanned.items[i];
        struct tt_err err;
        tt_err_init(&err);
        if (usage->is_stuck && purge_pod(eviction, usage, &err) != TT_OK &&
            eviction->scan_began_ms >= eviction->purge_warning_due_ms) {
            eviction->purge_warning_due_ms = eviction->scan_began_ms + WARNING_MS;
            TT_LOG(TT_LOG_WARN, "eviction", "failed to delete an evicted pod's files; will retry",
                   TT_F_C("namespace", usage->pod->namespace), TT_F_C("name", usage->pod->name),
                   TT_F_ERR(&err));
        }
    }
}

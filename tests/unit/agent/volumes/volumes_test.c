/* Tests that volumes with secrets are kept in memory, updated atomically and removed completely,
 * and that file jobs are serialized per pod. Tests that mount are skipped without root, a private
 * mount namespace and a disk-backed directory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "agent/volumes/disk_image.h"
#include "agent/volumes/files.h"
#include "agent/volumes/memory_fs.h"
#include "agent/volumes/unmount.h"
#include "agent/volumes/volumes.h"
#include "base/file.h"

static const char pod_json[] =
    "{\"metadata\":{\"name\":\"p\",\"namespace\":\"shop\",\"uid\":\"u-1\"},\"spec\":{"
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"volumeMounts\":[{\"name\":\"keys\","
    "\"mountPath\":\"/keys\"}]}],\"volumes\":["
    "{\"name\":\"keys\",\"secret\":{\"secretName\":\"s\",\"defaultMode\":256}},"
    "{\"name\":\"both\",\"projected\":{\"sources\":[{\"configMap\":{\"name\":\"m\"}},"
    "{\"secret\":{\"name\":\"s\"}}]}},"
    "{\"name\":\"access\",\"projected\":{\"sources\":[{\"serviceAccountToken\":{"
    "\"path\":\"token\",\"audience\":\"vault\",\"expirationSeconds\":900}},"
    "{\"configMap\":{\"name\":\"m\"}}]}},"
    "{\"name\":\"plain\",\"configMap\":{\"name\":\"m\"}},"
    "{\"name\":\"fast\",\"emptyDir\":{\"medium\":\"Memory\",\"sizeLimit\":\"1Mi\"}},"
    "{\"name\":\"empty\",\"emptyDir\":{}}]}}";

struct fixture {
    char root[64];
    struct pod *pod;
    struct tt_arena *arena;
    const char *secret; /* base64 Secret value; NULL if has not been fetched yet */
    const char *token;  /* ServiceAccount token; NULL if not issued yet */
};

static int get_token(void *ctx, const struct token_spec *params, struct tt_str *ret_token,
                     struct tt_err *err)
{
    const struct fixture *f = ctx;
    assert_string_equal(params->pod->uid, "u-1");
    assert_true(tt_str_eq_c(params->audience, "vault"));
    assert_int_equal(params->expiration_s, 900);
    *ret_token = tt_str_c(f->token);
    return f->token != NULL ? TT_OK : TT_FAIL(err, TT_EBUSY, "not there yet");
}

static enum ref_state get(void *ctx, enum pod_object_kind kind, struct tt_str ns,
                          struct tt_str name, yyjson_val **ret_object)
{
    struct fixture *f = ctx;
    yyjson_doc *doc = NULL;
    char *json;
    (void)name; /* one object of each kind */
    assert_true(tt_str_eq_c(ns, "shop"));
    if (kind == POD_SECRET && f->secret == NULL) {
        return REF_UNKNOWN;
    }
    json = kind == POD_SECRET
               ? tt_arena_printf(f->arena,
                                 "{\"data\":{\"token\":\"%s\",\".vault-versions\":\"e30=\"}}",
                                 f->secret)
               : tt_arena_printf(f->arena, "{\"data\":{\"word\":\"plain\"}}");
    assert_non_null(json);
    assert_int_equal(tt_json_read(f->arena, tt_str_c(json), &doc, NULL), TT_OK);
    *ret_object = yyjson_doc_get_root(doc);
    return REF_PRESENT;
}

/* Reports whether `path` is disk-backed. A directory that is already in memory gets no mount, and
 * /tmp is a tmpfs on some systems. */
static bool is_on_a_disk(const char *path)
{
    struct statfs fs;
    return statfs(path, &fs) == 0 && fs.f_type != TMPFS_MAGIC && fs.f_type != RAMFS_MAGIC;
}

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    const char *base = !is_on_a_disk("/tmp") && is_on_a_disk("/var/tmp") ? "/var/tmp" : "/tmp";
    (void)snprintf(f->root, sizeof f->root, "%s/tutti-volumes-XXXXXX", base);
    assert_non_null(mkdtemp(f->root));
    f->arena = tt_arena_new(1 << 16, 1 << 20);
    assert_int_equal(pod_new(tt_str_c(pod_json), &f->pod, NULL), TT_OK);
    f->secret = "b25l"; /* "one" */
    f->token = "first.token";
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    TT_IGNORE(volumes_remove(f->root, "u-1", NULL));
    TT_IGNORE(unmount_all_below(f->root, NULL));
    TT_IGNORE(tt_dir_remove_tree(f->root, NULL));
    pod_unref(f->pod);
    tt_arena_free(f->arena);
    tt_free(f);
    return 0;
}

static int prepare(struct fixture *f, struct tt_err *err)
{
    const struct env_context context = {.pod = f->pod,
                                        .refs = {get, f},
                                        .tokens = {get_token, f},
                                        .node_name = "n1",
                                        .host_ip = "127.0.0.1",
                                        .pod_ip = ""};
    TT_AUTO(volumes) plan = NULL;
    int r = volumes_plan(f->root, &context, &plan, err);
    return r == TT_OK ? volumes_apply(plan, err) : r;
}

static void path_of(const struct fixture *f, const char *below, char out[256])
{
    (void)snprintf(out, 256, "%s/pods/u-1/volumes/%s", f->root, below);
}

static void assert_holds(const struct fixture *f, const char *below, const char *text)
{
    char path[256];
    struct tt_buf bytes;
    path_of(f, below, path);
    assert_int_equal(tt_file_read(path, 1 << 16, &bytes, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&bytes), text));
    tt_buf_fini(&bytes);
}

static bool in_memory(const struct fixture *f, const char *below)
{
    char path[256];
    struct statfs fs;
    path_of(f, below, path);
    assert_int_equal(statfs(path, &fs), 0);
    return fs.f_type == TMPFS_MAGIC;
}

static void needs_mounts(const struct fixture *f)
{
    if (!is_on_a_disk(f->root)) {
        print_message("skipped: /tmp and /var/tmp lie in memory\n");
        skip();
    }
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        print_message("skipped: no mount namespace of the test's own\n");
        skip();
    }
}

static void secrets_are_kept_in_memory(void **state)
{
    struct fixture *f = *state;
    struct statvfs fs;
    struct stat st;
    char path[256];
    needs_mounts(f);
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_true(in_memory(f, "keys"));
    assert_true(in_memory(f, "both"));
    assert_true(in_memory(f, "fast"));
    assert_false(in_memory(f, "plain"));
    assert_false(in_memory(f, "empty"));
    assert_holds(f, "keys/token", "one");
    assert_holds(f, "both/token", "one");
    assert_holds(f, "both/word", "plain");
    path_of(f, "keys/.vault-versions", path);
    assert_int_equal(lstat(path, &st), -1);
    path_of(f, "keys/token", path);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0400);
    assert_int_equal(statvfs(path, &fs), 0);
    assert_true((fs.f_flag & ST_NOEXEC) && (fs.f_flag & ST_NOSUID) && (fs.f_flag & ST_NODEV));
    path_of(f, "fast", path);
    assert_int_equal(statvfs(path, &fs), 0);
    assert_int_equal(fs.f_blocks * fs.f_frsize, 1 << 20);
    assert_false(fs.f_flag & ST_NOEXEC);
}

static void a_changed_secret_replaces_the_old_in_the_same_mount(void **state)
{
    struct fixture *f = *state;
    struct stat before;
    struct stat after;
    char path[256];
    needs_mounts(f);
    path_of(f, "keys", path);
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_int_equal(stat(path, &before), 0);
    f->secret = "dHdv"; /* "two" */
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_holds(f, "keys/token", "two");
    assert_int_equal(stat(path, &after), 0);
    assert_true(before.st_dev == after.st_dev); /* containers keep using this mount */
    f->secret = NULL;                           /* the servers are unavailable */
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_holds(f, "keys/token", "two");
}

static void token_is_in_memory_and_replaced_on_renewal(void **state)
{
    struct fixture *f = *state;
    struct stat st;
    char path[256];
    needs_mounts(f);
    f->token = NULL;
    assert_int_equal(prepare(f, NULL), TT_EBUSY);
    f->token = "first.token";
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_true(in_memory(f, "access"));
    assert_holds(f, "access/token", "first.token");
    path_of(f, "access/token", path);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0644); /* images can run as any user */
    f->token = "second.token";
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_holds(f, "access/token", "second.token");
    f->token = NULL; /* the agent restarted during a server outage */
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_holds(f, "access/token", "second.token");
}

static void token_is_private_if_the_pod_names_its_user(void **state)
{
    static const struct {
        const char *pod, *container; /* members of their securityContext */
        unsigned mode, user;
    } cases[] = {{"\"runAsUser\":1000", "", 0600, 1000},
                 {"\"runAsUser\":1000,\"fsGroup\":5", "\"runAsUser\":7", 0640, 0},
                 {"", "\"runAsUser\":7", 0644, 0}};
    struct fixture *f = *state;
    struct stat st;
    char path[256];
    needs_mounts(f);
    path_of(f, "access/token", path);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *json = tt_arena_printf(
            f->arena,
            "{\"metadata\":{\"name\":\"p\",\"namespace\":\"shop\",\"uid\":\"u-1\"},\"spec\":{"
            "\"securityContext\":{%s},\"containers\":[{\"name\":\"c\",\"image\":\"i\"},"
            "{\"name\":\"d\",\"image\":\"i\",\"securityContext\":{%s}}],%s",
            cases[i].pod, cases[i].container, strstr(pod_json, "\"volumes\""));
        pod_unref(f->pod);
        assert_int_equal(pod_new(tt_str_c(json), &f->pod, NULL), TT_OK);
        assert_int_equal(prepare(f, NULL), TT_OK);
        assert_int_equal(stat(path, &st), 0);
        assert_int_equal(st.st_mode & 0777, cases[i].mode);
        assert_int_equal(st.st_uid, cases[i].user);
    }
}

static void secret_left_on_disk_is_removed(void **state)
{
    struct fixture *f = *state;
    char path[256];
    needs_mounts(f);
    path_of(f, "keys", path);
    assert_int_equal(tt_dir_create(path, 0755, NULL), TT_OK);
    path_of(f, "keys/old", path);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("leak"), 0600, NULL), TT_OK);
    assert_int_equal(prepare(f, NULL), TT_OK);
    path_of(f, "keys", path);
    assert_int_equal(umount(path), 0); /* nothing remains under the mount */
    path_of(f, "keys/old", path);
    assert_false(tt_path_exists(path));
}

static void removal_deletes_mounts_and_files(void **state)
{
    struct fixture *f = *state;
    char path[256];
    needs_mounts(f);
    assert_int_equal(prepare(f, NULL), TT_OK);
    path_of(f, "keys", path);
    const struct memory_fs_options more = {.mode = 0700};
    assert_int_equal(mount("tmpfs", path, "tmpfs", 0, NULL), 0); /* a second layer */
    assert_int_equal(memory_fs_mount(path, &more, NULL), TT_OK);
    assert_int_equal(volumes_remove(f->root, "u-1", NULL), TT_OK);
    (void)snprintf(path, sizeof path, "%s/pods/u-1", f->root);
    assert_false(tt_path_exists(path));
    assert_int_equal(volumes_remove(f->root, "u-1", NULL), TT_OK); /* removal is idempotent */
}

/* Simulates mountPropagation: Bidirectional, with shared host directories of which one contains a
 * mount. */
static void removal_keeps_sources_of_container_mounts(void **state)
{
    struct fixture *f = *state;
    char path[256];
    char node[128];
    char kept[160];
    needs_mounts(f);
    (void)snprintf(node, sizeof node, "%s/a node\\", f->root); /* mount lists escape spaces */
    (void)snprintf(kept, sizeof kept, "%s/disk", node);
    assert_int_equal(tt_dir_create(kept, 0700, NULL), TT_OK);
    assert_int_equal(mount(f->root, f->root, NULL, MS_BIND, NULL), 0);
    assert_int_equal(mount(NULL, f->root, NULL, MS_SHARED, NULL), 0);
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_int_equal(mount("tmpfs", kept, "tmpfs", 0, NULL), 0);
    (void)snprintf(kept, sizeof kept, "%s/disk/kept", node);
    assert_int_equal(tt_file_write_atomic(kept, TT_STR("data"), 0600, NULL), TT_OK);
    path_of(f, "empty/a b/c", path);
    assert_int_equal(tt_dir_create(path, 0700, NULL), TT_OK);
    assert_int_equal(mount(node, path, NULL, MS_BIND | MS_REC, NULL), 0);
    path_of(f, "empty", path); /* shadows the previous mount */
    assert_int_equal(mount(node, path, NULL, MS_BIND | MS_REC, NULL), 0);
    path_of(f, "empty/disk/kept", path);
    assert_true(tt_path_exists(path));
    assert_int_equal(volumes_remove(f->root, "u-1", NULL), TT_OK);
    (void)snprintf(path, sizeof path, "%s/pods/u-1", f->root);
    assert_false(tt_path_exists(path));
    assert_true(tt_path_exists(kept));
    assert_int_equal(umount2(f->root, MNT_DETACH), 0);
}

static void an_unknown_secret_is_waited_for(void **state)
{
    struct fixture *f = *state;
    struct tt_err err;
    tt_err_init(&err);
    f->secret = NULL;
    assert_int_equal(prepare(f, &err), TT_EBUSY);
    assert_non_null(strstr(tt_err_cause(&err), "secret \"s\" has not been fetched yet"));
}

/* ---- jobs ---- */

/* PODS equals the number of jobs that run concurrently. Each pod's jobs are submitted
 * consecutively. */
enum { PODS = 3, JOBS_PER_POD = 4, JOBS = PODS * JOBS_PER_POD };

/* ---- claims ---- */

struct fake_claim {
    struct claimed claimed; /* the claim's volume */
    bool is_known;          /* the servers have reported the claim */
    bool is_unenforced;     /* output: the volume was created without a limit */
};

static int find_claim(void *ctx, struct tt_str ns, struct tt_str claim, struct claimed *ret_claimed,
                      struct tt_err *err)
{
    const struct fake_claim *fake_claim = ctx;
    assert_true(tt_str_eq_c(ns, "shop") && tt_str_eq_c(claim, "own"));
    *ret_claimed = fake_claim->claimed;
    return fake_claim->is_known ? TT_OK : TT_FAIL(err, TT_EBUSY, "has not been fetched yet");
}

static int prepare_claim(const struct fixture *f, const struct pod *pod,
                         struct fake_claim *fake_claim)
{
    const struct env_context context = {.pod = pod, .claims = {find_claim, fake_claim}};
    TT_AUTO(volumes) plan = NULL;
    int r = volumes_plan(f->root, &context, &plan, NULL);
    r = r == TT_OK ? volumes_apply(plan, NULL) : r;
    fake_claim->is_unenforced = plan != NULL && volumes_unenforced(plan) != NULL;
    return r;
}

static const char claim_pod_json[] =
    "{\"metadata\":{\"name\":\"p\",\"namespace\":\"shop\",\"uid\":\"u-1\"},\"spec\":{"
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],\"volumes\":[{\"name\":\"data\","
    "\"persistentVolumeClaim\":{\"claimName\":\"own\"}}]}}";

static void claimed_volume_outlives_pod(void **state)
{
    struct fixture *f = *state;
    struct fake_claim fake_claim = {
        .claimed = {.type = "", .is_provisioned = true, .is_new = true, .size = INT64_MAX}};
    struct pod *pod;
    char directory[128];
    char path[256];
    assert_int_equal(pod_new(tt_str_c(claim_pod_json), &pod, NULL), TT_OK);
    (void)snprintf(directory, sizeof directory, "%s/volumes/v1", f->root);
    fake_claim.claimed.directory = directory;
    assert_int_equal(prepare_claim(f, pod, &fake_claim), TT_EBUSY);
    fake_claim.is_known = true;
    assert_int_equal(prepare_claim(f, pod, &fake_claim), TT_ENOSPACE);
    assert_false(tt_path_exists(directory));
    fake_claim.claimed.size = 1;
    assert_int_equal(prepare_claim(f, pod, &fake_claim), TT_OK);
    path_of(f, "data/word", path);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("kept"), 0600, NULL), TT_OK);
    fake_claim.is_known = false; /* servers unavailable: the volume stays usable */
    assert_int_equal(prepare_claim(f, pod, &fake_claim), TT_OK);
    assert_holds(f, "data/word", "kept");
    assert_int_equal(volumes_remove(f->root, "u-1", NULL), TT_OK);
    (void)snprintf(path, sizeof path, "%s/word", directory);
    assert_true(tt_path_exists(path));
    /* A missing directory, for example on an unmounted disk, is not recreated. */
    fake_claim = (struct fake_claim){
        .claimed = {.directory = directory, .type = "", .is_provisioned = true}, .is_known = true};
    assert_int_equal(prepare_claim(f, pod, &fake_claim), TT_OK);
    assert_int_equal(volumes_remove(f->root, "u-1", NULL), TT_OK);
    assert_int_equal(tt_dir_remove_tree(directory, NULL), TT_OK);
    assert_int_equal(prepare_claim(f, pod, &fake_claim), TT_ENOTFOUND);
    assert_false(tt_path_exists(directory));
    pod_unref(pod);
}

/* ---- images ---- */

enum { MIB = 1 << 20 };
static const struct eviction_options limits = {
    .hard = {[EVICTION_NODEFS] = {.amount = 16 * MIB, .ppm = -1}}, .volume_percent = 50};

static const char *in_volumes(const struct fixture *f, const char *below)
{
    return tt_arena_printf(f->arena, "%s/volumes/%s", f->root, below);
}

/* Puts the volumes on a disk of 64 MiB, and returns a new claim of 8 MiB for the fixture's pod. */
static struct fake_claim small_disk(struct fixture *f)
{
    needs_mounts(f);
    if (access("/dev/loop-control", W_OK) != 0 || access("/sbin/mke2fs", X_OK) != 0) {
        print_message("skipped: no loop devices or no mke2fs\n");
        skip();
    }
    assert_int_equal(mkdir(in_volumes(f, ""), 0700), 0);
    assert_int_equal(mount("none", in_volumes(f, ""), "tmpfs", 0, "size=64m"), 0);
    pod_unref(f->pod);
    assert_int_equal(pod_new(tt_str_c(claim_pod_json), &f->pod, NULL), TT_OK);
    return (struct fake_claim){.claimed = {.directory = in_volumes(f, "v1"),
                                           .type = "",
                                           .is_provisioned = true,
                                           .is_new = true,
                                           .size = 8 * MIB,
                                           .options = &limits},
                               .is_known = true};
}

/* Writes a file until its file system is full, syncs it and returns its size. */
static int64_t fill(const char *path)
{
    static const char block[1 << 16];
    int64_t size = 0;
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    for (ssize_t written; (written = write(fd, block, sizeof block)) > 0;) {
        size += written;
    }
    assert_int_equal(errno, ENOSPC);
    assert_int_equal(fsync(fd), 0);
    assert_int_equal(close(fd), 0);
    return size;
}

/* Removes an image, and retries while another program, such as udev, has its device open. */
static int remove_image(const char *path)
{
    int r = TT_EBUSY;
    for (time_t end = time(NULL) + 60; r == TT_EBUSY && time(NULL) < end; (void)sched_yield()) {
        r = disk_image_remove(path, NULL);
    }
    return r;
}

static void volume_holds_its_capacity_even_on_a_full_disk(void **state)
{
    struct fixture *f = *state;
    struct fake_claim claim = small_disk(f);
    struct statvfs fs;
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_false(claim.is_unenforced);
    assert_false(tt_path_exists(in_volumes(f, "v1/lost+found")));
    assert_in_range(fill(in_volumes(f, "filler")), 48 * MIB, 52 * MIB);
    assert_in_range(fill(in_volumes(f, "v1/file")), 7 * MIB, 8 * MIB);
    assert_int_equal(statvfs(in_volumes(f, "v1"), &fs), 0);
    assert_in_range(fs.f_files, 512, 1024);
}

static void image_is_mounted_again(void **state)
{
    struct fixture *f = *state;
    struct fake_claim claim = small_disk(f);
    const char *word = in_volumes(f, "v1/word"), *point = in_volumes(f, ".images/v1/mount");
    struct stat held, mounted;
    /* An image that a crash left incomplete is replaced. */
    assert_int_equal(tt_dir_create(point, 0700, NULL), TT_OK);
    assert_int_equal(
        tt_file_write_atomic(in_volumes(f, ".images/v1/image"), TT_STR("x"), 0600, NULL), TT_OK);
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_int_equal(tt_file_write_atomic(word, TT_STR("kept"), 0600, NULL), TT_OK);
    /* A file system that is still in use keeps its device. */
    int fd = open(word, O_RDONLY | O_CLOEXEC);
    assert_int_equal(umount2(point, MNT_DETACH), 0);
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_true(fstat(fd, &held) == 0 && stat(word, &mounted) == 0 &&
                held.st_dev == mounted.st_dev);
    assert_int_equal(close(fd), 0);
    /* After a reboot, nothing can be written until the mount, which does not need the servers. */
    assert_int_equal(umount(point), 0);
    assert_int_equal(tt_file_write_atomic(word, TT_STR("lost"), 0600, NULL), TT_ENOTFOUND);
    claim.is_known = false;
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_holds(f, "data/word", "kept");
    /* A missing image is not replaced. */
    assert_int_equal(remove_image(claim.claimed.directory), TT_OK);
    claim.is_known = true;
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_ENOTFOUND);
}

static void namespace_gets_a_share_of_the_disk(void **state)
{
    struct fixture *f = *state;
    struct disk_image_spec spec = {.namespace = "shop", .capacity = 6 * MIB, .options = &limits};
    (void)small_disk(f); /* the share is 24 MiB, and each image has 10 MiB */
    assert_int_equal(disk_image_create(in_volumes(f, "a"), &spec, NULL), TT_OK);
    assert_int_equal(disk_image_create(in_volumes(f, "b"), &spec, NULL), TT_OK);
    assert_int_equal(disk_image_create(in_volumes(f, "c"), &spec, NULL), TT_ENOSPACE);
    assert_false(tt_path_exists(in_volumes(f, "c")));
    int fd = open(in_volumes(f, "b"), O_RDONLY | O_CLOEXEC);
    assert_int_equal(disk_image_remove(in_volumes(f, "b"), NULL), TT_EBUSY);
    assert_int_equal(disk_image_create(in_volumes(f, "c"), &spec, NULL), TT_ENOSPACE);
    assert_int_equal(close(fd), 0);
    assert_int_equal(remove_image(in_volumes(f, "b")), TT_OK);
    spec.capacity = INT64_MAX;
    assert_int_equal(disk_image_create(in_volumes(f, "c"), &spec, NULL), TT_ENOSPACE);
    spec.capacity = 11 * MIB;
    assert_int_equal(disk_image_create(in_volumes(f, "c"), &spec, NULL), TT_ENOSPACE);
    spec.namespace = "other";
    assert_int_equal(disk_image_create(in_volumes(f, "c"), &spec, NULL), TT_OK);
}

static void node_without_loop_devices_uses_a_directory(void **state)
{
    struct fixture *f = *state;
    struct fake_claim claim = small_disk(f);
    assert_int_equal(mount("none", "/dev", "tmpfs", 0, NULL), 0);
    int r = prepare_claim(f, f->pod, &claim);
    assert_int_equal(umount("/dev"), 0);
    assert_int_equal(r, TT_OK);
    assert_true(claim.is_unenforced);
    assert_int_equal(tt_file_write_atomic(in_volumes(f, "v1/word"), TT_STR("kept"), 0600, NULL),
                     TT_OK);
    /* An existing directory stays one. */
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_holds(f, "data/word", "kept");
    assert_false(tt_path_exists(in_volumes(f, ".images/v1")));
}

struct jobs {
    struct tt_loop *loop;
    struct files files;
    struct files_job job[JOBS];
    int order[PODS]; /* next expected job of each pod */
    size_t done;
    pthread_barrier_t together; /* waits for one job of each pod */
    pthread_mutex_t lock;       /* guards inside and overlapped */
    int inside[PODS];           /* jobs running now */
    bool overlapped;            /* two jobs of one pod ran concurrently */
};

static int fail_odd(struct files_job *job, struct tt_err *err)
{
    struct jobs *jobs = job->ctx;
    int *inside = &jobs->inside[(job - jobs->job) / JOBS_PER_POD];
    (void)pthread_mutex_lock(&jobs->lock);
    jobs->overlapped = jobs->overlapped || ++*inside > 1;
    (void)pthread_mutex_unlock(&jobs->lock);
    (void)pthread_barrier_wait(&jobs->together); /* forces maximum concurrency */
    (void)pthread_mutex_lock(&jobs->lock);
    --*inside;
    (void)pthread_mutex_unlock(&jobs->lock);
    return (job - jobs->job) % 2 == 0 ? TT_OK : TT_FAIL(err, TT_EIO, "odd");
}

static void job_done(struct files_job *job, const struct tt_err *err)
{
    struct jobs *jobs = job->ctx;
    int number = (int)(job - jobs->job);
    assert_int_equal(number % JOBS_PER_POD, jobs->order[number / JOBS_PER_POD]++);
    assert_int_equal(err != NULL, number % 2);
    if (++jobs->done == JOBS) {
        assert_true(files_idle(&jobs->files));
        tt_loop_stop(jobs->loop);
    }
}

static void submit(void *ctx)
{
    struct jobs *jobs = ctx;
    files_init(&jobs->files, jobs->loop);
    for (int i = 0; i < JOBS; i++) {
        jobs->job[i] = (struct files_job){.work = fail_odd, .done = job_done, .ctx = jobs};
        (void)snprintf(jobs->job[i].pod, sizeof jobs->job[i].pod, "pod-%d", i / JOBS_PER_POD);
        files_run(&jobs->files, &jobs->job[i]);
    }
    assert_false(files_idle(&jobs->files));
    assert_int_equal(jobs->done, 0); /* never completes synchronously */
}

static void jobs_of_a_pod_keep_their_order(void **state)
{
    (void)state;
    struct jobs *jobs = TT_NEW(struct jobs);
    assert_int_equal(pthread_barrier_init(&jobs->together, NULL, PODS), 0);
    assert_int_equal(pthread_mutex_init(&jobs->lock, NULL), 0);
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = submit, .ctx = jobs};
    jobs->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(jobs->loop);
    assert_int_equal(jobs->done, JOBS);
    assert_false(jobs->overlapped);
    tt_loop_free(jobs->loop);
    (void)pthread_barrier_destroy(&jobs->together);
    (void)pthread_mutex_destroy(&jobs->lock);
    tt_free(jobs);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void mounts_on_the_node_are_limited(void **state)
{
    struct fixture *f = *state;
    for (int sub_paths = 511; sub_paths <= 512; sub_paths++) {
        TT_AUTO_BUF struct tt_buf json;
        TT_AUTO(volumes) plan = NULL;
        tt_buf_init(&json, 1 << 20);
        tt_buf_c(&json,
                 "{\"metadata\":{\"name\":\"p\",\"namespace\":\"shop\",\"uid\":\"u-1\"},\"spec\":{"
                 "\"volumes\":[{\"name\":\"v\",\"emptyDir\":{\"medium\":\"Memory\"}}],"
                 "\"containers\":[{\"name\":\"c\",\"volumeMounts\":[{\"name\":\"v\"}");
        for (int i = 0; i < sub_paths; i++) {
            tt_buf_printf(&json, ",{\"name\":\"v\",\"%s\":\"a\"}",
                          i % 2 ? "subPath" : "subPathExpr");
        }
        tt_buf_c(&json, "]}]}}");
        pod_unref(f->pod);
        assert_int_equal(pod_new(tt_buf_view(&json), &f->pod, NULL), TT_OK);
        const struct env_context context = {.pod = f->pod};
        assert_int_equal(volumes_plan(f->root, &context, &plan, NULL),
                         sub_paths == 511 ? TT_OK : TT_ETOOLARGE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(mounts_on_the_node_are_limited),
        TEST(secrets_are_kept_in_memory),
        TEST(claimed_volume_outlives_pod),
        TEST(volume_holds_its_capacity_even_on_a_full_disk),
        TEST(image_is_mounted_again),
        TEST(namespace_gets_a_share_of_the_disk),
        TEST(node_without_loop_devices_uses_a_directory),
        TEST(a_changed_secret_replaces_the_old_in_the_same_mount),
        TEST(token_is_in_memory_and_replaced_on_renewal),
        TEST(token_is_private_if_the_pod_names_its_user),
        TEST(secret_left_on_disk_is_removed),
        TEST(removal_deletes_mounts_and_files),
        TEST(removal_keeps_sources_of_container_mounts),
        TEST(an_unknown_secret_is_waited_for),
        cmocka_unit_test(jobs_of_a_pod_keep_their_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Tests that volumes with secrets are kept in memory, updated atomically and removed completely,
 * and that provisioned volumes keep their data. Tests that mount are skipped without root, a
 * private mount namespace and a disk-backed directory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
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
#include "agent/volumes/loop_device.h"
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
    bool is_secret_missing;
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
                          struct tt_str name, const struct ref_object **ret_object)
{
    struct fixture *f = ctx;
    yyjson_doc *doc = NULL;
    char *json;
    (void)name; /* one object of each kind */
    assert_true(tt_str_eq_c(ns, "shop"));
    if (kind == POD_SECRET && f->is_secret_missing) {
        return REF_ABSENT;
    }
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
    *ret_object = ref_object_new(f->arena, yyjson_doc_get_root(doc));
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
    /* A terminating pod receives only tokens. */
    f->secret = "b25l"; /* "one" */
    f->is_secret_missing = false;
    assert_int_equal(prepare(f, NULL), TT_OK);
    f->pod->is_deleting = true;
    f->token = "third.token";
    f->secret = "dHdv"; /* "two" */
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_holds(f, "access/token", "third.token");
    assert_holds(f, "keys/token", "one");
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

/* ---- claims ---- */

struct fake_claim {
    struct claimed claimed; /* the claim's volume */
    bool is_known;          /* the servers have reported the claim */
    bool needed_lane;       /* output */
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
    if (r == TT_OK) {
        r = volumes_apply(plan, NULL);
    }
    fake_claim->needed_lane = r == TT_EPENDING;
    if (r == TT_EPENDING && (r = volumes_provision(plan, NULL)) == TT_OK) {
        r = volumes_apply(plan, NULL);
    }
    fake_claim->is_unenforced = plan != NULL && volumes_unenforced(plan) != NULL;
    return r;
}

static const char claim_pod_json[] =
    "{\"metadata\":{\"name\":\"p\",\"namespace\":\"shop\",\"uid\":\"u-1\"},\"spec\":{"
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],\"volumes\":[{\"name\":\"data\","
    "\"persistentVolumeClaim\":{\"claimName\":\"own\"}}]}}";

static void refresh_skips_a_volume_that_needs_the_lane(void **state)
{
    struct fixture *f = *state;
    TT_AUTO_FREE char *directory = tt_xasprintf("%s/volumes/v1", f->root);
    struct fake_claim claim = {
        .claimed = {.type = "", .is_provisioned = true, .is_new = true, .directory = directory},
        .is_known = true};
    struct pod *pod;
    assert_int_equal(pod_new(tt_str_c(claim_pod_json), &pod, NULL), TT_OK);
    const struct env_context context = {.pod = pod, .claims = {find_claim, &claim}};
    struct volumes *plan = NULL;
    assert_int_equal(volumes_plan(f->root, &context, &plan, NULL), TT_OK);
    assert_int_equal(volumes_refresh(plan, NULL), TT_OK);
    assert_false(tt_path_exists(directory));
    volumes_free(plan);
    pod_unref(pod);
}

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

/* Prepares the claim, and retries while its image is being checked. */
static int prepare_checked(const struct fixture *f, struct fake_claim *claim)
{
    int r = TT_EBUSY;
    for (time_t end = time(NULL) + 60; r == TT_EBUSY && time(NULL) < end; (void)sched_yield()) {
        r = prepare_claim(f, f->pod, claim);
    }
    return r;
}

/* Unmounts the image of v1 as a reboot does, and waits until its device is released. */
static void detach_image(const struct fixture *f)
{
    bool is_attached = true;
    assert_int_equal(umount(in_volumes(f, ".images/v1/mount")), 0);
    const char *image = in_volumes(f, ".images/v1/image");
    for (time_t end = time(NULL) + 60; is_attached && time(NULL) < end; (void)sched_yield()) {
        assert_int_equal(loop_device_is_attached(image, &is_attached, NULL), TT_OK);
    }
    assert_false(is_attached);
}

/* Creates the volume v1 with a file, and detaches its image. */
static struct fake_claim used_volume(struct fixture *f)
{
    struct fake_claim claim = small_disk(f);
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_int_equal(tt_file_write_atomic(in_volumes(f, "v1/word"), TT_STR("kept"), 0600, NULL),
                     TT_OK);
    detach_image(f);
    return claim;
}

static void volume_holds_its_capacity_even_on_a_full_disk(void **state)
{
    struct fixture *f = *state;
    struct fake_claim claim = small_disk(f);
    struct statvfs fs;
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_false(claim.is_unenforced);
    assert_true(claim.needed_lane);
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_false(claim.needed_lane);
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
        tt_file_write_atomic(in_volumes(f, ".images/v1/image.new"), TT_STR("x"), 0600, NULL),
        TT_OK);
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
    assert_int_equal(prepare_checked(f, &claim), TT_OK);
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

static void shortage_of_loop_devices_does_not_fall_back(void **state)
{
    struct fixture *f = *state;
    struct fake_claim claim = small_disk(f);
    struct stat control;
    assert_int_equal(stat("/dev/loop-control", &control), 0);
    /* A static /dev that has a node, but none for the next free device. */
    assert_int_equal(mount("none", "/dev", "tmpfs", 0, NULL), 0);
    bool ok = mknod("/dev/loop-control", S_IFCHR | 0600, control.st_rdev) == 0 &&
              symlink("missing", "/dev/loop99999") == 0;
    int r = prepare_claim(f, f->pod, &claim);
    assert_int_equal(umount("/dev"), 0);
    assert_true(ok);
    assert_int_equal(r, TT_ENOSPACE);
    assert_false(tt_path_exists(in_volumes(f, "v1")));
}

static void lost_symlink_and_mount_point_are_restored(void **state)
{
    struct fixture *f = *state;
    struct fake_claim claim = used_volume(f);
    for (int i = 0; i < 3; i++) {
        claim.claimed.is_new = i > 0;                   /* the status is lost too */
        claim.claimed.options = i < 2 ? &limits : NULL; /* images are now disabled */
        assert_int_equal(unlink(in_volumes(f, "v1")), 0);
        assert_int_equal(rmdir(in_volumes(f, ".images/v1/mount")), 0);
        assert_int_equal(prepare_checked(f, &claim), TT_OK);
        assert_holds(f, "data/word", "kept");
        detach_image(f);
    }
}

/* Overwrites a byte of the image of v1, and returns its previous value. */
static char poke(const struct fixture *f, off_t offset, char value)
{
    char previous = 0;
    int fd = open(in_volumes(f, ".images/v1/image"), O_RDWR | O_CLOEXEC);
    assert_true(pread(fd, &previous, 1, offset) == 1 && pwrite(fd, &value, 1, offset) == 1);
    assert_int_equal(close(fd), 0);
    return previous;
}

static void damaged_image_is_kept_until_it_is_repaired(void **state)
{
    enum { MAGIC_OFFSET = 1024 + 0x38 };
    struct fixture *f = *state;
    struct fake_claim claim = used_volume(f);
    const struct disk_image_spec spec = {"shop", MIB, &limits};
    char magic = poke(f, MAGIC_OFFSET, 0);
    assert_int_equal(unlink(in_volumes(f, "v1")), 0);
    assert_int_equal(prepare_checked(f, &claim), TT_ECORRUPT);
    assert_int_equal(disk_image_create(in_volumes(f, "v1"), &spec, NULL), TT_EEXISTS);
    (void)poke(f, MAGIC_OFFSET, magic);
    assert_int_equal(prepare_checked(f, &claim), TT_OK);
    assert_holds(f, "data/word", "kept");
}

static void slow_check_delays_only_its_own_volume(void **state)
{
    struct fixture *f = *state;
    struct fake_claim claim = used_volume(f);
    const struct disk_image_spec spec = {"other", MIB, &limits};
    const char *program = in_volumes(f, "slow"), *gate = in_volumes(f, "gate");
    const char *script = tt_arena_printf(f->arena, "#!/bin/sh\nread line <%s\nexit 1\n", gate);
    assert_int_equal(tt_file_write_atomic(program, tt_str_c(script), 0700, NULL), TT_OK);
    assert_int_equal(mkfifo(gate, 0600), 0);
    int fd = open(gate, O_RDWR | O_CLOEXEC);
    assert_int_equal(mount(program, "/sbin/e2fsck", NULL, MS_BIND, NULL), 0);
    const int results[] = {prepare_claim(f, f->pod, &claim), prepare_claim(f, f->pod, &claim)};
    int removed = disk_image_remove(in_volumes(f, "v1"), NULL);
    int created = disk_image_create(in_volumes(f, "v2"), &spec, NULL);
    assert_int_equal(write(fd, "\n", 1), 1); /* ends one check */
    int r = prepare_checked(f, &claim);
    assert_int_equal(close(fd), 0);
    assert_int_equal(umount2("/sbin/e2fsck", MNT_DETACH), 0);
    assert_true(results[0] == TT_EBUSY && results[1] == TT_EBUSY && removed == TT_EBUSY);
    assert_int_equal(created, TT_OK);
    assert_int_equal(r, TT_OK);
    assert_holds(f, "data/word", "kept");
}

static void image_inherits_the_restrictions_of_its_disk(void **state)
{
    const unsigned long all = ST_NOSUID | ST_NODEV | ST_NOEXEC;
    struct fixture *f = *state;
    struct fake_claim claim = small_disk(f);
    struct statvfs fs;
    assert_int_equal(prepare_claim(f, f->pod, &claim), TT_OK);
    assert_true(statvfs(in_volumes(f, "v1"), &fs) == 0 && (fs.f_flag & all) == 0);
    detach_image(f);
    assert_int_equal(mount(NULL, in_volumes(f, ""), NULL,
                           MS_REMOUNT | MS_BIND | MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL),
                     0);
    assert_int_equal(prepare_checked(f, &claim), TT_OK);
    assert_true(statvfs(in_volumes(f, "v1"), &fs) == 0 && (fs.f_flag & all) == all);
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

static void missing_secret_affects_only_its_volumes(void **state)
{
    struct fixture *f = *state;
    needs_mounts(f);
    f->is_secret_missing = true;
    assert_int_equal(prepare(f, NULL), TT_ENOTFOUND);
    f->is_secret_missing = false;
    assert_int_equal(prepare(f, NULL), TT_OK);
    f->is_secret_missing = true;
    f->token = "second.token";
    assert_int_equal(prepare(f, NULL), TT_OK);
    assert_holds(f, "keys/token", "one");
    assert_holds(f, "access/token", "second.token");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(mounts_on_the_node_are_limited),
        TEST(secrets_are_kept_in_memory),
        TEST(refresh_skips_a_volume_that_needs_the_lane),
        TEST(claimed_volume_outlives_pod),
        TEST(volume_holds_its_capacity_even_on_a_full_disk),
        TEST(image_is_mounted_again),
        TEST(namespace_gets_a_share_of_the_disk),
        TEST(node_without_loop_devices_uses_a_directory),
        TEST(shortage_of_loop_devices_does_not_fall_back),
        TEST(lost_symlink_and_mount_point_are_restored),
        TEST(damaged_image_is_kept_until_it_is_repaired),
        TEST(slow_check_delays_only_its_own_volume),
        TEST(image_inherits_the_restrictions_of_its_disk),
        TEST(a_changed_secret_replaces_the_old_in_the_same_mount),
        TEST(token_is_in_memory_and_replaced_on_renewal),
        TEST(token_is_private_if_the_pod_names_its_user),
        TEST(secret_left_on_disk_is_removed),
        TEST(removal_deletes_mounts_and_files),
        TEST(removal_keeps_sources_of_container_mounts),
        TEST(an_unknown_secret_is_waited_for),
        TEST(missing_secret_affects_only_its_volumes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

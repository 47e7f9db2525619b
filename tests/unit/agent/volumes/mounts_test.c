/* Tests subPath mounts: they stay inside their volume, are created when missing and are cleaned up
 * completely. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/pod/dns_config.h"
#include "agent/volumes/atomic_writer.h"
#include "agent/volumes/mounts.h"
#include "base/file.h"

struct fixture {
    char root[64]; /* the agent's data directory */
    char host[96]; /* host directory, mounted as the volume "h" */
    struct tt_arena *arena;
    struct pod *pod;
    struct rt_container_config config;
    struct mount_parts parts;
    struct tt_err err;
};

static int setup(void **state)
{
    struct fixture *f = tt_xcalloc(1, sizeof *f);
    (void)snprintf(f->root, sizeof f->root, "/tmp/tutti-mounts-XXXXXX");
    assert_non_null(mkdtemp(f->root));
    (void)snprintf(f->host, sizeof f->host, "%s/host", f->root);
    assert_int_equal(tt_dir_create(f->host, 0755, NULL), TT_OK);
    f->arena = tt_arena_new(64 << 10, 16 << 20);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    TT_IGNORE(mounts_remove(f->root, "u", NULL));
    TT_IGNORE(tt_dir_remove_tree(f->root, NULL));
    pod_unref(f->pod);
    tt_arena_free(f->arena);
    tt_free(f);
    return 0;
}

/* Plans the mounts of a pod whose only container mounts the volume "h". `mount` and `spec` hold
 * additional JSON members of the mount and the pod spec. */
static int plan(struct fixture *f, const char *mount, const char *spec)
{
    static const struct rt_env env[] = {{"POD", "p-1"}};
    char json[1024];
    int size =
        snprintf(json, sizeof json,
                 "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},\"spec\":{"
                 "%s\"volumes\":[{\"name\":\"h\",\"hostPath\":{\"path\":\"%s\"}}],"
                 "\"containers\":[{\"name\":\"c\",\"volumeMounts\":[{\"name\":\"h\","
                 "\"mountPath\":\"/m\"%s}]}]}}",
                 spec, f->host, mount);
    pod_unref(f->pod);
    f->pod = NULL;
    tt_err_init(&f->err);
    assert_int_equal(pod_new(tt_str(json, (size_t)size), &f->pod, NULL), TT_OK);
    const struct env_context context = {.pod = f->pod, .host_ip = "10.0.0.1", .pod_ip = "10.1.0.7"};
    f->config = (struct rt_container_config){.pod = f->pod, .env = env, .env_count = 1};
    return mounts_plan(f->root, &context, f->arena, &f->config, &f->parts, &f->err);
}

static void assert_same_file(const char *a, const char *b)
{
    struct stat x;
    struct stat y;
    assert_int_equal(stat(a, &x), 0);
    assert_int_equal(stat(b, &y), 0);
    assert_int_equal(x.st_ino, y.st_ino);
}

static void subpath_is_created_bound_and_outlives_pod(void **state)
{
    struct fixture *f = *state;
    char path[160];
    char parts[160];
    if (geteuid() != 0 || mount(f->host, f->host, NULL, MS_BIND, NULL) != 0) {
        print_message("skipped: mounting needs root\n");
        skip();
    }
    assert_int_equal(umount2(f->host, MNT_DETACH), 0);
    assert_int_equal(plan(f, ",\"subPathExpr\":\"logs/$(POD)/x\"", ""), TT_OK);
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK);
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK); /* as for a container restart */
    (void)snprintf(path, sizeof path, "%s/logs/p-1/x", f->host);
    assert_same_file(path, f->config.mounts[0].host_path);
    (void)snprintf(path, sizeof path, "%s/logs/p-1/x/kept", f->host);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("data"), 0600, NULL), TT_OK);
    assert_int_equal(mounts_remove(f->root, "u", &f->err), TT_OK);
    assert_true(tt_path_exists(path));
    (void)snprintf(parts, sizeof parts, "%s/pods/u/parts", f->root);
    assert_int_equal(unlink(f->config.message_path), 0); /* only the message remains */
    assert_int_equal(rmdir(parts), 0);
    assert_int_equal(mounts_remove(f->root, "u", &f->err), TT_OK);
}

/* Uses a hostPath volume that contains a mounted disk, with shared propagation as under systemd. */
static void mounts_below_subpath_stay_mounted(void **state)
{
    struct fixture *f = *state;
    char disk[160];
    char kept[192];
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        print_message("skipped: no mount namespace of the test's own\n");
        skip();
    }
    (void)snprintf(disk, sizeof disk, "%s/part/disk", f->host);
    (void)snprintf(kept, sizeof kept, "%s/kept", disk);
    assert_int_equal(tt_dir_create(disk, 0755, NULL), TT_OK);
    assert_int_equal(mount(f->root, f->root, NULL, MS_BIND, NULL), 0);
    assert_int_equal(mount(NULL, f->root, NULL, MS_SHARED, NULL), 0);
    assert_int_equal(mount("tmpfs", disk, "tmpfs", 0, NULL), 0);
    assert_int_equal(tt_file_write_atomic(kept, TT_STR("data"), 0600, NULL), TT_OK);
    assert_int_equal(plan(f, ",\"subPath\":\"part\"", ""), TT_OK);
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK);
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK); /* as for a container restart */
    assert_true(tt_path_exists(kept));
    assert_int_equal(mounts_remove(f->root, "u", &f->err), TT_OK);
    assert_true(tt_path_exists(kept));
    assert_int_equal(umount2(f->root, MNT_DETACH), 0);
}

static void symlink_cannot_escape_volume(void **state)
{
    struct fixture *f = *state;
    static const char *const targets[] = {"/", "/etc", "..", "../..", "/proc/self/root"};
    for (size_t i = 0; i < sizeof targets / sizeof targets[0]; i++) {
        char link[160];
        char text[512];
        (void)snprintf(link, sizeof link, "%s/out", f->host);
        (void)unlink(link);
        assert_int_equal(symlink(targets[i], link), 0);
        assert_int_equal(plan(f, ",\"subPath\":\"out/etc\"", ""), TT_OK);
        assert_int_equal(mounts_apply(&f->parts, &f->err), TT_EBADREQUEST);
        (void)tt_err_format(&f->err, text, sizeof text);
        assert_non_null(strstr(text, "escapes its volume"));
    }
}

struct swapper {
    pthread_t thread;
    char part[160]; /* directory that the agent creates */
    char link[160]; /* symlink that points outside the volume */
    atomic_bool should_stop;
};

/* Keeps swapping the newly created directory with a symlink, as a container of the pod could at any
 * time. */
static void *swap(void *ctx)
{
    struct swapper *swapper = ctx;
    while (!atomic_load(&swapper->should_stop)) {
        (void)renameat2(AT_FDCWD, swapper->part, AT_FDCWD, swapper->link, RENAME_EXCHANGE);
    }
    return NULL;
}

static void symlink_swapped_for_new_subpath_is_not_followed(void **state)
{
    enum { ROUNDS = 500 }; /* the race needed 20 to 300 rounds */
    struct fixture *f = *state;
    struct swapper swapper = {.should_stop = false};
    struct stat st = {.st_mode = 0};
    char kept[160];
    (void)snprintf(kept, sizeof kept, "%s/kept", f->root);
    (void)snprintf(swapper.part, sizeof swapper.part, "%s/part", f->host);
    (void)snprintf(swapper.link, sizeof swapper.link, "%s/link", f->host);
    assert_int_equal(tt_file_write_atomic(kept, TT_STR("x"), 0600, NULL), TT_OK);
    assert_int_equal(plan(f, ",\"subPath\":\"part\"", ""), TT_OK);
    for (int i = 0; i < ROUNDS; i++) {
        TT_IGNORE(tt_dir_remove_tree(swapper.link, NULL));
        assert_int_equal(symlink(kept, swapper.link), 0);
        atomic_store(&swapper.should_stop, false);
        assert_int_equal(pthread_create(&swapper.thread, NULL, swap, &swapper), 0);
        TT_IGNORE(mounts_apply(&f->parts, &f->err)); /* the symlink is rejected or came too late */
        atomic_store(&swapper.should_stop, true);
        assert_int_equal(pthread_join(swapper.thread, NULL), 0);
        TT_IGNORE(mounts_remove(f->root, "u", NULL));
        TT_IGNORE(tt_dir_remove_tree(swapper.part, NULL));
        assert_int_equal(stat(kept, &st), 0);
        assert_int_equal(st.st_mode & 0777, 0600);
    }
}

static void invalid_mounts_are_rejected_at_planning(void **state)
{
    struct fixture *f = *state;
    static const char *const invalid[] = {",\"subPath\":\"a/../../x\"",
                                          ",\"subPath\":\"/x\"",
                                          ",\"subPath\":\"./..\"",
                                          ",\"subPath\":\"a/../../x\"",
                                          ",\"subPathExpr\":\"$(NONE)\"",
                                          ",\"mountPropagation\":\"Bidirectional\"",
                                          ",\"recursiveReadOnly\":\"Enabled\""};
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        assert_int_equal(plan(f, invalid[i], ""), TT_EBADREQUEST);
    }
}

/* The variable could come from a Secret. */
static void errors_do_not_quote_expanded_variables(void **state)
{
    struct fixture *f = *state;
    char link[160];
    assert_int_equal(plan(f, ",\"subPathExpr\":\"/$(POD)\"", ""), TT_EBADREQUEST);
    assert_string_equal(tt_err_cause(&f->err),
                        "subPath \"/$(POD)\" is not a path within its volume");
    (void)snprintf(link, sizeof link, "%s/out", f->host);
    assert_int_equal(symlink("/", link), 0);
    assert_int_equal(plan(f, ",\"subPathExpr\":\"out/$(POD)\"", ""), TT_OK);
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_EBADREQUEST);
    assert_string_equal(tt_err_cause(&f->err), "subPath \"out/$(POD)\" escapes its volume");
}

static void host_aliases_are_added_to_hosts_file(void **state)
{
    struct fixture *f = *state;
    struct tt_buf text;
    assert_int_equal(plan(f, "",
                          "\"hostAliases\":[{\"ip\":\"10.9.9.9\",\"hostnames\":[\"db\","
                          "\"db.example\"]}],"),
                     TT_OK);
    assert_string_equal(f->config.mounts[2].container_path, "/etc/hosts");
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK);
    assert_int_equal(tt_file_read(f->config.mounts[2].host_path, 4096, &text, NULL), TT_OK);
    assert_non_null(strstr(text.ptr, "10.1.0.7\tp\n"));
    assert_non_null(strstr(text.ptr, "10.9.9.9\tdb\tdb.example\n"));
    tt_buf_fini(&text);
}

static void a_pod_finds_its_own_names_in_its_hosts_file(void **state)
{
    struct fixture *f = *state;
    struct tt_buf text;
    assert_int_equal(plan(f, "", "\"hostname\":\"db-0\",\"subdomain\":\"db\","), TT_OK);
    assert_int_equal(f->config.mount_count, 3);
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK);
    assert_int_equal(tt_file_read(f->config.mounts[2].host_path, 4096, &text, NULL), TT_OK);
    assert_non_null(strstr(text.ptr, "10.1.0.7\tdb-0.db.d.svc.cluster.local\tdb-0\n"));
    tt_buf_fini(&text);
    assert_int_equal(plan(f, "", "\"hostNetwork\":true,"), TT_OK);
    assert_int_equal(f->config.mount_count, 2); /* the node's hosts file is used */
}

static void dns_config_extends_or_replaces_node_resolver(void **state)
{
    struct fixture *f = *state;
    char path[160];
    (void)snprintf(path, sizeof path, "%s/resolv.conf", f->root);
    assert_int_equal(tt_file_write_atomic(
                         path, TT_STR("# x\nnameserver\t1.1.1.1 # y\nsearch a\tb\n"), 0600, NULL),
                     TT_OK);
    assert_int_equal(plan(f, "", ""), TT_OK);
    assert_null(dns_config(f->arena, f->pod, NULL, path));
    const char *more = "\"dnsConfig\":{\"nameservers\":[\"9.9.9.9\"],\"options\":[{\"name\":"
                       "\"ndots\",\"value\":\"3\"},{\"name\":\"rotate\"}]},";
    assert_int_equal(plan(f, "", more), TT_OK);
    const Tutti__Cri__DNSConfig *dns = dns_config(f->arena, f->pod, NULL, path);
    assert_int_equal(dns->n_servers, 2);
    assert_string_equal(dns->servers[1], "9.9.9.9");
    assert_int_equal(dns->n_searches, 2);
    assert_string_equal(dns->options[0], "ndots:3");
    assert_string_equal(dns->options[1], "rotate");
    assert_int_equal(plan(f, "",
                          "\"dnsPolicy\":\"None\",\"dnsConfig\":{\"nameservers\":["
                          "\"9.9.9.9\"]},"),
                     TT_OK);
    dns = dns_config(f->arena, f->pod, NULL, path);
    assert_int_equal(dns->n_servers, 1);
    assert_int_equal(dns->n_searches, 0);
    /* The cluster's name server replaces a loopback resolver. */
    assert_int_equal(plan(f, "", "\"dnsPolicy\":\"Default\","), TT_OK);
    dns = dns_config(f->arena, f->pod, "10.96.0.10", path);
    assert_int_equal(dns->n_servers, 1);
    assert_string_equal(dns->servers[0], "1.1.1.1");
    assert_int_equal(tt_file_write_atomic(path, TT_STR("nameserver 127.0.0.53\n"), 0600, NULL),
                     TT_OK);
    dns = dns_config(f->arena, f->pod, "10.96.0.10", path);
    assert_int_equal(dns->n_servers, 1);
    assert_string_equal(dns->servers[0], "10.96.0.10");
}

static void deep_subpath_is_not_created(void **state)
{
    struct fixture *f = *state;
    TT_AUTO_FREE char *first = tt_xasprintf("%s/a", f->host);
    assert_int_equal(plan(f, ",\"subPath\":\"a/b/c/d/e/f/g/h/i/j/k/l/m/n/o/p/q\"", ""), TT_OK);
    assert_int_equal(mounts_apply(&f->parts, &f->err), TT_ENOTFOUND);
    assert_false(tt_path_exists(first));
}

static void a_pod_gets_a_limited_number_of_new_subpaths_in_memory(void **state)
{
    struct fixture *f = *state;
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        print_message("skipped: no mount namespace of the test's own\n");
        skip();
    }
    TT_AUTO_FREE char *first = tt_xasprintf("%s/a", f->host);
    assert_int_equal(mount("tmpfs", f->host, "tmpfs", 0, NULL), 0);
    assert_int_equal(plan(f, ",\"subPath\":\"a/b/c/d/e/f/g/h/i/j/k/l/m/n/o/p\"", ""), TT_OK);
    for (int i = 0; i < 64; i++) {
        TT_AUTO_FREE char *renamed = tt_xasprintf("%s/%d", f->host, i);
        assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK);
        assert_int_equal(rename(first, renamed), 0);
    }
    assert_int_not_equal(mounts_apply(&f->parts, &f->err), TT_OK);
    assert_false(tt_path_exists(first));
    assert_int_equal(umount2(f->host, MNT_DETACH), 0);
}

static void detached_subpath_cannot_be_recreated_after_a_full_disk(void **state)
{
    struct fixture *f = *state;
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        print_message("skipped: cannot create a mount namespace\n");
        skip();
    }
    assert_int_equal(mount("tmpfs", f->root, "tmpfs", 0, "nr_inodes=32"), 0);
    assert_int_equal(mkdir(f->host, 0755), 0);
    assert_int_equal(plan(f, ",\"subPath\":\"part\"", ""), TT_OK);
    for (int is_deleted = 0, count = 0; is_deleted < 2; is_deleted++) {
        assert_int_equal(mounts_apply(&f->parts, &f->err), TT_OK);
        while (mkdir(tt_arena_printf(f->arena, "%s/%d", f->root, count), 0700) == 0) {
            count++;
        }
        for (int i = 0; !is_deleted && i < 2; i++) {
            assert_int_equal(subpaths_detach(&f->parts.subpaths, NULL), TT_OK);
            assert_int_not_equal(tt_dir_create(f->config.mounts[0].host_path, 0700, NULL), TT_OK);
        }
        assert_int_equal(mounts_remove(f->root, "u", NULL), TT_OK);
        assert_false(tt_path_exists(f->parts.subpaths.directory));
    }
    assert_int_equal(umount2(f->root, MNT_DETACH), 0);
}

static void subpaths_are_normalized(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(plan(f, ",\"subPath\":\"./..a//b/\"", ""), TT_OK);
    assert_string_equal(f->parts.parts[0].sub_path, "..a/b");
    assert_int_equal(plan(f, ",\"subPath\":\".\"", ""), TT_OK);
    assert_string_equal(f->config.mounts[0].host_path, f->host);
}

/* Plans and applies `mounts` for the ConfigMap volume "c" and the hostPath "/", named "root".
 * Returns the directory of "c". */
static const char *apply_with_config_map(struct fixture *f, const char *mounts, bool is_optional,
                                         int expected)
{
    char path[VOLUMES_PATH_SIZE];
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        print_message("skipped: cannot create a mount namespace\n");
        skip();
    }
    const char *json = tt_arena_printf(
        f->arena,
        "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},\"spec\":{"
        "\"volumes\":[{\"name\":\"root\",\"hostPath\":{\"path\":\"/\"}},"
        "{\"name\":\"c\",\"configMap\":{\"optional\":%s}}],"
        "\"containers\":[{\"name\":\"c\",\"volumeMounts\":[%s]}]}}",
        is_optional ? "true" : "false", mounts);
    pod_unref(f->pod);
    assert_int_equal(pod_new(tt_str_c(json), &f->pod, NULL), TT_OK);
    assert_int_equal(volumes_path(f->root, f->pod, TT_STR("c"), path, NULL), TT_OK);
    assert_int_equal(atomic_writer_commit(path, NULL, 0, NULL), TT_OK);
    const struct env_context context = {.pod = f->pod, .host_ip = "10.0.0.1", .pod_ip = "10.1.0.7"};
    f->config = (struct rt_container_config){.pod = f->pod};
    assert_int_equal(mounts_plan(f->root, &context, f->arena, &f->config, &f->parts, NULL), TT_OK);
    assert_int_equal(mounts_apply(&f->parts, NULL), expected);
    return tt_arena_printf(f->arena, "%s", path);
}

/* Returns the file type of `name` in `directory`, or 0 if it does not exist. */
static mode_t type_of(const char *directory, const char *name)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", directory, name);
    struct stat st;
    return lstat(path, &st) == 0 ? st.st_mode & S_IFMT : 0;
}

static void nested_mount_points_are_created_and_survive_updates(void **state)
{
    const char *volume = apply_with_config_map(
        *state,
        "{\"name\":\"root\",\"mountPath\":\"/c/a/b\"},{\"name\":\"c\",\"mountPath\":\"/c/\"},"
        "{\"name\":\"root\",\"mountPath\":\"/c/a/b/inner\"},"
        "{\"name\":\"root\",\"mountPath\":\"/c/../out\"},"
        "{\"name\":\"root\",\"mountPath\":\"/c/f\",\"subPath\":\"dev/null\"}",
        false, TT_OK);
    const struct atomic_writer_file file = {.path = "f", .bytes = TT_STR("x"), .mode = 0644};
    assert_int_equal(atomic_writer_commit(volume, &file, 1, NULL), TT_OK);
    assert_int_equal(type_of(volume, "a/b"), S_IFDIR);
    assert_int_equal(type_of(volume, "f"), S_IFREG);
    assert_int_equal(type_of(volume, "a/b/inner"), 0);
    assert_int_equal(type_of(volume, "../out"), 0);
}

/* Mounts `sub_path` of the host's root at `path` in a configMap volume. */
static void apply_nested(struct fixture *f, const char *path, const char *sub_path, int expected)
{
    const char *mounts =
        tt_arena_printf(f->arena,
                        "{\"name\":\"c\",\"mountPath\":\"/c\"},"
                        "{\"name\":\"root\",\"mountPath\":\"/c/%s\",\"subPath\":\"%s\"}",
                        path, sub_path);
    (void)apply_with_config_map(f, mounts, false, expected);
}

static void conflicting_mount_points_are_reported(void **state)
{
    for (int restart = 0; restart < 2; restart++) {
        apply_nested(*state, "d/f", "dev/null", TT_OK);
        apply_nested(*state, "d", "", TT_OK);
    }
    apply_nested(*state, "d", "dev/null", TT_EBADREQUEST);
    apply_nested(*state, "d/f", "", TT_EBADREQUEST);
    apply_nested(*state, "d/f/below", "", TT_EBADREQUEST);
}

static void mount_points_are_not_created_through_symlinks(void **state)
{
    struct fixture *f = *state;
    const char *volume = apply_with_config_map(f, "", false, TT_OK);
    assert_int_equal(symlink(f->host, tt_arena_printf(f->arena, "%s/fd", volume)), 0);
    apply_nested(f, "fd/d", "", TT_EBADREQUEST);
    apply_nested(f, "fd/f", "dev/null", TT_EBADREQUEST);
    assert_int_equal(type_of(f->host, "d"), 0);
    assert_int_equal(type_of(f->host, "f"), 0);
}

static void keys_are_not_written_through_symlinks(void **state)
{
    struct fixture *f = *state;
    const struct atomic_writer_file file = {.path = "fd/f", .bytes = TT_STR("x"), .mode = 0644};
    const char *volume = tt_arena_printf(f->arena, "%s/volume", f->root);
    char data[VOLUMES_PATH_SIZE] = "";
    assert_int_equal(atomic_writer_commit(volume, &file, 1, NULL), TT_OK);
    assert_true(readlink(tt_arena_printf(f->arena, "%s/..data", volume), data, sizeof data - 1) >
                0);
    assert_int_equal(atomic_writer_commit(volume, NULL, 0, NULL), TT_OK);
    assert_int_equal(mkdir(tt_arena_printf(f->arena, "%s/%s", volume, data), 0755), 0);
    assert_int_equal(symlink(f->host, tt_arena_printf(f->arena, "%s/%s/fd", volume, data)), 0);
    assert_int_not_equal(atomic_writer_commit(volume, &file, 1, NULL), TT_OK);
    assert_int_equal(type_of(f->host, "f"), 0);
    assert_int_equal(atomic_writer_commit(volume, &file, 1, NULL), TT_OK);
}

static void no_volume_directory_has_the_name_of_a_symlink_in_dev(void **state)
{
    static const char *const names[] = {"ptmx", "fd", "stdin", "stdout", "stderr", "core"};
    struct fixture *f = *state;
    char path[VOLUMES_PATH_SIZE];
    assert_int_equal(plan(f, "", ""), TT_OK);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(volumes_path(f->root, f->pod, tt_str_c(names[i]), path, NULL), TT_OK);
        assert_string_not_equal(strrchr(path, '/') + 1, names[i]);
    }
}

static void missing_optional_key_is_an_empty_directory(void **state)
{
    static const char mounts[] = "{\"name\":\"c\",\"mountPath\":\"/k\",\"subPath\":\"k\"}";
    struct fixture *f = *state;
    (void)apply_with_config_map(f, mounts, false, TT_ENOTFOUND);
    assert_int_equal(type_of(apply_with_config_map(f, mounts, true, TT_OK), "k"), 0);
    assert_int_equal(type_of(f->config.mounts[0].host_path, "."), S_IFDIR);
}

static void absolute_symlink_is_followed_in_the_host_root(void **state)
{
    struct fixture *f = *state;
    const char *link = tt_arena_printf(f->arena, "%s/link", f->root);
    const char *mounts = tt_arena_printf(
        f->arena, "{\"name\":\"root\",\"mountPath\":\"/m\",\"subPath\":\"%s\"}", link + 1);
    assert_int_equal(symlink(f->host, link), 0);
    (void)apply_with_config_map(f, mounts, false, TT_OK);
    assert_same_file(f->host, f->config.mounts[0].host_path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(absolute_symlink_is_followed_in_the_host_root, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(missing_optional_key_is_an_empty_directory, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(nested_mount_points_are_created_and_survive_updates, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(mount_points_are_not_created_through_symlinks, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(keys_are_not_written_through_symlinks, setup, teardown),
        cmocka_unit_test_setup_teardown(no_volume_directory_has_the_name_of_a_symlink_in_dev, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(subpaths_are_normalized, setup, teardown),
        cmocka_unit_test_setup_teardown(detached_subpath_cannot_be_recreated_after_a_full_disk,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_pod_gets_a_limited_number_of_new_subpaths_in_memory,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(deep_subpath_is_not_created, setup, teardown),
        cmocka_unit_test_setup_teardown(subpath_is_created_bound_and_outlives_pod, setup, teardown),
        cmocka_unit_test_setup_teardown(mounts_below_subpath_stay_mounted, setup, teardown),
        cmocka_unit_test_setup_teardown(symlink_cannot_escape_volume, setup, teardown),
        cmocka_unit_test_setup_teardown(symlink_swapped_for_new_subpath_is_not_followed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(invalid_mounts_are_rejected_at_planning, setup, teardown),
        cmocka_unit_test_setup_teardown(errors_do_not_quote_expanded_variables, setup, teardown),
        cmocka_unit_test_setup_teardown(host_aliases_are_added_to_hosts_file, setup, teardown),
        cmocka_unit_test_setup_teardown(a_pod_finds_its_own_names_in_its_hosts_file, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(dns_config_extends_or_replaces_node_resolver, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(conflicting_mount_points_are_reported, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Tests the limits on the memory and disk space that a pod's generated volume files occupy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/magic.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "agent/volumes/atomic_writer.h"
#include "agent/volumes/volumes.h"
#include "base/file.h"

struct fixture {
    char root[64];
    struct tt_arena *arena;
    const struct ref_object *object; /* every ConfigMap and Secret */
    const char *token;               /* adds the volume "t" with this token unless NULL */
};

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    *f = (struct fixture){.root = "/var/tmp/tutti-generated-XXXXXX"};
    assert_non_null(mkdtemp(f->root));
    f->arena = tt_arena_new(1 << 16, 256 << 20);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    TT_IGNORE(volumes_remove(f->root, "u", NULL));
    TT_IGNORE(tt_dir_remove_tree(f->root, NULL));
    tt_arena_free(f->arena);
    tt_free(f);
    return 0;
}

static enum ref_state get(void *ctx, enum pod_object_kind kind, struct tt_str ns,
                          struct tt_str name, const struct ref_object **ret_object)
{
    (void)kind, (void)ns, (void)name;
    *ret_object = ((const struct fixture *)ctx)->object;
    return REF_PRESENT;
}

/* Gives the object the keys k0, k1 and so on, each with `size` times the character `fill`. */
static void set_object(struct fixture *f, int key_count, size_t size, char fill)
{
    TT_AUTO_BUF struct tt_buf json;
    yyjson_doc *doc = NULL;
    tt_buf_init(&json, 2 << 20);
    tt_buf_c(&json, "{\"data\":{");
    for (int i = 0; i < key_count; i++) {
        tt_buf_printf(&json, "%s\"k%d\":\"", i > 0 ? "," : "", i);
        for (size_t k = 0; k < size; k++) {
            tt_buf_char(&json, fill);
        }
        tt_buf_char(&json, '"');
    }
    tt_buf_c(&json, "}}");
    assert_int_equal(tt_json_read(f->arena, tt_buf_view(&json), &doc, NULL), TT_OK);
    f->object = ref_object_new(f->arena, yyjson_doc_get_root(doc));
}

static int get_token(void *ctx, const struct token_spec *spec, struct tt_str *ret_token,
                     struct tt_err *err)
{
    (void)spec, (void)err;
    *ret_token = tt_str_c(((const struct fixture *)ctx)->token);
    return TT_OK;
}

/* Plans the secret volumes v0, v1 and so on, and then calls `apply` unless it is NULL. `items` has
 * the elements of each volume's list of items. */
static int run(struct fixture *f, int volume_count, const char *items,
               int (*apply)(struct volumes *plan, struct tt_err *err))
{
    TT_AUTO_BUF struct tt_buf json;
    TT_AUTO(volumes) plan = NULL;
    struct pod *pod = NULL;
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\"},\"spec\":{"
                    "\"containers\":[{\"name\":\"c\"}],\"volumes\":[");
    for (int i = 0; i < volume_count; i++) {
        tt_buf_printf(&json,
                      "%s{\"name\":\"v%d\",\"secret\":{\"secretName\":\"s\",\"items\":[%s]}}",
                      i > 0 ? "," : "", i, items);
    }
    if (f->token != NULL) {
        tt_buf_c(&json, ",{\"name\":\"t\",\"projected\":{\"sources\":["
                        "{\"serviceAccountToken\":{\"path\":\"token\"}}]}}");
    }
    tt_buf_c(&json, "]}}");
    assert_int_equal(pod_new(tt_buf_view(&json), &pod, NULL), TT_OK);
    const struct env_context context = {
        .pod = pod, .refs = {get, f}, .tokens = {.get = get_token, .ctx = f}};
    int r = volumes_plan(f->root, &context, &plan, NULL);
    pod_unref(pod);
    return r == TT_OK && apply != NULL ? apply(plan, NULL) : r;
}

static void small_files_count_as_blocks(void **state)
{
    struct fixture *f = *state;
    set_object(f, 1000, 4, 'A');
    assert_int_equal(run(f, 4, "", NULL), TT_OK);
    assert_int_equal(run(f, 5, "", NULL), TT_ETOOLARGE);
}

static void directories_count_as_blocks(void **state)
{
    static const char item[] = "{\"key\":\"k0\",\"path\":\"a/b/c/d/e/f/g/h/i/j\"}";
    struct fixture *f = *state;
    set_object(f, 1, 4, 'A');
    assert_int_equal(run(f, 400, item, NULL), TT_OK);
    assert_int_equal(run(f, 500, item, NULL), TT_ETOOLARGE);
}

static void failed_update_leaves_no_files(void **state)
{
    const struct fixture *f = *state;
    const struct atomic_writer_file files[] = {{"a", TT_STR("1"), 0644, 0, 0},
                                               {"a/b", TT_STR("2"), 0644, 0, 0}};
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s/..*/a", f->root);
    glob_t found;
    assert_int_equal(atomic_writer_commit(f->root, files, 1, NULL), TT_OK);
    assert_int_not_equal(atomic_writer_commit(f->root, files, 2, NULL), TT_OK);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    size_t count = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        count += strstr(found.gl_pathv[i], "/../") == NULL;
    }
    globfree(&found);
    assert_int_equal(count, 2); /* ..data and its target */
}

static void require_mounts(const struct fixture *f)
{
    struct statfs fs;
    if (statfs(f->root, &fs) != 0 || fs.f_type == TMPFS_MAGIC || unshare(CLONE_NEWNS) != 0 ||
        mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        print_message("skipped: needs a disk and a private mount namespace\n");
        skip();
    }
}

static int apply_restricted(struct volumes *plan, struct tt_err *err)
{
    volumes_restrict(plan);
    return volumes_apply(plan, err);
}

static int refresh_restricted(struct volumes *plan, struct tt_err *err)
{
    volumes_restrict(plan);
    int r = volumes_refresh(plan, err);
    assert_true(r == TT_OK || volumes_secret_size(plan) > VOLUMES_SECRET_ALLOWANCE);
    return r;
}

static void a_restricted_pod_writes_only_small_secrets(void **state)
{
    struct fixture *f = *state;
    require_mounts(f);
    set_object(f, 1, 1 << 20, 'A');
    assert_int_equal(run(f, 2, "", apply_restricted), TT_ENOSPACE);
    for (char fill = 'A'; fill <= 'B'; fill++) {
        set_object(f, 1, 2048, fill);
        assert_int_equal(run(f, 2, "", refresh_restricted), TT_OK);
    }
    set_object(f, 1, 1 << 20, 'A');
    assert_int_equal(run(f, 2, "", volumes_apply), TT_OK);
    set_object(f, 1, 1 << 20, 'B');
    assert_int_equal(run(f, 2, "", refresh_restricted), TT_ENOSPACE);
    assert_int_equal(run(f, 2, "", apply_restricted), TT_OK); /* containers still restart */
}

static void a_token_rotates_next_to_many_restricted_secrets(void **state)
{
    enum { VOLUMES = 100 };
    struct fixture *f = *state;
    TT_AUTO_FREE char *path = tt_xasprintf("%s/pods/u/volumes/t/token", f->root);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 64);
    require_mounts(f);
    set_object(f, 1, 4, 'A');
    f->token = "old";
    assert_int_equal(run(f, VOLUMES, "", volumes_apply), TT_OK);
    f->token = "new";
    assert_int_equal(run(f, VOLUMES, "", apply_restricted), TT_OK);
    assert_int_equal(tt_file_read(path, 64, &text, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&text), "new"));
}

static void open_versions_of_secrets_are_limited(void **state)
{
    enum { VOLUMES = 6, VERSIONS_MAX = 10, SIZE = 1 << 20 }; /* 4.5 MiB for each version */
    struct fixture *f = *state;
    int fds[VOLUMES * VERSIONS_MAX], count = 0, r = TT_OK;
    require_mounts(f);
    for (int version = 0; r == TT_OK && version < VERSIONS_MAX; version++) {
        set_object(f, 1, SIZE, (char)('A' + version));
        r = run(f, VOLUMES, "", volumes_refresh);
        for (int i = 0; i < VOLUMES; i++) {
            TT_AUTO_FREE char *path = tt_xasprintf("%s/pods/u/volumes/v%d/k0", f->root, i);
            fds[count] = open(path, O_RDONLY | O_CLOEXEC);
            assert_true(fds[count++] >= 0);
        }
    }
    assert_int_equal(r, TT_ENOSPACE);
    assert_int_equal(run(f, VOLUMES, "", volumes_apply), TT_OK); /* containers still restart */
    assert_int_equal(run(f, VOLUMES, "", volumes_refresh), TT_ENOSPACE);
    while (count > 0) {
        assert_int_equal(close(fds[--count]), 0);
    }
    assert_int_equal(run(f, VOLUMES, "", volumes_refresh), TT_OK);
}

/* A container that runs as root can take a lease on its hosts file. */
static void write_does_not_wait_for_a_lease(void **state)
{
    const struct fixture *f = *state;
    const struct atomic_writer_file file = {.bytes = TT_STR("x"), .mode = 0644};
    TT_AUTO_FREE char *path = tt_xasprintf("%s/hosts", f->root);
    assert_int_equal(atomic_writer_write_file(path, &file, NULL), TT_OK);
    (void)signal(SIGIO, SIG_IGN);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fcntl(fd, F_SETLEASE, F_RDLCK) == 0) { /* not every file system has leases */
        assert_int_not_equal(atomic_writer_write_file(path, &file, NULL), TT_OK);
    }
    assert_int_equal(close(fd), 0);
    assert_int_equal(atomic_writer_write_file(path, &file, NULL), TT_OK);
}

static void special_files_are_not_opened(void **state)
{
    const struct fixture *f = *state;
    const struct atomic_writer_file file = {.bytes = TT_STR("x"), .mode = 0644};
    TT_AUTO_FREE char *path = tt_xasprintf("%s/null", f->root);
    assert_int_equal(mkfifo(path, 0600), 0);
    struct pollfd reader = {.fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)};
    assert_int_not_equal(atomic_writer_write_file(path, &file, NULL), TT_OK);
    assert_int_equal(poll(&reader, 1, 0), 0); /* any writer would have caused POLLHUP */
    assert_int_equal(close(reader.fd), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(small_files_count_as_blocks, setup, teardown),
        cmocka_unit_test_setup_teardown(directories_count_as_blocks, setup, teardown),
        cmocka_unit_test_setup_teardown(failed_update_leaves_no_files, setup, teardown),
        cmocka_unit_test_setup_teardown(open_versions_of_secrets_are_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(a_restricted_pod_writes_only_small_secrets, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_token_rotates_next_to_many_restricted_secrets, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(write_does_not_wait_for_a_lease, setup, teardown),
        cmocka_unit_test_setup_teardown(special_files_are_not_opened, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

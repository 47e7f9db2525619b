/* Tests which image configurations and user files the agent lets containerd process. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/runtime/image_check.h"
#include "base/file.h"

/* Creates "PATH=fifo", "PATH=SIZE" or the link "PATH=TARGET" below `root`. */
static void create(const char *root, struct tt_str entry)
{
    struct tt_str name;
    uint64_t size = 0;
    assert_true(tt_str_cut(&entry, '=', &name));
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%.*s", root, TT_STR_ARG(name));
    TT_AUTO_FREE char *parent = tt_xstrndup(path, (size_t)(strrchr(path, '/') - path));
    TT_AUTO_FREE char *target = tt_str_xdup(entry);
    assert_int_equal(tt_dir_create(parent, 0700, NULL), TT_OK);
    if (tt_str_to_u64(entry, &size)) {
        assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
        assert_int_equal(truncate(path, (off_t)size), 0);
    } else {
        assert_int_equal(strcmp(target, "fifo") == 0 ? mkfifo(path, 0600) : symlink(target, path),
                         0);
    }
}

/* Returns the result for an image with the layers 1 and 2 and the space-separated `entries`. */
static int check(const char *entries)
{
    char root[] = "/tmp/tutti-image-XXXXXX";
    assert_non_null(mkdtemp(root));
    for (struct tt_str rest = tt_str_c(entries), entry; tt_str_cut(&rest, ' ', &entry);) {
        create(root, entry);
    }
    TT_AUTO_FREE char *layers = tt_xasprintf("%s/2:%s/1", root, root);
    int r = image_check_user_files(tt_str_c(layers), NULL);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
    return r;
}

static void ordinary_user_files_are_accepted(void **state)
{
    (void)state;
    assert_int_equal(check("1/app=2000000"), TT_OK);
    assert_int_equal(check("1/etc/passwd=900 1/etc/group=400 2/etc/group=1048576"), TT_OK);
    assert_int_equal(check("1/etc/passwd=900 2/etc/passwd=../tmp/passwd"), TT_OK);
    assert_int_equal(check("1/etc/group=/dev/zero"), TT_OK); /* not the node's file */
    assert_int_equal(check("2/etc=/nix/a/etc 1/nix/a/etc/group=/nix/b 1/nix/b=10"), TT_OK);
    assert_int_equal(check("1/etc/group=a 1/etc/a=group"), TT_OK); /* containerd reports the loop */
}

static void large_and_special_user_files_are_rejected(void **state)
{
    (void)state;
    assert_int_equal(check("2/etc/passwd=1048577"), TT_EBADREQUEST);
    assert_int_equal(check("1/etc/group=fifo"), TT_EBADREQUEST);
    assert_int_equal(check("1/etc/group=../../../f 2/f=fifo"), TT_EBADREQUEST);
    assert_int_equal(check("2/etc=.//a/b/ 1/a/b/group=../f 2/a/f=fifo"), TT_EBADREQUEST);
}

static void ambiguous_links_are_rejected(void **state)
{
    (void)state;
    assert_int_equal(check("1/etc/group=missing/../f"), TT_EBADREQUEST);
    assert_int_equal(check("1/etc/group=/x/. 1/x=y 1/y=z 1/z/z=fifo"), TT_EBADREQUEST);
    assert_int_equal(check("1/etc/group=/a/exe 1/a=/b 1/b=/proc/self"), TT_EBADREQUEST);
}

static int check_config(const char *text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_str_c(text), &doc, NULL), TT_OK);
    return image_check_config(yyjson_doc_get_root(doc), NULL);
}

static void reserved_labels_and_many_volumes_are_rejected(void **state)
{
    TT_AUTO_BUF struct tt_buf text;
    (void)state;
    assert_int_equal(image_check_config(NULL, NULL), TT_OK);
    assert_int_equal(check_config("{\"Labels\":{\"url\":\"containerd.io/\"}}"), TT_OK);
    assert_int_equal(check_config("{\"Labels\":{\"a\":\"\",\"containerd.io/a\":\"\"}}"),
                     TT_EBADREQUEST);
    assert_int_equal(check_config("{\"Labels\":{\"io.cri-containerd.kind\":\"\"}}"),
                     TT_EBADREQUEST);
    tt_buf_init(&text, 4096);
    tt_buf_c(&text, "{\"Volumes\":{\"/v\":{}");
    for (int i = 0; i < IMAGE_VOLUMES_MAX; i++) {
        tt_buf_printf(&text, ",\"/v%d\":{}", i);
    }
    tt_buf_c(&text, "}}");
    assert_int_equal(check_config(text.ptr), TT_EBADREQUEST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_user_files_are_accepted),
        cmocka_unit_test(large_and_special_user_files_are_rejected),
        cmocka_unit_test(ambiguous_links_are_rejected),
        cmocka_unit_test(reserved_labels_and_many_volumes_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

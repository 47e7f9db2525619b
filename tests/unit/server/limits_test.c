/* Tests how a server derives the store's limits from its memory. */
#include "server/limits.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <cmocka.h>

#define MIB (UINT64_C(1) << 20)

static void limits_follow_the_memory(void **state)
{
    (void)state;
    const struct tt_store_limits unset = {0, 0};
    assert_int_equal(server_limits_for(8192 * MIB, 0, unset).total, 2709 * MIB);
    assert_int_equal(server_limits_for(8192 * MIB, 0, unset).per_namespace, 128 * MIB);
    assert_int_equal(server_limits_for(256 * MIB, 0, unset).per_namespace, 16 * MIB);
    assert_int_equal(server_limits_for(32 * MIB, 0, unset).total, 8 * MIB);
    const struct tt_store_limits configured = {40 * MIB, 0};
    assert_int_equal(server_limits_for(8192 * MIB, 0, configured).per_namespace, 10 * MIB);
}

static void default_share_follows_a_small_disk(void **state)
{
    (void)state;
    const struct tt_store_limits unset = {0, 0}, configured = {0, 100 * MIB};
    assert_int_equal(server_limits_for(8192 * MIB, 65536 * MIB, unset).per_namespace, 128 * MIB);
    assert_int_equal(server_limits_for(8192 * MIB, 8192 * MIB, unset).per_namespace, 64 * MIB);
    assert_int_equal(server_limits_for(8192 * MIB, 1024 * MIB, unset).per_namespace, 32 * MIB);
    assert_int_equal(server_limits_for(256 * MIB, 1024 * MIB, unset).per_namespace, 16 * MIB);
    assert_int_equal(server_limits_for(8192 * MIB, 1024 * MIB, configured).per_namespace,
                     100 * MIB);
}

static void put(const char *root, const char *name, const char *text)
{
    char path[256];
    (void)snprintf(path, sizeof path, "%s/%s", root, name);
    for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdir(path, 0700); /* may exist */
        *slash = '/';
    }
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static int remove_entry(const char *path, const struct stat *info, int flag, struct FTW *at)
{
    (void)info, (void)flag, (void)at;
    return remove(path);
}

static void assert_limit(const char *root, uint64_t bytes, bool should_be_known)
{
    bool is_known;
    assert_int_equal(server_cgroup_memory(root, &is_known), bytes);
    assert_int_equal(is_known, should_be_known);
}

static void smallest_cgroup_limit_applies(void **state)
{
    (void)state;
    char root[] = "/tmp/tutti-limits-XXXXXX";
    assert_non_null(mkdtemp(root));
    assert_limit(root, UINT64_MAX, false);
    put(root, "proc/self/cgroup", "0::/a/b\n");
    assert_limit(root, UINT64_MAX, false);
    put(root, "sys/fs/cgroup/cgroup.controllers", "memory\n");
    put(root, "sys/fs/cgroup/a/b/memory.max", "max\n");
    assert_limit(root, UINT64_MAX, true);
    put(root, "sys/fs/cgroup/a/b/memory.high", "9000\n");
    assert_limit(root, 9000, true);
    put(root, "sys/fs/cgroup/a/memory.max", "7000\n");
    assert_limit(root, 7000, true);
    put(root, "sys/fs/cgroup/a/memory.high/unreadable", "");
    assert_limit(root, 7000, false);
    /* The root of a cgroup namespace has a limit, which does not apply outside the namespace. */
    put(root, "proc/self/cgroup", "0::/\n");
    put(root, "sys/fs/cgroup/memory.max", "8500\n");
    assert_limit(root, 8500, true);
    put(root, "proc/self/cgroup", "0::/../c\n");
    assert_limit(root, UINT64_MAX, false);
    /* With cgroup v1, a container sees the host's path, but only its own directory. */
    put(root, "proc/self/cgroup", "5:cpu:/x\n4:memory:/docker/1\n0::/\n");
    put(root, "sys/fs/cgroup/memory/memory.limit_in_bytes", "8000\n");
    assert_limit(root, 8000, true);
    assert_int_equal(server_memory(root), 8000);
    assert_int_equal(nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(limits_follow_the_memory),
        cmocka_unit_test(default_share_follows_a_small_disk),
        cmocka_unit_test(smallest_cgroup_limit_applies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

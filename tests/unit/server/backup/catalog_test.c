/* Tests the catalog from which retention selects the backups to delete. */
#include "server/backup/catalog.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void repeated_name_counts_once(void **state)
{
    static const struct backup_entry listed[] = {{1, 10}, {2, 10}, {1, 10}, {2, 20}, {2, 10}};
    static const struct backup_entry sorted[] = {{2, 20}, {2, 10}, {1, 10}};
    struct backup_catalog catalog;
    (void)state;
    backup_catalog_init(&catalog, "s1", "store");
    for (size_t i = 0; i < sizeof listed / sizeof listed[0]; i++) {
        char name[BACKUP_NAME_SIZE];
        backup_catalog_name(&catalog, &listed[i], name);
        backup_catalog_add(&catalog, tt_str_c(name));
    }
    backup_catalog_sort(&catalog);
    assert_int_equal(catalog.count, 3);
    assert_memory_equal(catalog.entries, sorted, sizeof sorted);
    backup_catalog_fini(&catalog);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(repeated_name_counts_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Tests that a view that reaches a limit names the namespace with the most data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/views/view.h"
#include "api/serve/worker.h"
#include "model/view/drift.h"
#include "tests/support/default_rbac.h"

static void put_stacks(struct store_fixture *f, const char *ns, int count)
{
    for (int i = 0; i < count; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf("o/infra.tutti.dev/stacks/%s/s%d", ns, i);
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"kind\":\"Stack\",\"metadata\":{\"name\":\"s%d\",\"namespace\":\"%s\","
                         "\"uid\":\"%s%d\"},\"spec\":{\"parameters\":{\"a\":\"%10000s\"}}}",
                         i, ns, ns, i, "");
        (void)store_fixture_put(f, key, json);
    }
}

/* The limit is reached in the namespace after the large one. */
static void incomplete_drift_names_the_largest_namespace(void **state)
{
    static struct tt_api api;
    static struct tt_api_worker worker = {.api = &api};
    const struct tt_str admins = TT_STR("tutti:admins");
    struct api_request rq = {
        .worker = &worker,
        .subject = {TT_SUBJECT_USER, TT_STR("admin"), .groups = &admins, .group_count = 1}};
    struct store_fixture f;
    struct api_view_context view;
    struct tt_err err;
    TT_AUTO_BUF struct tt_buf out;
    (void)state;
    tt_buf_init(&out, 1 << 20);
    tt_err_init(&err);
    store_fixture_init(&f);
    put_stacks(&f, "before", 1);
    put_stacks(&f, "large", 8);
    put_stacks(&f, "next", 5);
    worker.rbac = default_rbac(&f);
    api.rbac_cache.revision = tt_rbac_revision(worker.rbac);
    api.config.clock = tt_clock_real();
    struct tt_registry *registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    api_view_context_init(&view, &rq, tt_store_version(f.store), kinds);
    view.work_max = 110000;
    assert_int_equal(
        tt_view_drift_write(&view.reader, view.arena, TT_STR(""), TT_STR(""), &out, &err), TT_OK);
    assert_true(tt_str_find_str(tt_buf_view(&out), TT_STR("\"namespace\":\"next\"")) >= 0);
    assert_true(tt_str_find_str(tt_buf_view(&out), TT_STR("the namespace large has the most")) >=
                0);
    tt_arena_free(view.arena);
    tt_version_unref(view.version);
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    tt_rbac_unref(worker.rbac);
    store_fixture_fini(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(incomplete_drift_names_the_largest_namespace)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

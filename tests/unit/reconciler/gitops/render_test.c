/* Tests the conversion of manifests to the resources of Stacks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "reconciler/gitops/render.h"

#define SPEC                                                                                       \
    "{\"prune\":true,\"failurePolicy\":\"Keep\",\"progressDeadlineSeconds\":5,"                    \
    "\"driftPolicy\":\"Repair\"}"

struct fixture {
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_git_manifests *manifests;
    struct gitops_render_input input;
    struct gitops_rendering rendering;
    struct tt_err err;
};

static int setup(void **state)
{
    struct fixture *f = *state = TT_NEW(struct fixture);
    yyjson_doc *spec = NULL;
    assert_int_equal(tt_registry_new(&f->registry, NULL), TT_OK);
    f->kinds = tt_registry_get(f->registry);
    f->input = (struct gitops_render_input){
        .arena = tt_arena_new(1 << 16, 1 << 26), .kinds = f->kinds, .ns = TT_STR("shop")};
    assert_int_equal(tt_json_read(f->input.arena, TT_STR(SPEC), &spec, NULL), TT_OK);
    f->input.spec = yyjson_doc_get_root(spec);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_git_manifests_free(f->manifests);
    tt_arena_free(f->input.arena);
    tt_kinds_unref(f->kinds);
    tt_registry_free(f->registry);
    tt_free(f);
    return 0;
}

/* Renders the YAML documents in `text` as the only file of a commit. */
static int render(struct fixture *f, const char *text)
{
    tt_git_manifests_free(f->manifests);
    f->input.manifests = f->manifests = tt_git_manifests_new();
    tt_git_manifests_add_file(f->manifests, TT_STR("a.yaml"), tt_str_c(text));
    tt_err_init(&f->err);
    return gitops_render(&f->input, &f->rendering, &f->err);
}

/* Returns a ConfigMap with a value of `kib` KiB. */
static const char *config(const struct fixture *f, const char *name, int kib)
{
    return tt_arena_printf(
        f->input.arena,
        "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {a: 'x%0*d'}}\n", name,
        kib << 10, 0);
}

static const char *join(const struct fixture *f, const char *a, const char *b)
{
    return tt_arena_printf(f->input.arena, "%s%s", a, b);
}

static struct tt_str first_spec(const struct fixture *f)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    gitops_write_spec(&f->rendering, 0, &text);
    return tt_str_c(tt_arena_strndup(f->input.arena, text.ptr, text.len));
}

static void the_order_of_manifests_does_not_matter(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(render(f, join(f, config(f, "a", 0), config(f, "b", 0))), TT_OK);
    struct tt_str first = first_spec(f);
    assert_int_equal(render(f, join(f, config(f, "b", 0), config(f, "a", 0))), TT_OK);
    assert_true(tt_str_eq(first, first_spec(f)));
}

static void objects_stay_in_their_stack_until_it_overflows(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(render(f, join(f, config(f, "a", 300), config(f, "b", 300))), TT_OK);
    assert_int_equal(f->rendering.part_count, 2);
    struct gitops_previous previous[] = {{.name = f->rendering.resources[0].name, .part = 0},
                                         {.name = f->rendering.resources[1].name, .part = 1}};
    f->input.previous = previous;
    f->input.previous_count = f->input.part_count = 2;
    assert_int_equal(render(f, config(f, "b", 1)), TT_OK);
    assert_int_equal(f->rendering.resources[0].part, 1);
    assert_null(strstr(first_spec(f).ptr, "resources"));

    previous[1].part = 0;
    assert_int_equal(render(f, join(f, config(f, "a", 500), config(f, "b", 500))), TT_EINVALID);
    assert_non_null(strstr(tt_err_cause(&f->err), "a.yaml:4: the objects that share a Stack"));
}

static void unknown_kinds_get_a_suggestion(void **state)
{
    static const char *const cases[][3] = {
        {"v1", "Configmap", "; use ConfigMap in v1"},
        {"extensions/v1beta1", "Ingress", "; use Ingress in networking.k8s.io/v1"},
        {"networking.k8s.io/v1beta1", "Ingress", "; use Ingress in networking.k8s.io/v1"},
        {"serving.knative.dev/v1", "Service", "CustomResourceDefinition"},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *text =
            tt_arena_printf(f->input.arena, "apiVersion: %s\nkind: %s\nmetadata: {name: a}\n",
                            cases[i][0], cases[i][1]);
        assert_int_equal(render(f, text), TT_EINVALID);
        assert_non_null(strstr(tt_err_cause(&f->err), cases[i][2]));
    }
}

static void rejections_name_the_line_and_hide_secrets(void **state)
{
    static const struct {
        const char *why, *shown;
    } cases[] = {
        {"spec.resources[0].object.data: Invalid value: \"x\"; spec.resources[1].object: "
         "\"hidden\"",
         "a.yaml:2: data: Invalid value: \"x\""},
        {"spec.resources[1].object.data: Invalid value: \"hidden\"",
         "a.yaml:4: data: Invalid (details hidden because of a Secret)"},
        {"configmaps \"a\" is forbidden", "a.yaml:2: configmaps \"a\" is forbidden"},
        {"spec.resources[1].object.spec.outputs.url: hidden is undefined",
         "a.yaml:4: spec.outputs.url (details hidden because of a Secret)"},
        {"a policy rejects 'hidden'", "a policy rejects (details hidden because of a Secret)"},
        {"spec.resources[1].object.spec.resources[0].object.stringData.p: hidden: invalid",
         "a.yaml:4: spec.resources[0].object.stringData.p (details hidden because of a Secret)"},
        {"spec.resources[", "spec.resources["},
    };
    struct fixture *f = *state;
    const char *secret = "---\n{apiVersion: v1, kind: Secret, metadata: {name: s}}\n";
    assert_int_equal(render(f, join(f, config(f, "a", 0), secret)), TT_OK);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf out;
        tt_buf_init(&out, 1 << 10);
        gitops_explain(&f->rendering, 0, TT_STR(""), tt_str_c(cases[i].why), &out);
        assert_string_equal(out.ptr, cases[i].shown);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_order_of_manifests_does_not_matter, setup, teardown),
        cmocka_unit_test_setup_teardown(objects_stay_in_their_stack_until_it_overflows, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(unknown_kinds_get_a_suggestion, setup, teardown),
        cmocka_unit_test_setup_teardown(rejections_name_the_line_and_hide_secrets, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

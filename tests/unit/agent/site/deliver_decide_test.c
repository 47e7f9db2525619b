/* Tests the action that the site agent chooses for an object that the hub delivers. */
#include "agent/site/deliver_decide.h"
#include "model/kinds/site/generation.h"
#include "model/kinds/site/placed.h"
#include "tests/support/steps.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define OWNER  "spiffe://hq/site/shop"
#define MARKED "\"annotations\":{\"" TT_PLACED_BY "\":\"" OWNER "\"}"
#define FORMER "\"annotations\":{\"" TT_PLACED_BY_FORMER "\":\"" OWNER "\"}"

static const char desired[] =
    "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":"
    "\"c\",\"namespace\":\"n\"},"
    "\"data\":{\"a\":\"2\"}}";
static const struct {
    const char *what, *live; /* live: the object at the site, or NULL */
    bool is_removal;
    enum deliver_action expected;
    const char *data; /* expected data of the written object */
} cases[] = {
    {"a missing object is created", NULL, false, DELIVER_CREATE, "{\"a\":\"2\"}"},
    {"an object that the hub owns is replaced, including removed keys",
     "{\"metadata\":{\"name\":\"c\"," MARKED "},\"data\":{\"a\":\"1\",\"b\":\"1\"}}", false,
     DELIVER_REPLACE, "{\"a\":\"2\"}"},
    {"an object with the former annotation gets the current one",
     "{\"metadata\":{\"name\":\"c\"," FORMER "},\"data\":{\"a\":\"2\"}}", false, DELIVER_REPLACE,
     "{\"a\":\"2\"}"},
    {"an object with the former annotation is deleted on request", "{\"metadata\":{" FORMER "}}",
     true, DELIVER_DELETE, NULL},
    {"an object that the site owns is not changed", "{\"metadata\":{\"name\":\"c\"}}", false,
     DELIVER_NOT_OWNED, NULL},
    {"an object that another hub owns is not changed",
     "{\"metadata\":{\"annotations\":{\"" TT_PLACED_BY "\":\"spiffe://x/site/shop\"}}}", false,
     DELIVER_NOT_OWNED, NULL},
    {"an object that the hub owns is deleted on request", "{\"metadata\":{" MARKED "}}", true,
     DELIVER_DELETE, NULL},
    {"an object that the site owns is not deleted", "{\"metadata\":{\"name\":\"c\"}}", true,
     DELIVER_REMOVED, NULL},
    {"a missing object counts as deleted", NULL, true, DELIVER_REMOVED, NULL},
};

static void decide(struct tt_arena *arena, const struct tt_kind *kind, struct tt_str live,
                   bool is_removal, enum deliver_action *ret_action, yyjson_mut_val **ret_body)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_str_c(desired), &doc, NULL), TT_OK);
    const struct deliver_input input = {.arena = arena,
                                        .kind = kind,
                                        .owner = TT_STR(OWNER),
                                        .desired = yyjson_doc_get_root(doc),
                                        .live = live,
                                        .is_removal = is_removal};
    *ret_body = NULL;
    assert_int_equal(deliver_decide(&input, ret_action, ret_body, NULL), TT_OK);
}

static void each_state_has_expected_action(void **state)
{
    TT_AUTO(tt_registry) registry = NULL;
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    const struct tt_kind *kind = tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("ConfigMap"));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
        TT_AUTO_BUF struct tt_buf text;
        enum deliver_action action;
        yyjson_mut_val *body;
        tt_buf_init(&text, 4096);
        decide(arena, kind, tt_str_c(cases[i].live), cases[i].is_removal, &action, &body);
        if (action != cases[i].expected) {
            fail_msg("%s: %d instead of %d", cases[i].what, action, cases[i].expected);
        }
        if (cases[i].data != NULL) {
            tt_json_mut_write(&text, tt_json_mut_get(body, "data"));
            assert_string_equal(text.ptr, cases[i].data);
            text.len = 0;
            tt_json_mut_write(&text, body); /* once written, it needs no further action */
            assert_null(strstr(text.ptr, TT_PLACED_BY_FORMER));
            decide(arena, kind, tt_buf_view(&text), false, &action, &body);
            assert_int_equal(action, DELIVER_NOTHING);
        }
    }
    tt_kinds_unref(kinds);
}

static void metadata_that_the_hub_removes_from_data_is_removed(void **state)
{
    static const char before[] =
        "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"c\",\"labels\":"
        "{\"old\":\"value\"},\"annotations\":{\"old\":\"value\"}},\"data\":{\"private\":\"1\"}}";
    TT_AUTO(tt_registry) registry = NULL;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    yyjson_mut_val *body = NULL;
    enum deliver_action action;
    (void)state;
    tt_buf_init(&text, 4096);
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(registry);
    assert_int_equal(tt_json_read(arena, tt_str_c(before), &doc, NULL), TT_OK);
    const struct deliver_input input = {.arena = arena,
                                        .kind =
                                            tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("ConfigMap")),
                                        .owner = TT_STR(OWNER),
                                        .desired = yyjson_doc_get_root(doc)};
    assert_int_equal(deliver_decide(&input, &action, &body, NULL), TT_OK);
    assert_true(tt_json_set_str(tt_json_new(arena), body, "metadata.labels.site", TT_STR("own")));
    tt_json_mut_write(&text, body);
    assert_null(strstr(strstr(text.ptr, "private") + 1, "private")); /* the data is not copied */
    assert_null(strstr(text.ptr, "last-applied")); /* kubectl would prune the object */
    decide(arena, input.kind, tt_buf_view(&text), false, &action, &body);
    assert_int_equal(action, DELIVER_REPLACE);
    assert_null(tt_json_mut_get(body, "metadata.labels.old"));
    assert_null(tt_json_mut_get(body, "metadata.annotations.old"));
    assert_non_null(tt_json_mut_get(body, "metadata.labels.site"));
    tt_buf_reset(&text);
    tt_json_mut_write(&text, body);
    decide(arena, input.kind, tt_buf_view(&text), false, &action, &body);
    assert_int_equal(action, DELIVER_NOTHING);
}

static const char deployment[] =
    "{\"object\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"metadata\":{\"name\":\"w\","
    "\"namespace\":\"n\"},\"spec\":{\"replicas\":3,\"paused\":true}},\"local\":[\"spec.replicas\"]"
    "}";

/* Decides on the delivery of the Deployment. On entry `*live` is the last object written, or NULL;
 * on return it is the new one. */
static enum deliver_action deliver(struct tt_arena *arena, const struct tt_kind *kind,
                                   bool is_local, yyjson_mut_val **live)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    enum deliver_action action;
    tt_buf_init(&text, 1 << 16);
    if (*live != NULL) {
        tt_json_mut_write(&text, *live);
    }
    assert_int_equal(tt_json_read(arena, tt_str_c(deployment), &doc, NULL), TT_OK);
    yyjson_val *delivery = yyjson_doc_get_root(doc);
    const struct deliver_input input = {.arena = arena,
                                        .kind = kind,
                                        .owner = TT_STR(OWNER),
                                        .desired = yyjson_obj_get(delivery, "object"),
                                        .local_fields =
                                            is_local ? yyjson_obj_get(delivery, "local") : NULL,
                                        .live = tt_buf_view(&text)};
    assert_int_equal(deliver_decide(&input, &action, live, NULL), TT_OK);
    return action;
}

static void local_fields_are_owned_by_the_site(void **state)
{
    TT_AUTO(tt_registry) registry = NULL;
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 1 << 20);
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    const struct tt_kind *kind = tt_kinds_kind(kinds, TT_STR("apps/v1"), TT_STR("Deployment"));
    for (int is_late = 0; is_late < 2; is_late++) { /* local from the start, or after creation */
        yyjson_mut_val *live = NULL;
        assert_int_equal(deliver(arena, kind, !is_late, &live), DELIVER_CREATE);
        assert_int_equal(tt_json_mut_get_i64(live, "spec.replicas", 0), 3);
        if (is_late) {
            /* Only updates the last-applied record. */
            assert_int_equal(deliver(arena, kind, true, &live), DELIVER_REPLACE);
            assert_int_equal(tt_json_mut_get_i64(live, "spec.replicas", 0), 3);
        }
        assert_true(yyjson_mut_set_int(tt_json_mut_get(live, "spec.replicas"), 5));
        assert_int_equal(deliver(arena, kind, true, &live), DELIVER_NOTHING);
        assert_int_equal(tt_json_mut_get_i64(live, "spec.replicas", 0), 5);
        /* An autoscaler at the site owns the count too. */
        yyjson_mut_doc *doc = tt_json_new(arena);
        yyjson_mut_val *scaled = tt_json_copy(doc, live);
        assert_true(tt_json_set_str(doc, scaled, "metadata.uid", TT_STR("u")));
        assert_true(tt_json_put_str(doc, tt_json_mut_get(scaled, "metadata.annotations"),
                                    TT_STR("tutti.dev/autoscaler"), TT_STR("web/u")));
        assert_int_equal(deliver(arena, kind, false, &scaled), DELIVER_REPLACE);
        assert_int_equal(tt_json_mut_get_i64(scaled, "spec.replicas", 0), 5);
        /* The hub reclaims the field. */
        assert_int_equal(deliver(arena, kind, false, &live), DELIVER_REPLACE);
        assert_int_equal(tt_json_mut_get_i64(live, "spec.replicas", 0), 3);
    }
    tt_kinds_unref(kinds);
}

/* Decides on the creation of the Deployment, with `path` listed `count` times as site-owned. */
static int create_with_local(struct tt_arena *arena, const char *path, size_t count,
                             yyjson_mut_val **ret_body)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL, *fields = NULL;
    enum deliver_action action;
    tt_buf_init(&text, 1 << 16);
    for (size_t i = 0; i < count; i++) {
        tt_buf_printf(&text, "%c\"%s\"", i == 0 ? '[' : ',', path);
    }
    tt_buf_char(&text, ']');
    assert_int_equal(tt_json_read(arena, tt_buf_view(&text), &fields, NULL), TT_OK);
    assert_int_equal(tt_json_read(arena, tt_str_c(deployment), &doc, NULL), TT_OK);
    const struct deliver_input input = {.arena = arena,
                                        .owner = TT_STR(OWNER),
                                        .desired = tt_json_get(yyjson_doc_get_root(doc), "object"),
                                        .local_fields = yyjson_doc_get_root(fields)};
    return deliver_decide(&input, &action, ret_body, NULL);
}

static void local_fields_remove_nothing_from_a_new_object(void **state)
{
    static const char *const paths[] = {"spec.paused", "spec.paused.", "spec.", "metadata"};
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 1 << 20);
    (void)state;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        yyjson_mut_val *body = NULL;
        assert_int_equal(create_with_local(arena, paths[i], 1, &body), TT_OK);
        assert_true(yyjson_mut_is_true(tt_json_mut_get(body, "spec.paused")));
        assert_non_null(tt_json_mut_get(body, "metadata.annotations"));
    }
}

static void local_fields_are_limited(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 1 << 20);
    yyjson_mut_val *body = NULL;
    (void)state;
    assert_int_equal(create_with_local(arena, "spec.a", 256, &body), TT_OK);
    assert_int_equal(create_with_local(arena, "spec.a", 257, &body), TT_EBADREQUEST);
}

enum { LABELS = 20000 };

/* Returns the steps for a live object with many labels and the given managed-labels list. */
static uint64_t decide_labels(const struct tt_kind *kind, const char *listed)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
    TT_AUTO_BUF struct tt_buf live;
    enum deliver_action action;
    yyjson_mut_val *body;
    tt_buf_init(&live, 1 << 20);
    tt_buf_c(&live, "{\"metadata\":{\"labels\":{\"x\":\"\"");
    for (size_t i = 0; i < LABELS; i++) {
        tt_buf_printf(&live, ",\"k%zu\":\"\"", i);
    }
    tt_buf_c(&live, "},\"annotations\":{\"" TT_PLACED_BY "\":\"" OWNER
                    "\",\"site.tutti.dev/managed-labels\":\"x");
    for (size_t i = 0; i < LABELS; i++) {
        tt_buf_c(&live, listed);
    }
    tt_buf_c(&live, "\"}}}");
    uint64_t began = steps_now();
    decide(arena, kind, tt_buf_view(&live), false, &action, &body);
    uint64_t steps = steps_now() - began;
    assert_null(tt_json_mut_get(body, "metadata.labels.x"));
    assert_non_null(tt_json_mut_get(body, "metadata.labels.k0"));
    return steps;
}

static void managed_keys_are_removed_in_linear_time(void **state)
{
    TT_AUTO(tt_registry) registry = NULL;
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    const struct tt_kind *kind = tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("ConfigMap"));
    assert_in_range(decide_labels(kind, ",absent"), 0, 200 * LABELS);
    tt_kinds_unref(kinds);
}

static void the_rejection_of_a_secret_quotes_no_value(void **state)
{
    static const struct {
        int status;
        const char *message, *expected;
    } rejections[] = {
        {422, "data[k]: hunter2", "the site rejects the Secret as invalid, or as immutable"},
        {403, "admission webhook \"w\" denied the request: hunter2 denied request",
         "admission webhook \"w\" denied the request"},
        {403, "ValidatingAdmissionPolicy 'p' with binding 'b' denied request: hunter2",
         "ValidatingAdmissionPolicy 'p' with binding 'b' denied request"},
        {403, "secrets is forbidden: exceeded quota", "secrets is forbidden: exceeded quota"}};
    (void)state;
    for (size_t i = 0; i < sizeof rejections / sizeof rejections[0]; i++) {
        TT_AUTO_FREE char *shown = tt_str_xdup(
            deliver_redact_rejection(rejections[i].status, tt_str_c(rejections[i].message)));
        assert_string_equal(shown, rejections[i].expected);
    }
}

static void changed_spec_is_taken_over(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    yyjson_doc *doc = NULL;
    enum deliver_action action;
    yyjson_mut_val *body = NULL;
    (void)state;
    assert_int_equal(tt_json_read(arena, TT_STR("{\"spec\":{\"attempt\":1}}"), &doc, NULL), TT_OK);
    const struct deliver_input input = {
        .arena = arena,
        .owner = TT_STR(OWNER),
        .desired = yyjson_doc_get_root(doc),
        .live = TT_STR("{\"apiVersion\":\"infra.tutti.dev/v1\",\"status\":{\"author\":{}},"
                       "\"metadata\":{\"uid\":\"u\",\"generation\":7," MARKED "}}")};
    assert_int_equal(deliver_decide(&input, &action, &body, NULL), TT_OK);
    yyjson_mut_val *annotations = tt_json_mut_get(body, "metadata.annotations");
    assert_true(
        yyjson_mut_equals_str(yyjson_mut_obj_get(annotations, "tutti.dev/reauthorize"), "u/7"));
}

/* Returns the result of delivering the playbook "join", with site-owned variables, over Software
 * that has `spec`. */
static int deliver_playbook(const char *spec, bool has_tenants)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    TT_AUTO_FREE char *live = tt_xasprintf("{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":"
                                           "\"Software\",\"spec\":%s,\"metadata\":{" MARKED "}}",
                                           spec);
    const struct tt_str text =
        TT_STR("{\"local\":[\"spec.variables\"],"
               "\"object\":{\"spec\":{\"playbook\":\"join\",\"variables\":{\"a\":\"hub\"}}}}");
    yyjson_doc *doc = NULL;
    enum deliver_action action;
    yyjson_mut_val *body = NULL;
    assert_int_equal(tt_json_read(arena, text, &doc, NULL), TT_OK);
    const struct deliver_input input = {.arena = arena,
                                        .owner = TT_STR(OWNER),
                                        .desired = tt_json_get(yyjson_doc_get_root(doc), "object"),
                                        .local_fields =
                                            tt_json_get(yyjson_doc_get_root(doc), "local"),
                                        .has_tenants = has_tenants,
                                        .live = tt_str_c(live)};
    return deliver_decide(&input, &action, &body, NULL);
}

static void new_playbook_receives_only_the_values_of_the_hub(void **state)
{
    static const char planted[] = "{\"playbook\":\"web\",\"variables\":{\"a\":\"tenant\"}}";
    (void)state;
    assert_int_equal(deliver_playbook(planted, true), TT_EFORBIDDEN);
    assert_int_equal(deliver_playbook(planted, false), TT_OK);
    assert_int_equal(deliver_playbook("{\"playbook\":\"web\",\"variables\":{\"a\":\"hub\"}}", true),
                     TT_OK);
    assert_int_equal(
        deliver_playbook("{\"playbook\":\"join\",\"variables\":{\"a\":\"site\"}}", true), TT_OK);
}

static void former_field_names_do_not_block_a_new_playbook(void **state)
{
#define POOL(playbook)                                                                             \
    "{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"ServerPool\",\"metadata\":{" MARKED "},"    \
    "\"spec\":{\"preparingMax\":1,\"software\":{\"playbook\":\"" playbook "\"}}}"
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    yyjson_doc *doc = NULL;
    enum deliver_action action;
    yyjson_mut_val *body = NULL;
    (void)state;
    assert_int_equal(tt_json_read(arena, TT_STR(POOL("join")), &doc, NULL), TT_OK);
    const struct deliver_input input = {.arena = arena,
                                        .owner = TT_STR(OWNER),
                                        .desired = yyjson_doc_get_root(doc),
                                        .has_tenants = true,
                                        .live = TT_STR(POOL("web"))};
    assert_int_equal(deliver_decide(&input, &action, &body, NULL), TT_OK);
    assert_int_equal(action, DELIVER_REPLACE);
}

static void omitted_defaults_cause_no_takeover(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    TT_AUTO(tt_registry) registry = NULL;
    yyjson_doc *doc = NULL;
    enum deliver_action action;
    yyjson_mut_val *body = NULL;
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    struct tt_str manifest = TT_STR("{\"spec\":{\"resources\":[{\"name\":\"r\"}]}}");
    assert_int_equal(tt_json_read(arena, manifest, &doc, NULL), TT_OK);
    const struct deliver_input input = {
        .arena = arena,
        .kind = tt_kinds_kind(kinds, TT_STR("infra.tutti.dev/v1"), TT_STR("Stack")),
        .owner = TT_STR(OWNER),
        .desired = yyjson_doc_get_root(doc),
        .live = TT_STR("{\"apiVersion\":\"infra.tutti.dev/v1\",\"status\":{\"author\":{}},"
                       "\"spec\":{\"resources\":[{\"name\":\"r\",\"deletionPolicy\":\"Delete\"}]},"
                       "\"metadata\":{\"uid\":\"u\",\"generation\":7," MARKED "}}")};
    assert_int_equal(deliver_decide(&input, &action, &body, NULL), TT_OK);
    yyjson_mut_val *annotations = tt_json_mut_get(body, "metadata.annotations");
    assert_non_null(annotations);
    assert_null(yyjson_mut_obj_get(annotations, "tutti.dev/reauthorize"));
    tt_kinds_unref(kinds);
}

/* Decides the update of a Stack whose spec.locals is `live_locals` at the site. Writes the locals
 * of the update to `ret_locals`. */
static int update_locals(const char *locals, const char *live_locals, bool has_tenants,
                         struct tt_buf *ret_locals)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    TT_AUTO(tt_registry) registry = NULL;
    TT_AUTO_FREE char *manifest =
        tt_xasprintf("{\"kind\":\"Stack\",\"spec\":{\"attempt\":2,\"locals\":%s}}", locals);
    TT_AUTO_FREE char *live = tt_xasprintf(
        "{\"apiVersion\":\"infra.tutti.dev/v1\",\"spec\":{\"locals\":%s},\"metadata\":{" MARKED
        "}}",
        live_locals);
    yyjson_doc *doc = NULL;
    enum deliver_action action;
    yyjson_mut_val *body = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    assert_int_equal(tt_json_read(arena, tt_str_c(manifest), &doc, NULL), TT_OK);
    const struct deliver_input input = {
        .arena = arena,
        .kind = tt_kinds_kind(kinds, TT_STR("infra.tutti.dev/v1"), TT_STR("Stack")),
        .owner = TT_STR(OWNER),
        .desired = yyjson_doc_get_root(doc),
        .live = tt_str_c(live),
        .has_tenants = has_tenants};
    int r = deliver_decide(&input, &action, &body, NULL);
    tt_buf_reset(ret_locals);
    tt_json_mut_write(ret_locals, tt_json_mut_get(body, "spec.locals"));
    tt_kinds_unref(kinds);
    return r;
}

/* An expression can observe nulls, the order of keys and the type of a number. */
static void stack_inputs_reach_the_site_as_the_hub_authorized_them(void **state)
{
    static const char locals[] = "{\"m\":{\"k\":null,\"a\":1,\"b\":1.0}}";
    TT_AUTO_BUF struct tt_buf written;
    (void)state;
    tt_buf_init(&written, 256);
    assert_int_equal(update_locals(locals, "{\"m\":{\"b\":1,\"k\":1}}", true, &written), TT_OK);
    assert_string_equal(written.ptr, locals);
}

static void site_inputs_never_reach_the_stack_of_a_tenant(void **state)
{
    static const char locals[] = "{\"m\":{\"a\":1}}", added[] = "{\"m\":{\"x\":2},\"y\":3}";
    TT_AUTO_BUF struct tt_buf written;
    (void)state;
    tt_buf_init(&written, 256);
    assert_int_equal(update_locals(locals, added, false, &written), TT_OK);
    assert_string_equal(written.ptr, "{\"m\":{\"a\":1,\"x\":2},\"y\":3}");
    assert_int_equal(update_locals(locals, added, true, &written), TT_EFORBIDDEN);
}

/* Decides the update of a Service whose type the site owns and has set to `live_type`. Returns the
 * node port that the update sets, or 0. */
static int64_t update_node_port(const char *live_type)
{
    static const char manifest[] = "{\"kind\":\"Service\",\"spec\":{\"type\":\"NodePort\","
                                   "\"ports\":[{\"port\":80,\"nodePort\":30081}]}}";
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
    TT_AUTO(tt_registry) registry = NULL;
    TT_AUTO_FREE char *live = tt_xasprintf(
        "{\"spec\":{\"type\":\"%s\",\"ports\":[{\"port\":80}]},\"metadata\":{" MARKED "}}",
        live_type);
    yyjson_doc *doc = NULL, *local = NULL;
    enum deliver_action action;
    yyjson_mut_val *body = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    assert_int_equal(tt_json_read(arena, tt_str_c(manifest), &doc, NULL), TT_OK);
    assert_int_equal(tt_json_read(arena, TT_STR("[\"spec.type\"]"), &local, NULL), TT_OK);
    const struct deliver_input input = {.arena = arena,
                                        .kind =
                                            tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("Service")),
                                        .owner = TT_STR(OWNER),
                                        .desired = yyjson_doc_get_root(doc),
                                        .local_fields = yyjson_doc_get_root(local),
                                        .live = tt_str_c(live)};
    assert_int_equal(deliver_decide(&input, &action, &body, NULL), TT_OK);
    assert_int_equal(action, DELIVER_REPLACE);
    tt_kinds_unref(kinds);
    return tt_json_mut_get_i64(yyjson_mut_arr_get_first(tt_json_mut_get(body, "spec.ports")),
                               "nodePort", 0);
}

static void node_port_is_omitted_if_the_type_at_the_site_does_not_use_it(void **state)
{
    (void)state;
    assert_int_equal(update_node_port("ClusterIP"), 0);
    assert_int_equal(update_node_port("LoadBalancer"), 30081);
}

#define RESOURCE(name, kind)                                                                       \
    "{\"name\":\"" name "\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"" kind "\"}}"
#define STACK_WITH(more)                                                                           \
    "{\"apiVersion\":\"infra.tutti.dev/"                                                           \
    "v1\",\"kind\":\"Stack\",\"metadata\":{\"name\":\"s\"},\"spec\":{\"resources\":[" RESOURCE(    \
        "a", "ConfigMap") more "]}}"
#define WITH_CLAIM STACK_WITH("," RESOURCE("b", "PersistentVolumeClaim"))

#define RETAINED_CLAIM                                                                             \
    STACK_WITH(",{\"name\":\"b\",\"deletionPolicy\":\"Retain\",\"object\":{\"apiVersion\":\"v1\"," \
               "\"kind\":\"PersistentVolumeClaim\"}}")
#define RETAINED(group, kind, spec)                                                                \
    STACK_WITH(                                                                                    \
        ",{\"name\":\"b\",\"deletionPolicy\":\"Retain\",\"object\":{\"apiVersion\":\"" group       \
        "v1\",\"kind\":\"" kind "\",\"spec\":{" spec "}}}")
#define NESTED(stack)                                                                              \
    STACK_WITH(",{\"name\":\"n\",\"deletionPolicy\":\"Retain\",\"object\":" stack "}")

/* The site has applied `applied` from generation 5 of the Delivery "u", which a restore in epoch 1
 * had set back to generation 2. */
static const struct {
    const char *what, *applied, *manifest, *uid;
    int64_t generation;
    const char *restored;
    bool is_removal;
    enum deliver_action expected;
    const char *recorded; /* in the written object; NULL if there is none */
} generations[] = {
    {"an earlier version without the claim", WITH_CLAIM, STACK_WITH(""), "u", 4, "1/2", false,
     DELIVER_HOLD, NULL},
    {"a later change of such a version", WITH_CLAIM, STACK_WITH(""), "u", 9, "2/4", false,
     DELIVER_HOLD, NULL},
    {"a change after a restore that lost nothing", WITH_CLAIM, STACK_WITH(""), "u", 6, "2/5", false,
     DELIVER_REPLACE, "u/6/2/5"},
    {"a change after the restore that the site knows", WITH_CLAIM, STACK_WITH(""), "u", 6, "1/2",
     false, DELIVER_REPLACE, "u/6/1/2"},
    {"an earlier removal", WITH_CLAIM, WITH_CLAIM, "u", 4, "", true, DELIVER_HOLD, NULL},
    {"a later removal", WITH_CLAIM, WITH_CLAIM, "u", 6, "1/2", true, DELIVER_DELETE, NULL},
    {"a recreated Delivery without the claim", WITH_CLAIM, STACK_WITH(""), "v", 9, "", false,
     DELIVER_HOLD, NULL},
    {"the removal of a recreated Delivery", WITH_CLAIM, WITH_CLAIM, "v", 9, "", true, DELIVER_HOLD,
     NULL},
    {"a recreated Delivery of the same object", WITH_CLAIM, WITH_CLAIM, "v", 1, "", false,
     DELIVER_ANNOTATE, "v/1/"},
    {"a recreated Delivery that adds a claim", STACK_WITH(""), WITH_CLAIM, "v", 1, "", false,
     DELIVER_REPLACE, "v/1/"},
    {"an earlier version that loses no data", STACK_WITH("," RESOURCE("b", "Service")),
     STACK_WITH(""), "u", 4, "", false, DELIVER_REPLACE, "u/4/"},
    {"an earlier version without a retained claim", RETAINED_CLAIM, STACK_WITH(""), "u", 4, "",
     false, DELIVER_REPLACE, "u/4/"},
    {"an earlier version that does not retain the claim", RETAINED_CLAIM, WITH_CLAIM, "u", 4, "",
     false, DELIVER_HOLD, NULL},
    {"a smaller retained pool", RETAINED("infra.tutti.dev/", "ServerPool", "\"replicas\":3"),
     RETAINED("infra.tutti.dev/", "ServerPool", "\"replicas\":1"), "u", 4, "", false, DELIVER_HOLD,
     NULL},
    {"another retained claim", RETAINED("", "PersistentVolumeClaim", "\"volumeName\":\"a\""),
     RETAINED("", "PersistentVolumeClaim", ""), "u", 4, "", false, DELIVER_REPLACE, "u/4/"},
    {"a correction", WITH_CLAIM, WITH_CLAIM, "u", 2, "2/1", false, DELIVER_ANNOTATE, "u/2/2/1"},
    {"a later generation of the same object", WITH_CLAIM, WITH_CLAIM, "u", 7, "1/2", false,
     DELIVER_ANNOTATE, "u/7/1/2"},
    {"the same generation", WITH_CLAIM, WITH_CLAIM, "u", 5, "1/2", false, DELIVER_NOTHING, NULL},
    {"an earlier version of a retained nested Stack", NESTED(WITH_CLAIM), NESTED(STACK_WITH("")),
     "u", 4, "", false, DELIVER_HOLD, NULL},
};

static void outdated_delivery_is_held_if_it_may_delete_data(void **state)
{
    TT_AUTO(tt_registry) registry = NULL;
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(registry);
    for (size_t i = 0; i < sizeof generations / sizeof generations[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
        TT_AUTO_BUF struct tt_buf live;
        yyjson_doc *applied = NULL, *manifest = NULL;
        enum deliver_action action;
        yyjson_mut_val *body = NULL;
        tt_buf_init(&live, 4096);
        assert_int_equal(tt_json_read(arena, tt_str_c(generations[i].applied), &applied, NULL), 0);
        assert_int_equal(tt_json_read(arena, tt_str_c(generations[i].manifest), &manifest, NULL),
                         0);
        struct deliver_input input = {
            .arena = arena,
            .kinds = kinds,
            .kind = tt_kinds_kind(kinds, TT_STR("infra.tutti.dev/v1"), TT_STR("Stack")),
            .owner = TT_STR(OWNER),
            .desired = yyjson_doc_get_root(applied),
            .delivery_uid = TT_STR("u"),
            .generation = 5,
            .restored = TT_STR("1/2")};
        assert_int_equal(deliver_decide(&input, &action, &body, NULL), TT_OK);
        tt_json_mut_write(&live, body);
        input.live = tt_buf_view(&live);
        input.desired = yyjson_doc_get_root(manifest);
        input.delivery_uid = tt_str_c(generations[i].uid);
        input.generation = generations[i].generation;
        input.restored = tt_str_c(generations[i].restored);
        input.is_removal = generations[i].is_removal;
        assert_int_equal(deliver_decide(&input, &action, &body, NULL), TT_OK);
        yyjson_mut_val *recorded = yyjson_mut_obj_get(tt_json_mut_get(body, "metadata.annotations"),
                                                      TT_APPLIED_GENERATION_ANNOTATION);
        if (action != generations[i].expected ||
            (generations[i].recorded != NULL &&
             !yyjson_mut_equals_str(recorded, generations[i].recorded))) {
            fail_msg("%s: action %d, annotation %s", generations[i].what, action,
                     yyjson_mut_get_str(recorded));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_rejection_of_a_secret_quotes_no_value),
        cmocka_unit_test(managed_keys_are_removed_in_linear_time),
        cmocka_unit_test(each_state_has_expected_action),
        cmocka_unit_test(metadata_that_the_hub_removes_from_data_is_removed),
        cmocka_unit_test(local_fields_are_owned_by_the_site),
        cmocka_unit_test(local_fields_remove_nothing_from_a_new_object),
        cmocka_unit_test(local_fields_are_limited),
        cmocka_unit_test(node_port_is_omitted_if_the_type_at_the_site_does_not_use_it),
        cmocka_unit_test(changed_spec_is_taken_over),
        cmocka_unit_test(outdated_delivery_is_held_if_it_may_delete_data),
        cmocka_unit_test(new_playbook_receives_only_the_values_of_the_hub),
        cmocka_unit_test(former_field_names_do_not_block_a_new_playbook),
        cmocka_unit_test(omitted_defaults_cause_no_takeover),
        cmocka_unit_test(stack_inputs_reach_the_site_as_the_hub_authorized_them),
        cmocka_unit_test(site_inputs_never_reach_the_stack_of_a_tenant),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Tests that a pass rejects conflicting and impossible writes, and describes itself to the audit
 * log. */
#include "tests/unit/reconciler/world.h"

#include "api/admission/deputy.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/cost/resize.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/effects/effect.h"
#include "store/audit.h"
#include "tests/unit/store/store_support.h"

static struct world *start(void)
{
    struct world *world = world_new();
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"a\"}}");
    return world;
}

static int create_generated(struct tt_pass *pass)
{
    yyjson_mut_doc *doc;
    assert_int_equal(tt_json_parse(pass->arena, TT_STR("{\"metadata\":{\"generateName\":\"g-\"}}"),
                                   TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     TT_OK);
    return tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("ConfigMap")),
                          TT_STR("default"), doc, NULL);
}

static void a_generated_name_that_the_pass_has_used_is_drawn_again(void **state)
{
    (void)state;
    struct world *world = start();
    struct tt_pass *pass = world_pass(world);
    const struct tt_rng before = pass->rng;
    assert_int_equal(create_generated(pass), TT_OK);
    pass->rng = before; /* repeats the suffix */
    assert_int_equal(create_generated(pass), TT_OK);
    assert_int_equal(pass->write_count, 2);
    assert_false(tt_str_eq(pass->writes[0].key, pass->writes[1].key));
    world_commit(world, pass);
    world_free(world);
}

static void impossible_writes_fail(void **state)
{
    (void)state;
    struct world *world = start();
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref("", "configmaps", "default", "a");
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), TT_EINVALID);
    ref.name = TT_STR("missing");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_ENOTFOUND);
    assert_int_equal(tt_pass_delete(pass, &view, -1, NULL), TT_ENOTFOUND);
    assert_int_equal(pass->write_count, 1);
    tt_pass_free(pass);
    world_free(world);
}

/* Leaves room in the pass's arena for keys, but not for a document. */
static void fill_arena(struct tt_pass *pass)
{
    assert_non_null(
        tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX - tt_arena_used(pass->arena) - 192));
}

static int open_large(const struct tt_pass_seal *seal, const struct tt_item *item,
                      struct tt_arena *arena, struct tt_str *ret_text, struct tt_err *err)
{
    (void)seal, (void)item, (void)ret_text;
    return tt_arena_alloc(arena, 1024) == NULL ? TT_TOO_LARGE(err, "the object") : TT_ECORRUPT;
}

static void a_full_arena_does_not_make_an_encrypted_object_opaque(void **state)
{
    (void)state;
    const struct tt_item item = {.key = TT_STR("o/core/secrets/default/a"),
                                 .value = {.codec = TT_CODEC_SEALED}};
    const struct tt_pass_seal seal = {.open = open_large};
    struct world *world = start();
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    pass->seal = &seal;
    assert_int_equal(tt_pass_view(pass, &item, &view, NULL), TT_OK);
    assert_null(view.root);
    fill_arena(pass);
    assert_int_equal(tt_pass_view(pass, &item, &view, NULL), TT_ETOOLARGE);
    tt_pass_free(pass);
    world_free(world);
}

static void a_full_arena_does_not_hide_an_effect(void **state)
{
    (void)state;
    const struct tt_object_ref ref = world_ref("", "configmaps", "default", "a");
    struct world *world = start();
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_effect_row row;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1024);
    tt_buf_printf(&json, "{\"token\":\"%0512d\"}", 0);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    TT_AUTO_FREE char *id = tt_xasprintf("%.*s.run", TT_STR_ARG(tt_view_uid(&view)));
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_EFFECT_TABLE), tt_str_c(id), &json, NULL),
                     TT_OK);
    world_commit(world, pass);
    pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_effect_get(pass, &view, "run", &row, NULL), TT_OK);
    assert_int_equal(row.state, TT_EFFECT_OPEN);
    fill_arena(pass);
    assert_int_equal(tt_effect_get(pass, &view, "run", &row, NULL), TT_ETOOLARGE);
    tt_pass_free(pass);
    world_free(world);
}

/* Counts the records that the audit log attributes to the user bob. */
struct tally {
    struct tt_audit_sink sink;
    size_t updates, gets, lists;
};

static void on_record(struct tt_audit_sink *sink, enum tt_audit_chain chain,
                      const struct tt_audit_head *before, struct tt_str bytes)
{
    struct tally *tally = TT_CONTAINER_OF(sink, struct tally, sink);
    struct tt_audit_record record;
    (void)before;
    assert_true(tt_audit_record_decode(bytes, &record));
    if (chain == TT_AUDIT_USERS && tt_str_eq_c(record.event.on_behalf_of, "bob")) {
        tally->updates += tt_str_eq_c(record.event.verb, "update");
        tally->gets += tt_str_eq_c(record.event.verb, "get");
        tally->lists += tt_str_eq_c(record.event.verb, "list");
    }
}

static struct world *start_audited(struct tally *tally)
{
    struct world *world = start();
    *tally = (struct tally){.sink.append = on_record};
    test_raise(world->store, &world->index);
    tt_store_audit_to(world->store, &tally->sink);
    return world;
}

/* Updates a ConfigMap so that the list of its changed fields takes about 1.5 KiB. */
static void add_many_fields(struct tt_pass *pass, const char *name)
{
    const struct tt_object_ref ref = world_ref("", "configmaps", "default", name);
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    for (int i = 0; i < 12; i++) {
        const char *path = tt_arena_printf(pass->arena, "data.k%090d", i);
        assert_true(tt_json_set_str(object.doc, object.root, path, TT_STR("v")));
    }
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), TT_OK);
}

static void every_write_of_a_large_pass_is_attributed_to_its_user(void **state)
{
    (void)state;
    const struct tt_deputy bob = {.subject.user = TT_STR("bob")};
    struct tally tally;
    struct world *world = start_audited(&tally);
    const char *names[TT_PASS_WRITES_MAX];
    for (int i = 0; i < TT_PASS_WRITES_MAX; i++) {
        names[i] = tt_arena_printf(world->scratch, "c%0250d", i);
        world_create(world, "v1", "ConfigMap", "default",
                     tt_arena_printf(world->scratch,
                                     "{\"metadata\":{\"name\":\"%s\"},\"data\":{\"a\":\"b\"}}",
                                     names[i]));
    }
    struct tt_pass *pass = world_pass(world);
    pass->key = tt_str_c(names[0]);
    for (int i = 0; i < TT_PASS_WRITES_MAX; i++) {
        pass->deputy = i > 0 ? &bob : NULL; /* the first event has no user to inherit */
        add_many_fields(pass, names[i]);
    }
    world_commit(world, pass);
    assert_int_equal(tally.updates, TT_PASS_WRITES_MAX - 1);
    world_free(world);
}

static void read_secret(struct tt_pass *pass, const char *user, int number)
{
    const struct tt_deputy deputy = {.subject.user = tt_str_c(user)};
    pass->deputy = &deputy;
    tt_pass_audit_read(
        pass, tt_str_c(tt_arena_printf(pass->arena, "o/core/secrets/default/s%d", number)));
    pass->deputy = NULL;
}

static void secret_reads_are_attributed_to_every_user(void **state)
{
    (void)state;
    struct tally tally;
    struct world *world = start_audited(&tally);
    struct tt_pass *pass = world_pass(world);
    for (int i = 0; i < 200; i++) {
        read_secret(pass, "alice", i / 2);
        read_secret(pass, "bob", i / 2);
    }
    assert_int_equal(create_generated(pass), TT_OK);
    world_commit(world, pass);
    assert_int_equal(tally.gets, 32);
    assert_int_equal(tally.lists, 1);
    world_free(world);
}

static void a_pass_fails_if_the_store_would_ignore_a_record(void **state)
{
    (void)state;
    struct tally tally;
    struct tt_bytes *command = NULL;
    struct world *world = start_audited(&tally);
    struct tt_pass *pass = world_pass(world);
    for (int i = 0; i < TT_AUDIT_EVENTS_MAX; i++) {
        read_secret(pass, tt_arena_printf(pass->arena, "user%d", i), 0);
    }
    assert_int_equal(create_generated(pass), TT_OK);
    assert_int_equal(tt_pass_encode(pass, TT_STR("test"), &command, NULL), TT_ETOOLARGE);
    tt_pass_free(pass);
    world_free(world);
}

/* Updates the ConfigMap with `update` on behalf of a user, so that it has a string of `size` bytes
 * and `count` further keys. Returns the result. */
static int pad(struct world *world, __typeof__(tt_pass_update_admitted) *update, size_t size,
               size_t count)
{
    const struct tt_deputy deputy = {.subject.user = TT_STR("alice")};
    const struct tt_object_ref ref = world_ref("", "configmaps", "default", "a");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    yyjson_mut_val *data = yyjson_mut_obj(object.doc);
    char *text = memset(tt_arena_alloc(pass->arena, size), 'x', size);
    assert_true(yyjson_mut_obj_add_strn(object.doc, data, "a", text, size));
    assert_true(tt_json_set(object.doc, object.root, "data", data));
    for (size_t i = 0; i < count; i++) {
        static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
        const char *key = tt_arena_printf(pass->arena, "%c%c%c", letters[i / 52 / 52],
                                          letters[i / 52 % 52], letters[i % 52]);
        assert_true(yyjson_mut_obj_add_str(object.doc, data, key, ""));
    }
    pass->deputy = &deputy;
    int r = update(pass, &view, &object, NULL);
    assert_int_equal(pass->write_count, r == TT_OK);
    world_commit(world, pass);
    return r;
}

static void writes_on_behalf_of_a_user_have_the_limits_of_clients(void **state)
{
    (void)state;
    struct world *world = start();
    assert_int_equal(pad(world, tt_pass_update_admitted, TT_OBJECT_SIZE_MAX - 10, 0), TT_ETOOLARGE);
    assert_int_equal(pad(world, tt_pass_update_admitted, 1, 100000), TT_ETOOLARGE);
    assert_int_equal(pad(world, tt_pass_update_admitted, 1, 99000), TT_OK);
    assert_int_equal(pad(world, tt_pass_scale, TT_OBJECT_SIZE_MAX - 10, 0), TT_OK);
    assert_int_equal(pad(world, tt_pass_update_admitted, TT_OBJECT_SIZE_MAX - 20, 0), TT_OK);
    world_free(world);
}

/* Returns the result of assuming the identity of a record that an earlier version wrote. */
static int assume_without_revision(struct world *world, const char *ns, struct tt_err *err)
{
    static const char record[] = "{\"username\":\"system:serviceaccount:default:ci\","
                                 "\"uid\":\"former\",\"groups\":[]}";
    struct tt_pass *pass = world_pass(world);
    struct tt_rbac *rbac = NULL;
    struct tt_identity identity;
    yyjson_doc *doc;
    pass->ns = tt_str_c(ns);
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(record), &doc, NULL), TT_OK);
    int r = tt_pass_author(pass, &rbac, yyjson_doc_get_root(doc), &identity, err);
    assert_int_equal(identity.needs_takeover, r != TT_OK);
    tt_rbac_unref(rbac);
    world_commit(world, pass);
    return r;
}

static void author_without_a_revision_is_compared_by_uid_in_other_namespaces(void **state)
{
    (void)state;
    struct world *world = start();
    struct tt_err err;
    tt_err_init(&err);
    world_create(world, "v1", "ServiceAccount", "default", "{\"metadata\":{\"name\":\"ci\"}}");
    assert_int_equal(assume_without_revision(world, "default", &err), TT_OK);
    assert_int_equal(assume_without_revision(world, "other", &err), TT_EFORBIDDEN);
    assert_string_equal(tt_err_cause(&err),
                        "the current ServiceAccount was created after this spec was written");
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(author_without_a_revision_is_compared_by_uid_in_other_namespaces),
        cmocka_unit_test(writes_on_behalf_of_a_user_have_the_limits_of_clients),
        cmocka_unit_test(a_generated_name_that_the_pass_has_used_is_drawn_again),
        cmocka_unit_test(impossible_writes_fail),
        cmocka_unit_test(a_full_arena_does_not_make_an_encrypted_object_opaque),
        cmocka_unit_test(a_full_arena_does_not_hide_an_effect),
        cmocka_unit_test(every_write_of_a_large_pass_is_attributed_to_its_user),
        cmocka_unit_test(secret_reads_are_attributed_to_every_user),
        cmocka_unit_test(a_pass_fails_if_the_store_would_ignore_a_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

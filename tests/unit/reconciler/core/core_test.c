/* Tests the core controllers: a namespace is emptied before it is removed, and dependents are
 * deleted with their owners. */
#include "tests/unit/reconciler/settle.h"

#include "reconciler/core/core.h"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_namespace_controller_new());
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    world_add(world, tt_event_controller_new());
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"shop\"}}");
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static bool exists(struct world *world, struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_pass_free(pass);
    return view.item != NULL;
}

/* Copies the object's uid into `out`. */
static void uid_of(struct world *world, struct tt_object_ref ref, char out[64])
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(out, 64, "%.*s", TT_STR_ARG(tt_view_uid(&view)));
    tt_pass_free(pass);
}

static void create_owned(struct world *world, const char *name, const char *owner_uid)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                   "\"kind\":\"ConfigMap\",\"name\":\"owner\",\"uid\":\"%s\","
                   "\"blockOwnerDeletion\":true}]}}",
                   name, owner_uid);
    world_create(world, "v1", "ConfigMap", "shop", json);
}

static struct tt_object_ref config_map(const char *name)
{
    return world_ref("", "configmaps", "shop", name);
}

static void deleted_namespace_is_removed_once_empty(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"a\"}}");
    world_create(world, "v1", "ServiceAccount", "shop", "{\"metadata\":{\"name\":\"b\"}}");
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    assert_true(exists(world, world_ref("", "namespaces", "", "shop")));
    world_settle(world);
    assert_false(exists(world, config_map("a")));
    world->now_ms += 2000; /* wait for the requeue */
    world_settle(world);
    assert_false(exists(world, world_ref("", "namespaces", "", "shop")));
}

/* Asserts that the Namespace's condition at `index` is true and has `message`. */
static void assert_condition(struct world *world, size_t index, const char *message)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    const struct tt_object_ref ref = world_ref("", "namespaces", "", "shop");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *condition = yyjson_arr_get(tt_json_get(view.root, "status.conditions"), index);
    assert_non_null(condition);
    assert_string_equal(yyjson_get_str(yyjson_obj_get(condition, "message")), message);
    assert_string_equal(yyjson_get_str(yyjson_obj_get(condition, "status")), "True");
    tt_pass_free(pass);
}

static void a_finalizer_inside_holds_the_namespace(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "shop",
                 "{\"metadata\":{\"name\":\"a\",\"finalizers\":[\"example.com/wait\"]}}");
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    for (int i = 0; i < 3; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    assert_true(exists(world, config_map("a")));
    assert_true(exists(world, world_ref("", "namespaces", "", "shop")));
    assert_condition(world, 0,
                     "Some resources are remaining: configmaps. has 1 resource instances");
    assert_condition(world, 1,
                     "Some content in the namespace has finalizers remaining: example.com/wait in "
                     "1 resource instances");
}

static void manage_some(struct tt_object *state)
{
    assert_true(
        tt_json_set(state->doc, state->root, "status.resources", yyjson_mut_sint(state->doc, 3)));
}

static void manage_nothing(struct tt_object *state)
{
    assert_true(
        tt_json_set(state->doc, state->root, "status.resources", yyjson_mut_sint(state->doc, 0)));
}

/* Simulates a state whose first resource was recorded just as the namespace was deleted. */
static void terraform_state_in_use_blocks_namespace_deletion(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref web = world_ref("infra.tutti.dev", "terraformstates", "shop", "web");
    world_create(world, "infra.tutti.dev/v1", "TerraformState", "shop",
                 "{\"metadata\":{\"name\":\"web\"}}");
    world_edit(world, web, manage_some);
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"a\"}}");
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    for (int i = 0; i < 3; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    assert_true(exists(world, web));
    assert_false(exists(world, config_map("a")));
    assert_condition(world, 0,
                     "Some resources are remaining: terraformstates.infra.tutti.dev has 1 resource "
                     "instances; terraformstates \"web\" still manages 3 resources: first destroy "
                     "them (terraform destroy) or remove them from the state (terraform state rm)");
    world_edit(world, web, manage_nothing);
    for (int i = 0; i < 3; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    assert_false(exists(world, world_ref("", "namespaces", "", "shop")));
}

static void dependents_are_deleted_after_their_owner(void **state)
{
    struct world *world = *state;
    char uid[64];
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    uid_of(world, config_map("owner"), uid);
    create_owned(world, "child", uid);
    world_settle(world);
    assert_true(exists(world, config_map("child")));
    world_delete(world, config_map("owner"));
    world_settle(world);
    assert_false(exists(world, config_map("child")));
}

static void an_owner_with_another_uid_is_no_owner(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    create_owned(world, "child", "00000000-0000-4000-8000-000000000000");
    world_settle(world);
    assert_false(exists(world, config_map("child")));
    assert_true(exists(world, config_map("owner")));
}

static void put_effect(struct world *world, const char *uid, const char *name)
{
    char id[128];
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 64);
    tt_buf_c(&row, "{\"token\":\"a\",\"state\":\"open\"}");
    (void)snprintf(id, sizeof id, "%s.%s", uid, name);
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_EFFECT_TABLE), tt_str_c(id), &row, NULL), 0);
    world_commit(world, pass);
}

static size_t count_effects(struct world *world)
{
    struct tt_version *version = tt_store_version(world->store);
    struct tt_scan *rows = NULL;
    size_t count = 0;
    assert_int_equal(
        tt_scan_new(version, TT_STR("t/effects/"), TT_STR("t/effects0"), 0, &rows, NULL), 0);
    while (tt_scan_next(rows) != NULL) {
        count++;
    }
    tt_scan_free(rows);
    tt_version_unref(version);
    return count;
}

static void effects_of_a_deleted_object_are_collected(void **state)
{
    struct world *world = *state;
    char uid[64];
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"stays\"}}");
    uid_of(world, config_map("stays"), uid);
    put_effect(world, uid, "look");
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"goes\"}}");
    uid_of(world, config_map("goes"), uid);
    put_effect(world, uid, "look");
    put_effect(world, uid, "write");
    world_settle(world);
    assert_int_equal(count_effects(world), 3);
    world_delete(world, config_map("goes"));
    world_settle(world);
    assert_int_equal(count_effects(world), 1);
    put_effect(world, uid, "late"); /* written by a pass that missed the deletion */
    world_settle(world);
    assert_int_equal(count_effects(world), 1);
}

/* Creates a ConfigMap "data" in `ns`, or a Namespace "data" if `ns` is empty, with the given owner
 * reference. */
static void create_data(struct world *world, const char *ns, const char *owner)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"data\",\"ownerReferences\":[{%s}]}}", owner);
    world_create(world, "v1", ns[0] != 0 ? "ConfigMap" : "Namespace", ns, json);
}

static const char *reference(struct world *world, const char *kind, const char *name,
                             struct tt_object_ref owner)
{
    static char text[256];
    char uid[64];
    uid_of(world, owner, uid);
    (void)snprintf(text, sizeof text, "%s,\"name\":\"%s\",\"uid\":\"%s\"", kind, name, uid);
    return text;
}

#define CONFIG_MAP "\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\""

/* A dependent whose owner reference cannot be resolved is kept, and an Event reports the
 * reference. */
static void dependent_of_an_unresolvable_owner_is_kept(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref owner = config_map("owner");
    const struct {
        const char *ns;     /* the dependent's namespace */
        const char *kind;   /* apiVersion and kind in the reference */
        const char *name;   /* name in the reference */
        const char *reason; /* expected Event */
    } cases[] = {
        {"", CONFIG_MAP, "owner", "Namespace/data Warning OwnerRefInvalidNamespace"},
        {"", "\"apiVersion\":\"v9\",\"kind\":\"ConfigMap\"", "owner",
         "Namespace/data Warning OwnerRefUnresolvable"},
        {"other", CONFIG_MAP, "owner", "ConfigMap/data Warning OwnerRefInvalidNamespace"},
        {"shop", CONFIG_MAP, "misspelt", "ConfigMap/data Warning OwnerRefInvalidNamespace"},
        {"shop", "\"apiVersion\":\"apps/v1beta1\",\"kind\":\"Deployment\"", "owner",
         "ConfigMap/data Warning OwnerRefUnresolvable"},
        {"shop", "\"apiVersion\":\"v1\",\"kind\":\"Node\"", "owner",
         "ConfigMap/data Warning OwnerRefUnresolvable"},
    };
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        bool is_namespace = cases[i].ns[0] == 0;
        const struct tt_object_ref data =
            world_ref("", is_namespace ? "namespaces" : "configmaps", cases[i].ns, "data");
        world->events.len = 0;
        create_data(world, cases[i].ns, reference(world, cases[i].kind, cases[i].name, owner));
        world_settle(world);
        assert_true(exists(world, data));
        assert_true(world_has_event(world, cases[i].reason));
        world_delete(world, data);
        world->now_ms += 2000;
        world_settle(world);
    }
    /* Deleting an owner that the reference cannot resolve does not delete the Namespace either. */
    create_data(world, "", reference(world, CONFIG_MAP, "owner", owner));
    world_delete(world, owner);
    world_settle(world);
    assert_true(exists(world, world_ref("", "namespaces", "", "data")));
}

/* Deletes the owner as a DELETE request with this propagationPolicy would. */
static void delete_owner(struct world *world, enum tt_propagation propagation)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = config_map("owner");
    struct tt_view view;
    struct tt_object object;
    enum tt_deletion deletion;
    const struct tt_deletion_options options = {
        .now_ms = world->now_ms, .grace_seconds = -1, .propagation = propagation};
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(tt_object_prepare_delete(&object, &options, &deletion, NULL), 0);
    assert_int_equal(deletion, TT_DELETION_MARK);
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
}

static void foreground_deletion_waits_for_the_dependents(void **state)
{
    struct world *world = *state;
    char uid[64];
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    uid_of(world, config_map("owner"), uid);
    create_owned(world, "child", uid);
    world_settle(world);
    delete_owner(world, TT_PROPAGATE_FOREGROUND);
    world_settle(world);
    assert_false(exists(world, config_map("child")));
    world->now_ms += 2000;
    world_settle(world);
    assert_false(exists(world, config_map("owner")));
}

static void orphaned_dependents_are_kept(void **state)
{
    struct world *world = *state;
    char uid[64];
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    uid_of(world, config_map("owner"), uid);
    create_owned(world, "child", uid);
    world_settle(world);
    delete_owner(world, TT_PROPAGATE_ORPHAN);
    for (int i = 0; i < 3; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    assert_false(exists(world, config_map("owner")));
    assert_true(exists(world, config_map("child")));
}

static void foreground_deletion_keeps_shared_dependents(void **state)
{
    struct world *world = *state;
    char owners[2][256];
    char json[1024];
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"second\"}}");
    (void)snprintf(owners[0], sizeof owners[0], "%s",
                   reference(world, CONFIG_MAP, "owner", config_map("owner")));
    (void)snprintf(owners[1], sizeof owners[1], "%s",
                   reference(world, CONFIG_MAP, "second", config_map("second")));
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"child\",\"ownerReferences\":[{%s,"
                   "\"blockOwnerDeletion\":true},{%s}]}}",
                   owners[0], owners[1]);
    world_create(world, "v1", "ConfigMap", "shop", json);
    world_settle(world);
    delete_owner(world, TT_PROPAGATE_FOREGROUND);
    for (int i = 0; i < 2; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    assert_false(exists(world, config_map("owner")));
    assert_true(exists(world, config_map("child")));
}

/* The garbage collector is limited to tracking one of the three dependents. */
static void untracked_dependents_are_orphaned_too(void **state)
{
    struct world *world = world_new();
    char uid[64];
    (void)state; /* the fixture's collector has a higher limit */
    world_add(world, tt_gc_controller_new(1));
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    uid_of(world, config_map("owner"), uid);
    const char *const names[] = {"a", "b", "c"};
    for (size_t i = 0; i < 3; i++) {
        create_owned(world, names[i], uid);
    }
    world_settle(world);
    delete_owner(world, TT_PROPAGATE_ORPHAN);
    for (int i = 0; i < 3; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    assert_false(exists(world, config_map("owner")));
    /* The next leader checks each dependent again. */
    tt_controller_free(world->controllers[0]);
    world->controllers[0] = tt_gc_controller_new(TT_GC_OWNERS_MAX);
    world->cursor.next_revision = 1;
    world_settle(world);
    for (size_t i = 0; i < 3; i++) {
        assert_true(exists(world, config_map(names[i])));
    }
    world_free(world);
}

static void untracked_dependents_are_collected(void **state)
{
    struct world *world = world_new();
    char uid[64];
    (void)state; /* the fixture's collector has a higher limit */
    world_add(world, tt_gc_controller_new(1));
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    uid_of(world, config_map("owner"), uid);
    create_owned(world, "a", uid);
    create_owned(world, "b", uid);
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = config_map("owner");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
    world_commit(world, pass);
    world->now_ms += 61000;
    world_settle(world);
    assert_false(exists(world, config_map("a")));
    assert_false(exists(world, config_map("b")));
    world_free(world);
}

/* ---- encrypted objects ---- */

enum { MASK = 0x55 };

static char *masked(struct tt_arena *arena, struct tt_str text)
{
    char *copy = tt_arena_strndup(arena, text.ptr, text.len);
    assert_non_null(copy);
    for (size_t i = 0; i < text.len; i++) {
        copy[i] = (char)(copy[i] ^ MASK);
    }
    return copy;
}

static int open_masked(const struct tt_pass_seal *seal, const struct tt_item *item,
                       struct tt_arena *arena, struct tt_str *ret_text, struct tt_err *err)
{
    (void)seal;
    (void)err;
    *ret_text = tt_str(masked(arena, item->value.bytes), item->value.bytes.len);
    return TT_OK;
}

static int close_masked(const struct tt_pass_seal *seal, struct tt_str key, struct tt_value *value,
                        struct tt_arena *arena, struct tt_err *err)
{
    (void)seal;
    (void)err;
    if (tt_str_starts(key, TT_STR("o/core/secrets/"))) {
        value->codec = TT_CODEC_SEALED;
        value->bytes.ptr = masked(arena, value->bytes);
    }
    return TT_OK;
}

static int setup_encrypted(void **state)
{
    static const struct tt_pass_seal seal = {open_masked, close_masked, NULL, NULL};
    int r = setup(state);
    ((struct world *)*state)->seal = &seal;
    return r;
}

static struct tt_object_ref secret(const char *name)
{
    return world_ref("", "secrets", "shop", name);
}

/* Creates a Secret and asserts that it is stored encrypted. `metadata` holds additional JSON
 * members. */
static void create_secret(struct world *world, const char *name, const char *metadata)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"%s},\"data\":{\"a\":\"Yg==\"}}", name, metadata);
    world_create(world, "v1", "Secret", "shop", json);
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    const struct tt_object_ref ref = secret(name);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(view.item->value.codec, TT_CODEC_SEALED);
    tt_pass_free(pass);
}

static void secrets_are_deleted_after_their_owner(void **state)
{
    struct world *world = *state;
    char uid[64];
    char owner[256];
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    uid_of(world, config_map("owner"), uid);
    (void)snprintf(owner, sizeof owner,
                   ",\"ownerReferences\":[{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\","
                   "\"name\":\"owner\",\"uid\":\"%s\"}]",
                   uid);
    create_secret(world, "child", owner);
    create_secret(world, "free", "");
    world_settle(world);
    assert_true(exists(world, secret("child")));
    world_delete(world, config_map("owner"));
    world_settle(world);
    assert_false(exists(world, secret("child")));
    assert_true(exists(world, secret("free")));
}

static void secret_can_be_an_owner(void **state)
{
    struct world *world = *state;
    char uid[64];
    char json[512];
    create_secret(world, "owner", "");
    uid_of(world, secret("owner"), uid);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"child\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                   "\"kind\":\"Secret\",\"name\":\"owner\",\"uid\":\"%s\"}]}}",
                   uid);
    world_create(world, "v1", "ConfigMap", "shop", json);
    world_settle(world);
    assert_true(exists(world, config_map("child")));
    world_delete(world, secret("owner"));
    world_settle(world);
    assert_false(exists(world, config_map("child")));
}

static void a_secrets_finalizer_holds_its_namespace(void **state)
{
    struct world *world = *state;
    create_secret(world, "held", ",\"finalizers\":[\"example.com/wait\"]");
    create_secret(world, "free", "");
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    for (int i = 0; i < 3; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    assert_false(exists(world, secret("free")));
    assert_true(exists(world, world_ref("", "namespaces", "", "shop")));
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    const struct tt_object_ref ref = secret("held");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(tt_view_is_deleting(&view));
    /* Still encrypted after the update. */
    assert_int_equal(view.item->value.codec, TT_CODEC_SEALED);
    assert_true(tt_str_eq_c(tt_view_str(&view, "data.a"), "Yg=="));
    tt_pass_free(pass);
}

/* Plaintext that an observer decrypted is wiped when its scratch arena is reset. */
static void decrypted_secret_is_wiped(void **state)
{
    struct world *world = *state;
    create_secret(world, "opened", "");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    const struct tt_object_ref ref = secret("opened");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    struct tt_change_cache reading = {.arena = world->scratch, .seal = world->seal};
    struct tt_observer observer = {.change_cache = &reading};
    assert_true(tt_observe_contains(&observer, view.item, "Yg=="));
    size_t used = tt_arena_used(world->scratch);
    tt_arena_reset(world->scratch);
    const char *left = tt_arena_alloc(world->scratch, used);
    assert_non_null(left);
    assert_int_equal(tt_str_find_str(tt_str(left, used), TT_STR("Yg==")), -1);
    tt_pass_free(pass);
}

static bool has_metadata(struct world *world, const struct tt_item *item, const char *name)
{
    struct tt_change_cache reading = {.arena = world->scratch, .seal = world->seal};
    struct tt_observer observer = {.change_cache = &reading};
    const struct tt_str names[] = {TT_STR("nothing"), tt_str_c(name)};
    unsigned found = tt_observe_metadata(&observer, item, names, 2);
    assert_int_equal(found & 1u, 0);
    return found != 0;
}

/* Only direct members of metadata match, not the same name inside strings or nested objects. */
static void only_direct_metadata_members_match(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "shop",
                 "{\"metadata\":{\"name\":\"decoy\",\"annotations\":{\"finalizers\":\"[]\","
                 "\"a\":\"\\\"finalizers\\\":\\\\\",\"ownerReferences\":\"}]\"},"
                 "\"labels\":{\"is\":\"finalizers\"}},\"data\":{\"finalizers\":\"x\"}}");
    world_create(world, "v1", "ConfigMap", "shop",
                 "{\"metadata\":{\"name\":\"has\",\"annotations\":{\"a\":\"\\\"}\\\\\"},"
                 "\"finalizers\":[\"a.b/c\"]}}");
    struct tt_pass *pass = world_pass(world);
    struct tt_view decoy;
    struct tt_view has;
    const struct tt_object_ref decoy_ref = config_map("decoy");
    const struct tt_object_ref has_ref = config_map("has");
    assert_int_equal(tt_pass_get(pass, &decoy_ref, &decoy, NULL), 0);
    assert_int_equal(tt_pass_get(pass, &has_ref, &has, NULL), 0);
    assert_false(has_metadata(world, NULL, "finalizers"));
    assert_false(has_metadata(world, decoy.item, "finalizers"));
    assert_false(has_metadata(world, decoy.item, "ownerReferences"));
    assert_true(has_metadata(world, decoy.item, "annotations"));
    assert_true(has_metadata(world, has.item, "finalizers"));
    assert_false(has_metadata(world, has.item, "finalizer"));
    tt_pass_free(pass);
}

static struct tt_object_ref event(const char *name)
{
    return world_ref("", "events", "shop", name);
}

/* Creates an Event. `times` holds additional JSON members. */
static void create_event(struct world *world, const char *name, const char *times)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"involvedObject\":{\"namespace\":\"shop\"}%s}",
                   name, times);
    world_create(world, "v1", "Event", "shop", json);
}

static void repeat_event(struct tt_object *object)
{
    /* 22:43:20 is half an hour after the world's start time. */
    assert_true(tt_json_set_str(object->doc, object->root, "lastTimestamp",
                                TT_STR("2023-11-14T22:43:20Z")));
}

static void events_expire_an_hour_after_their_last_timestamp(void **state)
{
    struct world *world = *state;
    create_event(world, "once", "");
    create_event(world, "again", "");
    create_event(world, "future", ",\"lastTimestamp\":\"2033-01-01T00:00:00Z\"");
    world_settle(world);
    world->now_ms += 1800000;
    world_edit(world, event("again"), repeat_event);
    world_settle(world);
    world->now_ms += 1799000;
    world_settle(world);
    assert_true(exists(world, event("once")));
    world->now_ms += 2000;
    world_settle(world);
    assert_false(exists(world, event("once")));
    assert_false(exists(world, event("future"))); /* a future timestamp does not extend the TTL */
    assert_true(exists(world, event("again")));
    world->now_ms += 1800000;
    world_settle(world);
    assert_false(exists(world, event("again")));
}

/* The leader's clock is behind those of the server that wrote the Event and of its reporter. */
static void an_event_from_a_clock_ahead_lives_its_hour(void **state)
{
    struct world *world = *state;
    const uint64_t now_ms = world->now_ms;
    world->now_ms = now_ms + 60000;
    create_event(world, "ahead", ",\"lastTimestamp\":\"2023-11-14T22:15:20Z\"");
    world->now_ms = now_ms;
    world_settle(world);
    assert_true(exists(world, event("ahead")));
    world->now_ms = now_ms + 3600000; /* its timestamps are now in the past */
    world_settle(world);
    assert_true(exists(world, event("ahead")));
    world->now_ms = now_ms + 120000 + 3601000;
    world_settle(world);
    assert_false(exists(world, event("ahead")));
}

/* ---- default objects of every namespace ---- */

struct account_fixture {
    struct world *world;
    struct tt_cell *ca;
};

static void set_ca(struct account_fixture *account_fixture, const char *text)
{
    TT_AUTO_FREE struct tt_ca_bundle *now = TT_NEW(struct tt_ca_bundle);
    now->size = strlen(text);
    memcpy(now->text, text, now->size);
    tt_cell_write(account_fixture->ca, now);
}

static int account_setup(void **state)
{
    struct account_fixture *account_fixture = TT_NEW(struct account_fixture);
    account_fixture->ca = tt_cell_new(sizeof(struct tt_ca_bundle));
    set_ca(account_fixture, "first");
    account_fixture->world = world_new();
    world_add(account_fixture->world, tt_account_controller_new(account_fixture->ca));
    world_create(account_fixture->world, "v1", "Namespace", "",
                 "{\"metadata\":{\"name\":\"kube-system\"}}");
    world_create(account_fixture->world, "v1", "Namespace", "",
                 "{\"metadata\":{\"name\":\"shop\"}}");
    world_settle(account_fixture->world);
    *state = account_fixture;
    return 0;
}

static int account_teardown(void **state)
{
    struct account_fixture *account_fixture = *state;
    world_free(account_fixture->world);
    tt_cell_free(account_fixture->ca);
    tt_free(account_fixture);
    return 0;
}

static void assert_ca(struct account_fixture *account_fixture, const char *ns, const char *text)
{
    struct tt_pass *pass = world_pass(account_fixture->world);
    struct tt_view view;
    const struct tt_object_ref ref = world_ref("", "configmaps", ns, "kube-root-ca.crt");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    yyjson_val *data = yyjson_obj_get(view.root, "data");
    assert_int_equal(yyjson_obj_size(data), 1);
    assert_string_equal(yyjson_get_str(yyjson_obj_get(data, "ca.crt")), text);
    tt_pass_free(pass);
}

static void every_namespace_has_an_account_and_the_ca(void **state)
{
    struct account_fixture *account_fixture = *state;
    const struct tt_object_ref account = world_ref("", "serviceaccounts", "shop", "default");
    assert_true(exists(account_fixture->world, account));
    assert_ca(account_fixture, "shop", "first");
    assert_ca(account_fixture, "kube-system", "first");
    world_delete(account_fixture->world, account);
    world_delete(account_fixture->world, world_ref("", "configmaps", "shop", "kube-root-ca.crt"));
    assert_false(exists(account_fixture->world, account));
    world_settle(account_fixture->world);
    assert_true(exists(account_fixture->world, account));
    assert_ca(account_fixture, "shop", "first");
}

static void new_ca_reaches_every_namespace(void **state)
{
    struct account_fixture *account_fixture = *state;
    set_ca(account_fixture, "first and second");
    account_fixture->world->now_ms += 6000; /* polled, because no object has changed */
    world_settle(account_fixture->world);
    assert_ca(account_fixture, "shop", "first and second");
    assert_ca(account_fixture, "kube-system", "first and second");
}

static void terminating_namespace_gets_no_default_objects(void **state)
{
    struct account_fixture *account_fixture = *state;
    world_create(account_fixture->world, "v1", "Namespace", "",
                 "{\"metadata\":{\"name\":\"going\",\"finalizers\":[\"example.com/wait\"]}}");
    world_delete(account_fixture->world, world_ref("", "namespaces", "", "going"));
    world_settle(account_fixture->world);
    assert_false(
        exists(account_fixture->world, world_ref("", "serviceaccounts", "going", "default")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(deleted_namespace_is_removed_once_empty, setup, teardown),
        cmocka_unit_test_setup_teardown(a_finalizer_inside_holds_the_namespace, setup, teardown),
        cmocka_unit_test_setup_teardown(terraform_state_in_use_blocks_namespace_deletion, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(dependents_are_deleted_after_their_owner, setup, teardown),
        cmocka_unit_test_setup_teardown(an_owner_with_another_uid_is_no_owner, setup, teardown),
        cmocka_unit_test_setup_teardown(effects_of_a_deleted_object_are_collected, setup, teardown),
        cmocka_unit_test_setup_teardown(foreground_deletion_waits_for_the_dependents, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(orphaned_dependents_are_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(dependent_of_an_unresolvable_owner_is_kept, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(foreground_deletion_keeps_shared_dependents, setup,
                                        teardown),
        cmocka_unit_test(untracked_dependents_are_orphaned_too),
        cmocka_unit_test(untracked_dependents_are_collected),
        cmocka_unit_test_setup_teardown(secrets_are_deleted_after_their_owner, setup_encrypted,
                                        teardown),
        cmocka_unit_test_setup_teardown(secret_can_be_an_owner, setup_encrypted, teardown),
        cmocka_unit_test_setup_teardown(a_secrets_finalizer_holds_its_namespace, setup_encrypted,
                                        teardown),
        cmocka_unit_test_setup_teardown(decrypted_secret_is_wiped, setup_encrypted, teardown),
        cmocka_unit_test_setup_teardown(only_direct_metadata_members_match, setup_encrypted,
                                        teardown),
        cmocka_unit_test_setup_teardown(events_expire_an_hour_after_their_last_timestamp, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(an_event_from_a_clock_ahead_lives_its_hour, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(every_namespace_has_an_account_and_the_ca, account_setup,
                                        account_teardown),
        cmocka_unit_test_setup_teardown(new_ca_reaches_every_namespace, account_setup,
                                        account_teardown),
        cmocka_unit_test_setup_teardown(terminating_namespace_gets_no_default_objects,
                                        account_setup, account_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

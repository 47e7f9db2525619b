/* Tests the order in which a Stack creates, waits for and deletes its resources. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

static void dependencies_are_created_first_and_awaited(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", SPEC(LAST "," WEB "," CONFIG));
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Progressing last:Waiting");
    assert_string_equal(text_at(world, web_ref(), "metadata.annotations.size"), "1");
    assert_false(exists(world, map_ref("last")));
    world_edit(world, web_ref(), set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    assert_string_equal(text_at(world, map_ref("last"), "data.replicas"), "1");
    assert_string_equal(text_at(world, stack_ref(), "status.progress"), "3/3");
}

#define CHAIN(first)                                                                               \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" LINK(                            \
        "c", "${b.data.text}!") "," LINK("b", "${a.data.text}!") "," LINK("a", first) "]}}"

/* Plain data objects are ready as soon as they are written, so one pass handles the whole chain. */
static void data_chain_is_applied_in_one_pass(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", CHAIN("1"));
    world_settle(world);
    assert_string_equal(steps(world), "a:Ready b:Ready c:Ready");
    assert_string_equal(text_at(world, map_ref("c"), "data.text"), "1!!");
    /* The writes are: a, its row, b, its row, c. */
    assert_int_equal(revision_of(world, map_ref("a")) + 4, revision_of(world, map_ref("c")));
    update_spec(world, CHAIN("2"));
    assert_string_equal(text_at(world, map_ref("c"), "data.text"), "2!!");
    assert_int_equal(revision_of(world, map_ref("a")) + 4, revision_of(world, map_ref("c")));
    world_delete(world, stack_ref());
    world_settle(world);
    assert_false(exists(world, map_ref("a")));
    assert_false(exists(world, stack_ref()));
}

static void deletion_runs_in_reverse_order(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_delete(world, stack_ref());
    world_settle(world);
    assert_string_equal(steps(world), "config:Deleting web:Deleting");
    assert_false(exists(world, map_ref("last")));
    assert_string_equal(text_at(world, map_ref("config"), "metadata.deletionTimestamp"), "");
    finish_deletion(world, web_ref());
    assert_false(exists(world, map_ref("config")));
    assert_false(exists(world, stack_ref()));
}

static void existing_object_is_adopted_only_on_request(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"config\"},\"data\":{\"size\":\"9\",\"more\":\"x\"}}");
    world_create(world, STACK, "Stack", "default", SPEC(WEB "," CONFIG));
    world_settle(world);
    assert_string_equal(steps(world), "config:Failed web:Waiting");
    assert_string_equal(text_at(world, map_ref("config"), "data.size"), "9");
    update_spec(world,
                SPEC(WEB ",{\"adopt\":true,\"name\":\"config\",\"object\":{\"apiVersion\":\"v1\","
                         "\"kind\":\"ConfigMap\",\"data\":{\"size\":\"1\"}}}"));
    assert_string_equal(steps(world), "config:Ready web:Progressing");
    assert_string_equal(text_at(world, map_ref("config"), "data.size"), "1");
    assert_string_equal(text_at(world, map_ref("config"), "data.more"), "x");
}

static void stack_cannot_manage_itself(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":["
                 "{\"name\":\"shop\",\"adopt\":true,\"object\":{\"apiVersion\":\"" STACK "\","
                 "\"kind\":\"Stack\",\"spec\":{\"resources\":[" CONFIG "]}}}]}}");
    world_settle(world);
    assert_string_equal(steps(world), "shop:Failed");
    world_delete(world, stack_ref());
    world_settle(world);
    assert_false(exists(world, stack_ref()));
}

static void change_size(struct tt_object *config)
{
    assert_true(tt_json_set_str(config->doc, config->root, "data.size", TT_STR("7")));
}

static void drift_is_repaired(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, map_ref("config"), change_size);
    world_settle(world);
    assert_string_equal(text_at(world, map_ref("config"), "data.size"), "1");
    assert_true(world_has_event(world, "Normal Repaired config"));
}

#define SERVICE(name)                                                                              \
    "{\"name\":\"" name "\",\"object\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\","       \
    "\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{"          \
    "\"labels\":{"                                                                                 \
    "\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}}"

static void change_image(struct tt_object *service)
{
    yyjson_mut_val *container =
        yyjson_mut_arr_get_first(tt_json_mut_get(service->root, "spec.template.spec.containers"));
    assert_true(tt_json_set_str(service->doc, container, "image", TT_STR("other")));
}

static void drift_limit_bounds_concurrent_repairs(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref one = world_ref("apps", "deployments", "default", "one");
    const struct tt_object_ref two = world_ref("apps", "deployments", "default", "two");
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"driftLimit\":1,\"resources\":[" SERVICE(
            "one") "," SERVICE("two") "]}}");
    world_settle(world);
    world_edit(world, one, set_ready);
    world_edit(world, two, set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "one:Ready two:Ready");
    world_edit(world, two, change_image);
    world_edit(world, one, change_image);
    world_settle(world);
    assert_string_equal(steps(world), "one:Progressing two:Waiting");
    world_edit(world, one, set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "one:Ready two:Progressing");
    world_edit(world, two, set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "one:Ready two:Ready");
}

/* The next change of the spec recreates missing objects. */
static void drift_policy_applies_to_deleted_objects(void **state)
{
    static const char *const policies[] = {"Report", "Ignore"};
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[]}}");
    for (size_t i = 0; i < 2; i++) {
        char spec[1024];
        (void)snprintf(spec, sizeof spec,
                       "{\"spec\":{\"driftPolicy\":\"%s\",\"resources\":[" LINK("a", "1") "," LINK(
                           "b", "1") "]}}",
                       policies[i]);
        update_spec(world, spec);
        assert_string_equal(steps(world), "a:Ready b:Ready");
        world_delete(world, map_ref("a"));
        world_settle(world);
        assert_string_equal(steps(world), "a:Drifted b:Ready");
        assert_false(exists(world, map_ref("a")));
    }
}

static void drift_limit_bounds_concurrent_recreations(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref one = world_ref("apps", "deployments", "default", "one");
    const struct tt_object_ref two = world_ref("apps", "deployments", "default", "two");
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"driftLimit\":1,\"resources\":[" SERVICE(
            "one") "," SERVICE("two") "]}}");
    world_settle(world);
    world_edit(world, one, set_ready);
    world_edit(world, two, set_ready);
    world_settle(world);
    world_delete(world, one);
    world_delete(world, two);
    world_settle(world);
    assert_string_equal(steps(world), "one:Progressing two:Waiting");
    world_edit(world, one, set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "one:Ready two:Progressing");
}

static void drift_is_left_alone_when_it_is_to_be_ignored(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"driftPolicy\":\"Ignore\","
                 "\"resources\":[" CONFIG "]}}");
    world_settle(world);
    world_edit(world, map_ref("config"), change_size);
    world_settle(world);
    assert_string_equal(text_at(world, map_ref("config"), "data.size"), "7");
    assert_string_equal(steps(world), "config:Ready");
}

static void suspended_stack_changes_nothing(void **state)
{
    struct world *world = *state;
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"suspend\":true,\"resources\":[" CONFIG
        "]}}");
    world_settle(world);
    assert_false(exists(world, map_ref("config")));
    update_spec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_true(exists(world, map_ref("config")));
    update_spec(world, "{\"spec\":{\"suspend\":true,\"resources\":[]}}");
    assert_true(exists(world, map_ref("config")));
    world_delete(world, stack_ref());
    world_settle(world);
    assert_false(exists(world, map_ref("config")));
}

static void a_stack_that_retains_leaves_its_objects(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"deletionPolicy\":\"Retain\","
                 "\"resources\":[" CONFIG "]}}");
    world_settle(world);
    world_delete(world, stack_ref());
    world_settle(world);
    assert_false(exists(world, stack_ref()));
    assert_string_equal(text_at(world, map_ref("config"), "data.size"), "1");
    assert_string_equal(text_at(world, map_ref("config"), "metadata.deletionTimestamp"), "");
}

static void removed_resource_follows_its_deletion_policy(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update_spec(world, SPEC(LAST_WITH(",\"deletionPolicy\":\"Retain\"") "," WEB "," CONFIG));
    update_spec(world, SPEC(WEB "," CONFIG));
    assert_true(exists(world, map_ref("last")));
    assert_string_equal(steps(world), "config:Ready web:Ready");
    update_spec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_string_equal(steps(world), "config:Ready web:Deleting");
    finish_deletion(world, web_ref());
    assert_string_equal(steps(world), "config:Ready");
}

#define FLOW "workflow.tutti.dev"
#define VERSION                                                                                    \
    "{\"name\":\"version\",\"object\":{\"apiVersion\":\"" FLOW "/v1\",\"kind\":"                   \
    "\"StateMachineVersion\",\"metadata\":{\"name\":\"m.1\"},\"spec\":{\"stateMachine\":\"m\"}}}"

static void version_is_kept_while_an_alias_needs_it(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref version = world_ref(FLOW, "statemachineversions", "default", "m.1");
    world_create(
        world, FLOW "/v1", "StateMachine", "default",
        "{\"metadata\":{\"name\":\"m\"},\"spec\":{\"definition\":\"{\\\"StartAt\\\":\\\"A\\\","
        "\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":\\\"Fail\\\"}}}\"}}");
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" VERSION "]}}");
    world_settle(world);
    assert_string_equal(steps(world), "version:Ready");
    world_create(world, FLOW "/v1", "StateMachineAlias", "default",
                 "{\"metadata\":{\"name\":\"m.a\"},\"spec\":{\"stateMachine\":\"m\",\"routes\":[{"
                 "\"version\":1,\"weight\":100}]}}");
    update_spec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_string_equal(steps(world), "config:Ready version:Deleting");
    assert_string_equal(text_at(world, version, "metadata.deletionTimestamp"), "");
    world_delete(world, world_ref(FLOW, "statemachinealiases", "default", "m.a"));
    world->now_ms += 3000;
    world_settle(world);
    assert_false(exists(world, version) &&
                 text_at(world, version, "metadata.deletionTimestamp")[0] == '\0');
}

/* The Retain policy takes effect even though the accompanying change fails. */
static void retain_applies_although_the_change_failed(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update_spec(world,
                SPEC(WEB_WITH(",\"protect\":true,\"deletionPolicy\":\"Retain\"", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Failed");
    update_spec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_string_equal(steps(world), "config:Ready");
    assert_string_equal(text_at(world, web_ref(), "metadata.deletionTimestamp"), "");
}

static void immutable_change_replaces_unless_protected(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update_spec(world, SPEC(WEB_WITH(",\"protect\":true", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Failed");
    update_spec(world, SPEC(WEB_WITH("", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Progressing");
    assert_string_equal(text_at(world, web_ref(), "spec.selector.matchLabels.a"), "c");
}

#define NEXT_WEB(label) WEB_WITH(",\"replacementPolicy\":\"CreateFirst\"", label)

static void replacement_is_ready_before_the_old_is_deleted(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref second = world_ref("apps", "deployments", "default", "web-2");
    bring_up(world);
    update_spec(world, SPEC(LAST "," NEXT_WEB("c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Progressing last:Waiting");
    assert_string_equal(text_at(world, web_ref(), "metadata.deletionTimestamp"), "");
    assert_string_equal(text_at(world, second, "spec.selector.matchLabels.a"), "c");
    world_edit(world, second, set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready "
                                      "web@deployments.apps.default.web:Deleting");
    finish_deletion(world, web_ref());
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    update_spec(world, SPEC(LAST "," NEXT_WEB("d") "," CONFIG));
    assert_true(exists(world, world_ref("apps", "deployments", "default", "web-3")));
    assert_true(exists(world, second));
}

/* Without the policy the object would return to its original name, which would require replacing
 * it. */
static void protected_replacement_is_kept_without_create_first(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref second = world_ref("apps", "deployments", "default", "web-2");
    bring_up(world);
    update_spec(world, SPEC(NEXT_WEB("c") "," CONFIG));
    world_edit(world, second, set_ready);
    world_settle(world);
    finish_deletion(world, web_ref());
    update_spec(world, SPEC(WEB_WITH(",\"protect\":true", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Ready");
    assert_true(exists(world, second));
    assert_false(exists(world, web_ref()));
}

/* The object that was to be replaced still exists and is unmodified. */
static void failed_replacement_keeps_the_old_object(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref second = world_ref("apps", "deployments", "default", "web-2");
    world_create(world, STACK, "Stack", "default", SPEC_THAT("Rollback", NEXT_WEB("b") "," CONFIG));
    world_settle(world);
    world_edit(world, web_ref(), set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready");
    uint64_t revision = revision_of(world, web_ref());
    update_spec(world, SPEC_THAT("Rollback", NEXT_WEB("c") "," CONFIG));
    assert_true(exists(world, second));
    world->now_ms += 700000; /* the progress deadline expires */
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready "
                                      "web@deployments.apps.default.web-2:Deleting");
    finish_deletion(world, second);
    assert_string_equal(steps(world), "config:Ready web:Ready");
    assert_int_equal(revision_of(world, web_ref()), revision);
}

static void fail_job(struct tt_object *job)
{
    const struct tt_condition failed = {"Failed", "True", "BackoffLimitExceeded", TT_STR("no")};
    assert_true(tt_object_set_condition(job, &failed, 1, false));
}

/* The progress deadline does not apply to a Job, because a migration may take arbitrarily long. */
static void a_job_is_waited_for_until_it_ends(void **state)
{
#define JOB                                                                                        \
    "{\"name\":\"migrate\",\"object\":{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"spec\":{"    \
    "\"template\":{\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\","         \
    "\"image\":\"i\"}]}}}}}"
    struct world *world = *state;
    bring_up(world);
    update_spec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG "," JOB));
    world->now_ms += 700000;
    world_settle(world);
    assert_true(strstr(steps(world), "migrate:Progressing") != NULL);
    world_edit(world, world_ref("batch", "jobs", "default", "migrate"), fail_job);
    world_settle(world);
    assert_true(
        world_has_event(world, "Warning RollingBack generation 2 failed, rolling back to 1"));
#undef JOB
}

/* An explicit name "map-2" must not be mistaken for a generated replacement name of "map". */
static void renamed_object_is_a_different_object(void **state)
{
#define NAMED(name)                                                                                \
    SPEC(WEB                                                                                       \
         "," CONFIG                                                                                \
         ",{\"name\":\"map\",\"replacementPolicy\":\"CreateFirst\",\"object\":{\"apiVersion\":"    \
         "\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"" name "\"}}}")
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", NAMED("map-2"));
    world_settle(world);
    world_edit(world, web_ref(), set_ready);
    world_settle(world);
    assert_true(exists(world, map_ref("map-2")));
    update_spec(world, NAMED("map"));
    assert_true(exists(world, map_ref("map")));
    assert_false(exists(world, map_ref("map-2")));
#undef NAMED
}

static void unmet_dependency_fails_at_the_deadline(void **state)
{
    static const struct {
        const char *spec, *why;
    } cases[] = {
        {SPEC_THAT("Rollback", WEB "," CONFIG "," LINK("new", "${config.data.never}")),
         "new: still waiting for config.data.never"},
        {SPEC_THAT("Rollback", WEB "," CONFIG ",{\"name\":\"far\",\"object\":{\"apiVersion\":"
                                   "\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"namespace\":"
                                   "\"nowhere\"}}}"),
         "far: still waiting for the namespace nowhere"},
    };
    struct world *world = *state;
    bring_up(world);
    for (size_t i = 0; i < 2; i++) {
        update_spec(world, cases[i].spec);
        assert_true(strstr(steps(world), ":Waiting") != NULL);
        assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
        world->now_ms += 700000;
        world_settle(world);
        assert_string_equal(text_at(world, stack_ref(), "status.failure"), cases[i].why);
        assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    }
}

/* A nested Stack outputs an object where a string is expected, which can only be detected once the
 * output exists. */
static void type_mismatch_blocks_no_other_resource(void **state)
{
#define PRODUCER                                                                                   \
    "{\"name\":\"inner\",\"object\":{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"Stack\","    \
    "\"spec\":{\"parameters\":{\"p\":{\"a\":1}},\"resources\":[],\"outputs\":{\"of\":"             \
    "\"${parameters.p}\"}}}}"
#define MISFIT "at ${inner.status.outputs.of}"
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" PRODUCER
                 "," LINK("bad", MISFIT) "," CONFIG "]}}");
    world_settle(world);
    assert_string_equal(steps(world), "inner:Ready config:Ready bad:Failed");
    assert_true(strstr(not_ready_reason(world), "cannot be used inside a string") != NULL);
    update_spec(world, "{\"spec\":{\"resources\":[" PRODUCER "," CONFIG
                       "],\"outputs\":{\"bad\":\"" MISFIT "\",\"size\":\"${config.data.size}\"}}}");
    assert_string_equal(steps(world), "inner:Ready config:Ready");
    assert_string_equal(text_at(world, stack_ref(), "status.outputs.size"), "1");
    assert_true(strstr(not_ready_reason(world), "spec.outputs.bad: ${inner.status.outputs.of}") !=
                NULL);
#undef MISFIT
#undef PRODUCER
}

/* The parameter and the output are each within the nesting limit, but their combination is not. */
static void output_that_is_too_deep_does_not_block_the_status(void **state)
{
#define TEN_DEEP(value) "[[[[[[[[[[" value "]]]]]]]]]]"
#define DEEP(value)     TEN_DEEP(TEN_DEEP(TEN_DEEP(value)))
#define REFERENCE       "\"${parameters.p}\""
    struct world *world = *state;
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" CONFIG "],"
        "\"parameters\":{\"p\":" DEEP("1") "},\"outputs\":{\"size\":\"${config.data.size}\","
                                           "\"deep\":" DEEP(REFERENCE) ",\"deeper\":" TEN_DEEP(
                                               DEEP(REFERENCE)) "}}}");
    world_settle(world);
    assert_string_equal(text_at(world, stack_ref(), "status.outputs.size"), "1");
    assert_non_null(strstr(not_ready_reason(world), "is nested too deeply"));
#undef REFERENCE
#undef DEEP
#undef TEN_DEEP
}

/* The outputs of the failed spec may refer to resources that only that spec has. */
static void outputs_come_from_the_active_spec(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    update_spec(
        world,
        "{\"spec\":{\"failurePolicy\":\"Rollback\",\"parameters\":{\"p\":\"1\"},"
        "\"resources\":[" WEB "," CONFIG "," LINK("theirs", "1") "," LINK(
            "new",
            "1") "],"
                 "\"outputs\":{\"p\":\"${parameters.p}\",\"new\":\"${new.metadata.name}\"}}}");
    assert_true(
        world_has_event(world, "Warning RollingBack generation 2 failed, rolling back to 1"));
    assert_false(exists(world, map_ref("new")));
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    assert_string_equal(text_at(world, stack_ref(), "status.outputs.p"), "");
    assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "adopt: true") != NULL);
}

/* The failing spec has adopted one object and created another that it protects. */
static void rollback_keeps_adopted_and_protected_objects(void **state)
{
#define PLAIN(name, more)                                                                          \
    ",{\"name\":\"" name "\"" more ",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}"
#define GUARDED                                                                                    \
    PLAIN("db", ",\"adopt\":true")                                                                 \
    PLAIN("key", "") PLAIN("safe", ",\"protect\":true,\"dependsOn\":[\"key\"]")
    struct world *world = *state;
    bring_up(world);
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"db\"}}");
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    update_spec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG GUARDED PLAIN("theirs", "")));
    assert_true(
        world_has_event(world, "Warning RollingBack generation 2 failed, rolling back to 1"));
    assert_true(world_has_event(world, "Normal Released ConfigMap db is retained"));
    assert_true(exists(world, map_ref("db")));
    assert_true(exists(world, map_ref("safe")) && exists(world, map_ref("key")));
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready key:Ready safe:Ready");
    update_spec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG GUARDED));
    assert_string_equal(steps(world),
                        "config:Ready db:Ready key:Ready web:Ready safe:Ready last:Ready");
    update_spec(world, SPEC(LAST "," WEB "," CONFIG)); /* an explicit removal */
    assert_false(exists(world, map_ref("db")));
#undef GUARDED
#undef PLAIN
}

/* The spec is edited twice, with no reconcile in between. */
static void retain_applies_without_an_intervening_reconcile(void **state)
{
    struct world *world = *state;
    bring_up(world);
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    yyjson_mut_val *last = yyjson_mut_arr_get_first(tt_json_mut_get(object.root, "spec.resources"));
    assert_true(tt_json_set_str(object.doc, last, "deletionPolicy", TT_STR("Retain")));
    assert_int_equal(tt_pass_update_admitted(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
    update_spec(world, SPEC(WEB "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Ready");
    assert_true(exists(world, map_ref("last")));
    assert_true(world_has_event(world, "Normal Released ConfigMap last is retained"));
}

static void retain_all(struct tt_object *stack)
{
    yyjson_mut_val *resource;
    size_t i, n;
    yyjson_mut_arr_foreach(tt_json_mut_get(stack->root, "spec.resources"), i, n, resource)
    {
        assert_true(tt_json_set_str(stack->doc, resource, "deletionPolicy", TT_STR("Retain")));
    }
}

/* The name of a Role may contain any character that a path segment can. */
static void retain_applies_to_unusual_names(void **state)
{
#define ROLE(name)                                                                                 \
    "{\"name\":\"" name "\",\"object\":{\"apiVersion\":\"rbac.authorization.k8s.io/v1\","          \
    "\"kind\":\"Role\",\"metadata\":{\"name\":\"" name ", b\"},\"rules\":[]}}"
    struct world *world = *state;
    const char *const group = "rbac.authorization.k8s.io";
    bring_up(world);
    update_spec(world, SPEC(WEB "," CONFIG "," ROLE("x") "," ROLE("y")));
    assert_true(exists(world, world_ref(group, "roles", "default", "x, b")));
    world_edit(world, stack_ref(), retain_all);
    update_spec(world, SPEC(WEB "," CONFIG));
    assert_true(exists(world, world_ref(group, "roles", "default", "x, b")));
    assert_true(exists(world, world_ref(group, "roles", "default", "y, b")));
#undef ROLE
}

static void use_unknown_kind(struct tt_object *stack)
{
    yyjson_mut_val *list = yyjson_mut_arr(stack->doc);
    yyjson_mut_val *resource = yyjson_mut_arr_add_obj(stack->doc, list);
    assert_true(tt_json_set_str(stack->doc, resource, "name", TT_STR("x")) &&
                tt_json_set_str(stack->doc, resource, "object.apiVersion", TT_STR("gone/v1")) &&
                tt_json_set_str(stack->doc, resource, "object.kind", TT_STR("Gone")) &&
                tt_json_set(stack->doc, stack->root, "spec.resources", list));
}

/* A client that rewrites the Stack may drop the annotation that lists the retained objects. */
static void retain_survives_an_unreadable_spec(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, stack_ref(), retain_all);
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_true(tt_json_set(object.doc, object.root, "spec.resources", yyjson_mut_arr(object.doc)));
    assert_true(tt_json_remove_path(object.root, "spec.outputs")); /* they refer to `web` */
    /* Adds the annotation. */
    assert_int_equal(tt_pass_update_admitted(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
    world_edit(world, stack_ref(), use_unknown_kind);
    pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_true(tt_json_remove_path(object.root, "metadata.annotations"));
    assert_true(tt_json_set(object.doc, object.root, "spec.resources", yyjson_mut_arr(object.doc)));
    assert_int_equal(tt_pass_update_admitted(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
    world_settle(world);
    assert_string_equal(steps(world), "");
    assert_true(exists(world, map_ref("last")) && exists(world, map_ref("config")));
}

/* The resource `of` is up to date for now, but will change along with the resource that it
 * references. */
static void new_resource_waits_for_a_pending_change(void **state)
{
#define OF LINK("of", "${web.spec.selector.matchLabels.a}")
    struct world *world = *state;
    bring_up(world);
    update_spec(world, SPEC(WEB "," CONFIG "," OF));
    assert_string_equal(steps(world), "config:Ready web:Ready of:Ready");
    update_spec(world,
                SPEC(WEB_WITH("", "c") "," CONFIG "," OF "," LINK("new", "${of.data.text}")));
    assert_string_equal(steps(world), "config:Ready web:Progressing of:Waiting new:Waiting");
    world_edit(world, web_ref(), set_ready);
    world_settle(world);
    assert_string_equal(text_at(world, map_ref("new"), "data.text"), "c");
#undef OF
}

static void adoption_does_not_replace_an_object(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"old\"},\"immutable\":true,\"data\":{\"text\":\"9\"}}");
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[{\"name\":\"old\","
        "\"adopt\":true,\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"data\":{"
        "\"text\":\"1\"}}}]}}");
    world_settle(world);
    assert_string_equal(steps(world), "old:Failed");
    assert_string_equal(text_at(world, map_ref("old"), "data.text"), "9");
}

static void only_the_newest_revisions_are_kept(void **state)
{
    struct world *world = *state;
    static const char *const names[] = {"shop-2", "shop-3", "shop-7"};
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[]}}");
    world_settle(world);
    for (int i = 2; i <= 7; i++) {
        char spec[256];
        (void)snprintf(spec, sizeof spec, "{\"spec\":{\"parameters\":{\"n\":%d},\"resources\":[]}}",
                       i);
        update_spec(world, spec);
    }
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(
            exists(world, world_ref("infra.tutti.dev", "stackrevisions", "default", names[i])),
            i > 0);
    }
}

#define MACHINE(state)                                                                             \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"failurePolicy\":\"Rollback\",\"resources\":"    \
    "[" CONFIG ",{\"name\":\"m\",\"object\":{\"apiVersion\":\"workflow.tutti.dev/v1\",\"kind\":"   \
    "\"StateMachine\",\"spec\":{\"definition\":\"{\\\"StartAt\\\":\\\"s\\\",\\\"States\\\":{"      \
    "\\\"s\\\":{" state "}}}\"}}}]}}"
#define QUIET MACHINE("\\\"Type\\\":\\\"Succeed\\\"")
#define GREEDY                                                                                     \
    MACHINE("\\\"Type\\\":\\\"Task\\\",\\\"End\\\":true,\\\"Resource\\\":\\\"object:apply\\\","    \
            "\\\"Parameters\\\":{\\\"apiVersion\\\":\\\"v1\\\",\\\"kind\\\":\\\"ConfigMap\\\"}")

/* A state machine that creates objects requires a writer with that permission. A Stack lacks it,
 * even when it updates a previously harmless state machine. The rollback follows after a delay,
 * because a rejection by a quota may be temporary. */
static void admission_also_rejects_updates_by_a_stack(void **state)
{
    struct world *world = *state;
    struct tt_object_ref machine = world_ref("workflow.tutti.dev", "statemachines", "default", "m");
    world_create(world, STACK, "Stack", "default", QUIET);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready m:Ready");
    update_spec(world, GREEDY);
    assert_string_equal(steps(world), "config:Ready m:Failed");
    assert_null(strstr(text_at(world, machine, "spec.definition"), "object:apply"));
    assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
    world->now_ms += 31000;
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready m:Ready");
    assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "permissions") != NULL);
}

/* A resource keeps its name but now denotes another object. The old object is deleted last. */
static void superseded_object_is_deleted_once_all_is_ready(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update_spec(world, SPEC(WEB "," CONFIG
                                ",{\"name\":\"last\",\"object\":{\"apiVersion\":\"v1\",\"kind\":"
                                "\"ConfigMap\",\"metadata\":{\"name\":\"newer\"}}}"));
    assert_true(exists(world, map_ref("newer")));
    assert_false(exists(world, map_ref("last")));
    assert_string_equal(steps(world), "config:Ready last:Ready web:Ready");
}

#define LAST_AS(version, kind)                                                                     \
    "{\"name\":\"last\",\"object\":{\"apiVersion\":\"" version "\",\"kind\":\"" kind "\"}}"

/* While one old object awaits deletion, a second one with the same name may join it. */
static void two_old_objects_of_one_name_are_both_deleted(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 SPEC(WEB "," CONFIG "," LAST_AS("v1", "ConfigMap")));
    world_settle(world);
    update_spec(world, SPEC(WEB "," CONFIG "," LAST_AS("v1", "ServiceAccount")));
    update_spec(world, SPEC(WEB "," CONFIG "," LAST_AS("v1", "LimitRange")));
    assert_true(exists(world, map_ref("last")));
    world_edit(world, web_ref(), set_ready);
    world_settle(world);
    assert_false(exists(world, world_ref("", "serviceaccounts", "default", "last")));
    assert_false(exists(world, map_ref("last")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(dependencies_are_created_first_and_awaited, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(data_chain_is_applied_in_one_pass, setup, teardown),
        cmocka_unit_test_setup_teardown(deletion_runs_in_reverse_order, setup, teardown),
        cmocka_unit_test_setup_teardown(existing_object_is_adopted_only_on_request, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(drift_is_repaired, setup, teardown),
        cmocka_unit_test_setup_teardown(drift_limit_bounds_concurrent_repairs, setup, teardown),
        cmocka_unit_test_setup_teardown(drift_policy_applies_to_deleted_objects, setup, teardown),
        cmocka_unit_test_setup_teardown(drift_limit_bounds_concurrent_recreations, setup, teardown),
        cmocka_unit_test_setup_teardown(drift_is_left_alone_when_it_is_to_be_ignored, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(suspended_stack_changes_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stack_that_retains_leaves_its_objects, setup, teardown),
        cmocka_unit_test_setup_teardown(removed_resource_follows_its_deletion_policy, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(version_is_kept_while_an_alias_needs_it, setup, teardown),
        cmocka_unit_test_setup_teardown(immutable_change_replaces_unless_protected, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(replacement_is_ready_before_the_old_is_deleted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(protected_replacement_is_kept_without_create_first, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_job_is_waited_for_until_it_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(failed_replacement_keeps_the_old_object, setup, teardown),
        cmocka_unit_test_setup_teardown(unmet_dependency_fails_at_the_deadline, setup, teardown),
        cmocka_unit_test_setup_teardown(type_mismatch_blocks_no_other_resource, setup, teardown),
        cmocka_unit_test_setup_teardown(output_that_is_too_deep_does_not_block_the_status, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(outputs_come_from_the_active_spec, setup, teardown),
        cmocka_unit_test_setup_teardown(rollback_keeps_adopted_and_protected_objects, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(renamed_object_is_a_different_object, setup, teardown),
        cmocka_unit_test_setup_teardown(admission_also_rejects_updates_by_a_stack, setup, teardown),
        cmocka_unit_test_setup_teardown(retain_applies_although_the_change_failed, setup, teardown),
        cmocka_unit_test_setup_teardown(retain_applies_without_an_intervening_reconcile, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(retain_applies_to_unusual_names, setup, teardown),
        cmocka_unit_test_setup_teardown(retain_survives_an_unreadable_spec, setup, teardown),
        cmocka_unit_test_setup_teardown(adoption_does_not_replace_an_object, setup, teardown),
        cmocka_unit_test_setup_teardown(new_resource_waits_for_a_pending_change, setup, teardown),
        cmocka_unit_test_setup_teardown(stack_cannot_manage_itself, setup, teardown),
        cmocka_unit_test_setup_teardown(only_the_newest_revisions_are_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(superseded_object_is_deleted_once_all_is_ready, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(two_old_objects_of_one_name_are_both_deleted, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Stacks in worlds of their own: what is made when, what waits for what, and what goes last. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

static void what_is_needed_comes_first_and_must_be_ready(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", SPEC(LAST "," WEB "," CONFIG));
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Progressing last:Waiting");
    assert_string_equal(text_at(world, web_ref(), "metadata.annotations.size"), "1");
    assert_false(exists(world, map_ref("last")));
    world_edit(world, web_ref(), make_ready);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    assert_string_equal(text_at(world, map_ref("last"), "data.replicas"), "1");
    assert_string_equal(text_at(world, stack_ref(), "status.progress"), "3/3");
}

#define CHAIN(first)                                                                               \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" LINK(                            \
        "c", "${b.data.text}!") "," LINK("b", "${a.data.text}!") "," LINK("a", first) "]}}"

/* Data that nobody else works on is ready when it is written: one plan for all of it. */
static void a_chain_of_data_comes_and_changes_and_goes_at_once(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", CHAIN("1"));
    world_settle(world);
    assert_string_equal(steps(world), "a:Ready b:Ready c:Ready");
    assert_string_equal(text_at(world, map_ref("c"), "data.text"), "1!!");
    /* a, its row, b, its row, c */
    assert_int_equal(revision_of(world, map_ref("a")) + 4, revision_of(world, map_ref("c")));
    respec(world, CHAIN("2"));
    assert_string_equal(text_at(world, map_ref("c"), "data.text"), "2!!");
    assert_int_equal(revision_of(world, map_ref("a")) + 2, revision_of(world, map_ref("c")));
    world_delete(world, stack_ref());
    world_settle(world);
    assert_false(exists(world, map_ref("a")));
    assert_false(exists(world, stack_ref()));
}

static void it_goes_in_reverse(void **state)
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

static void an_object_of_others_is_taken_over_only_when_that_is_asked_for(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"config\"},\"data\":{\"size\":\"9\",\"more\":\"x\"}}");
    world_create(world, STACK, "Stack", "default", SPEC(WEB "," CONFIG));
    world_settle(world);
    assert_string_equal(steps(world), "config:Failed web:Waiting");
    assert_string_equal(text_at(world, map_ref("config"), "data.size"), "9");
    respec(world, SPEC(WEB ",{\"adopt\":true,\"name\":\"config\",\"object\":{\"apiVersion\":\"v1\","
                           "\"kind\":\"ConfigMap\",\"data\":{\"size\":\"1\"}}}"));
    assert_string_equal(steps(world), "config:Ready web:Progressing");
    assert_string_equal(text_at(world, map_ref("config"), "data.size"), "1");
    assert_string_equal(text_at(world, map_ref("config"), "data.more"), "x");
}

static void change_size(struct tt_object *config)
{
    assert_true(tt_json_set_str(config->doc, config->root, "data.size", TT_STR("7")));
}

static void what_somebody_changed_is_put_back(void **state)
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

static void only_so_much_is_put_back_at_once(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref one = world_ref("apps", "deployments", "default", "one");
    const struct tt_object_ref two = world_ref("apps", "deployments", "default", "two");
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"driftLimit\":1,\"resources\":[" SERVICE(
            "one") "," SERVICE("two") "]}}");
    world_settle(world);
    world_edit(world, one, make_ready);
    world_edit(world, two, make_ready);
    world_settle(world);
    assert_string_equal(steps(world), "one:Ready two:Ready");
    world_edit(world, two, change_image);
    world_edit(world, one, change_image);
    world_settle(world);
    assert_string_equal(steps(world), "one:Progressing two:Waiting");
    world_edit(world, one, make_ready);
    world_settle(world);
    assert_string_equal(steps(world), "one:Ready two:Progressing");
    world_edit(world, two, make_ready);
    world_settle(world);
    assert_string_equal(steps(world), "one:Ready two:Ready");
}

/* Whatever is missing is made with the next change of the spec. */
static void what_somebody_deleted_stays_gone_by_the_same_policy(void **state)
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
        respec(world, spec);
        assert_string_equal(steps(world), "a:Ready b:Ready");
        world_delete(world, map_ref("a"));
        world_settle(world);
        assert_string_equal(steps(world), "a:Drifted b:Ready");
        assert_false(exists(world, map_ref("a")));
    }
}

static void only_so_much_that_was_deleted_is_made_at_once(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref one = world_ref("apps", "deployments", "default", "one");
    const struct tt_object_ref two = world_ref("apps", "deployments", "default", "two");
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"driftLimit\":1,\"resources\":[" SERVICE(
            "one") "," SERVICE("two") "]}}");
    world_settle(world);
    world_edit(world, one, make_ready);
    world_edit(world, two, make_ready);
    world_settle(world);
    world_delete(world, one);
    world_delete(world, two);
    world_settle(world);
    assert_string_equal(steps(world), "one:Progressing two:Waiting");
    world_edit(world, one, make_ready);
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

static void a_suspended_stack_leaves_all_as_it_is(void **state)
{
    struct world *world = *state;
    world_create(
        world, STACK, "Stack", "default",
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"suspend\":true,\"resources\":[" CONFIG
        "]}}");
    world_settle(world);
    assert_false(exists(world, map_ref("config")));
    respec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_true(exists(world, map_ref("config")));
    respec(world, "{\"spec\":{\"suspend\":true,\"resources\":[]}}");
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

static void what_is_not_listed_any_more_goes_or_stays_as_it_says(void **state)
{
    struct world *world = *state;
    bring_up(world);
    respec(world, SPEC(LAST_WITH(",\"deletionPolicy\":\"Retain\"") "," WEB "," CONFIG));
    respec(world, SPEC(WEB "," CONFIG));
    assert_true(exists(world, map_ref("last")));
    assert_string_equal(steps(world), "config:Ready web:Ready");
    respec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_string_equal(steps(world), "config:Ready web:Deleting");
    finish_deletion(world, web_ref());
    assert_string_equal(steps(world), "config:Ready");
}

#define FLOW "workflow.tutti.dev"
#define VERSION                                                                                    \
    "{\"name\":\"version\",\"object\":{\"apiVersion\":\"" FLOW "/v1\",\"kind\":"                   \
    "\"StateMachineVersion\",\"metadata\":{\"name\":\"m.1\"},\"spec\":{\"stateMachine\":\"m\"}}}"

static void a_version_stays_while_an_alias_needs_it(void **state)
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
    respec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_string_equal(steps(world), "config:Ready version:Deleting");
    assert_string_equal(text_at(world, version, "metadata.deletionTimestamp"), "");
    world_delete(world, world_ref(FLOW, "statemachinealiases", "default", "m.a"));
    world->now_ms += 3000;
    world_settle(world);
    assert_false(exists(world, version) &&
                 text_at(world, version, "metadata.deletionTimestamp")[0] == '\0');
}

/* That it is to stay counts although the change beside it cannot be made. */
static void what_failed_last_stays_as_it_says(void **state)
{
    struct world *world = *state;
    bring_up(world);
    respec(world,
           SPEC(WEB_WITH(",\"protect\":true,\"deletionPolicy\":\"Retain\"", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Failed");
    respec(world, "{\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_string_equal(steps(world), "config:Ready");
    assert_string_equal(text_at(world, web_ref(), "metadata.deletionTimestamp"), "");
}

static void what_cannot_change_is_replaced_unless_it_is_protected(void **state)
{
    struct world *world = *state;
    bring_up(world);
    respec(world, SPEC(WEB_WITH(",\"protect\":true", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Failed");
    respec(world, SPEC(WEB_WITH("", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Replacing");
    finish_deletion(world, web_ref());
    assert_string_equal(text_at(world, web_ref(), "spec.selector.matchLabels.a"), "c");
}

#define NEXT_WEB(label) WEB_WITH(",\"replacementPolicy\":\"CreateFirst\"", label)

static void a_successor_is_ready_before_the_old_object_goes(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref second = world_ref("apps", "deployments", "default", "web-2");
    bring_up(world);
    respec(world, SPEC(LAST "," NEXT_WEB("c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Progressing last:Waiting");
    assert_string_equal(text_at(world, web_ref(), "metadata.deletionTimestamp"), "");
    assert_string_equal(text_at(world, second, "spec.selector.matchLabels.a"), "c");
    world_edit(world, second, make_ready);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready "
                                      "web@deployments.apps.default.web:Deleting");
    finish_deletion(world, web_ref());
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    respec(world, SPEC(LAST "," NEXT_WEB("d") "," CONFIG));
    assert_true(exists(world, world_ref("apps", "deployments", "default", "web-3")));
    assert_true(exists(world, second));
}

/* Without the policy the object would have its first name again, which another would have to be. */
static void a_protected_successor_stays_without_its_policy(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref second = world_ref("apps", "deployments", "default", "web-2");
    bring_up(world);
    respec(world, SPEC(NEXT_WEB("c") "," CONFIG));
    world_edit(world, second, make_ready);
    world_settle(world);
    finish_deletion(world, web_ref());
    respec(world, SPEC(WEB_WITH(",\"protect\":true", "c") "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Ready");
    assert_true(exists(world, second));
    assert_false(exists(world, web_ref()));
}

/* What was to be replaced is still there, and nothing has happened to it. */
static void a_replacement_that_fails_leaves_the_old_object_at_work(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref second = world_ref("apps", "deployments", "default", "web-2");
    world_create(world, STACK, "Stack", "default", SPEC_THAT("Rollback", NEXT_WEB("b") "," CONFIG));
    world_settle(world);
    world_edit(world, web_ref(), make_ready);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready");
    uint64_t revision = revision_of(world, web_ref());
    respec(world, SPEC_THAT("Rollback", NEXT_WEB("c") "," CONFIG));
    assert_true(exists(world, second));
    world->now_ms += 700000; /* it does not become ready in time */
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

/* A migration takes as long as it takes. */
static void a_job_is_waited_for_until_it_ends(void **state)
{
#define JOB                                                                                        \
    "{\"name\":\"migrate\",\"object\":{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"spec\":{"    \
    "\"template\":{\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\","         \
    "\"image\":\"i\"}]}}}}}"
    struct world *world = *state;
    bring_up(world);
    respec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG "," JOB));
    world->now_ms += 700000;
    world_settle(world);
    assert_true(strstr(steps(world), "migrate:Progressing") != NULL);
    world_edit(world, world_ref("batch", "jobs", "default", "migrate"), fail_job);
    world_settle(world);
    assert_true(world_has_event(world, "Warning RollingBack generation 2 has failed, 1 is in force"));
#undef JOB
}

/* "map-2" may be what the stack itself has called it. */
static void what_is_called_another_way_is_another_object(void **state)
{
#define NAMED(name)                                                                                \
    SPEC(WEB                                                                                       \
         "," CONFIG                                                                                \
         ",{\"name\":\"map\",\"replacementPolicy\":\"CreateFirst\",\"object\":{\"apiVersion\":"    \
         "\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"" name "\"}}}")
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default", NAMED("map-2"));
    world_settle(world);
    world_edit(world, web_ref(), make_ready);
    world_settle(world);
    assert_true(exists(world, map_ref("map-2")));
    respec(world, NAMED("map"));
    assert_true(exists(world, map_ref("map")));
    assert_false(exists(world, map_ref("map-2")));
#undef NAMED
}

static void what_waits_for_nothing_that_comes_fails(void **state)
{
    static const struct {
        const char *spec, *why;
    } cases[] = {
        {SPEC_THAT("Rollback", WEB "," CONFIG "," LINK("new", "${config.data.never}")),
         "new: still waits for config.data.never"},
        {SPEC_THAT("Rollback", WEB "," CONFIG ",{\"name\":\"far\",\"object\":{\"apiVersion\":"
                                   "\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"namespace\":"
                                   "\"nowhere\"}}}"),
         "far: still waits for the namespace nowhere"},
    };
    struct world *world = *state;
    bring_up(world);
    for (size_t i = 0; i < 2; i++) {
        respec(world, cases[i].spec);
        assert_true(strstr(steps(world), ":Waiting") != NULL);
        assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
        world->now_ms += 700000;
        world_settle(world);
        assert_string_equal(text_at(world, stack_ref(), "status.failure"), cases[i].why);
        assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    }
}

/* An inner stack gives an object where a text is wanted, which is only seen when it is there. */
static void a_value_that_does_not_fit_holds_up_nothing_else(void **state)
{
#define GIVER                                                                                      \
    "{\"name\":\"inner\",\"object\":{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"Stack\","    \
    "\"spec\":{\"parameters\":{\"p\":{\"a\":1}},\"resources\":[],\"outputs\":{\"of\":"             \
    "\"${parameters.p}\"}}}}"
#define MISFIT "at ${inner.status.outputs.of}"
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" GIVER
                 "," LINK("bad", MISFIT) "," CONFIG "]}}");
    world_settle(world);
    assert_string_equal(steps(world), "inner:Ready config:Ready bad:Failed");
    assert_true(strstr(complaint(world), "stands inside of a text") != NULL);
    respec(world, "{\"spec\":{\"resources\":[" GIVER "," CONFIG "],\"outputs\":{\"bad\":\"" MISFIT
                  "\",\"size\":\"${config.data.size}\"}}}");
    assert_string_equal(steps(world), "inner:Ready config:Ready");
    assert_string_equal(text_at(world, stack_ref(), "status.outputs.size"), "1");
    assert_true(strstr(complaint(world), "spec.outputs.bad: ${inner.status.outputs.of}") != NULL);
#undef MISFIT
#undef GIVER
}

/* They may be about resources that only the spec has which has failed. */
static void outputs_are_those_of_the_spec_in_force(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    respec(world,
           "{\"spec\":{\"failurePolicy\":\"Rollback\",\"parameters\":{\"p\":\"1\"},"
           "\"resources\":[" WEB "," CONFIG "," LINK("theirs", "1") "," LINK(
               "new",
               "1") "],"
                    "\"outputs\":{\"p\":\"${parameters.p}\",\"new\":\"${new.metadata.name}\"}}}");
    assert_true(world_has_event(world, "Warning RollingBack generation 2 has failed, 1 is in force"));
    assert_false(exists(world, map_ref("new")));
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
    assert_string_equal(text_at(world, stack_ref(), "status.outputs.p"), "");
    assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "adopt: true") != NULL);
}

/* The spec that fails has taken over one object, and made another that it protects. */
static void a_way_back_deletes_nothing_that_was_there_or_is_protected(void **state)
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
    respec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG GUARDED PLAIN("theirs", "")));
    assert_true(world_has_event(world, "Warning RollingBack generation 2 has failed, 1 is in force"));
    assert_true(world_has_event(world, "Normal Released ConfigMap db stays"));
    assert_true(exists(world, map_ref("db")));
    assert_true(exists(world, map_ref("safe")) && exists(world, map_ref("key")));
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready key:Ready safe:Ready");
    respec(world, SPEC_THAT("Rollback", LAST "," WEB "," CONFIG GUARDED));
    assert_string_equal(steps(world),
                        "config:Ready db:Ready key:Ready web:Ready safe:Ready last:Ready");
    respec(world, SPEC(LAST "," WEB "," CONFIG)); /* that is asked for */
    assert_false(exists(world, map_ref("db")));
#undef GUARDED
#undef PLAIN
}

/* Two edits, and no leader between them. */
static void what_was_to_stay_stays_though_no_controller_saw_that(void **state)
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
    respec(world, SPEC(WEB "," CONFIG));
    assert_string_equal(steps(world), "config:Ready web:Ready");
    assert_true(exists(world, map_ref("last")));
    assert_true(world_has_event(world, "Normal Released ConfigMap last stays"));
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

/* Names of roles may hold whatever a path can. */
static void what_was_to_stay_stays_whatever_it_is_called(void **state)
{
#define ROLE(name)                                                                                 \
    "{\"name\":\"" name "\",\"object\":{\"apiVersion\":\"rbac.authorization.k8s.io/v1\","          \
    "\"kind\":\"Role\",\"metadata\":{\"name\":\"" name ", b\"},\"rules\":[]}}"
    struct world *world = *state;
    const char *const group = "rbac.authorization.k8s.io";
    bring_up(world);
    respec(world, SPEC(WEB "," CONFIG "," ROLE("x") "," ROLE("y")));
    assert_true(exists(world, world_ref(group, "roles", "default", "x, b")));
    world_edit(world, stack_ref(), retain_all);
    respec(world, SPEC(WEB "," CONFIG));
    assert_true(exists(world, world_ref(group, "roles", "default", "x, b")));
    assert_true(exists(world, world_ref(group, "roles", "default", "y, b")));
#undef ROLE
}

static void lose_a_kind(struct tt_object *stack)
{
    yyjson_mut_val *list = yyjson_mut_arr(stack->doc);
    yyjson_mut_val *resource = yyjson_mut_arr_add_obj(stack->doc, list);
    assert_true(tt_json_set_str(stack->doc, resource, "name", TT_STR("x")) &&
                tt_json_set_str(stack->doc, resource, "object.apiVersion", TT_STR("gone/v1")) &&
                tt_json_set_str(stack->doc, resource, "object.kind", TT_STR("Gone")) &&
                tt_json_set(stack->doc, stack->root, "spec.resources", list));
}

/* Whoever writes it anew need not know of the note that the stack has. */
static void what_was_to_stay_stays_though_the_spec_was_unreadable_since(void **state)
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
    assert_true(tt_json_remove_path(object.root, "spec.outputs"));   /* they are about `web` */
    assert_int_equal(tt_pass_update_admitted(pass, &view, &object, NULL), 0); /* makes the note */
    world_commit(world, pass);
    world_edit(world, stack_ref(), lose_a_kind);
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

/* What `of` says is as wanted for now, and about to change with what it is read from. */
static void nothing_new_goes_on_from_what_is_about_to_change(void **state)
{
#define OF LINK("of", "${web.spec.selector.matchLabels.a}")
    struct world *world = *state;
    bring_up(world);
    respec(world, SPEC(WEB "," CONFIG "," OF));
    assert_string_equal(steps(world), "config:Ready web:Ready of:Ready");
    respec(world, SPEC(WEB_WITH("", "c") "," CONFIG "," OF "," LINK("new", "${of.data.text}")));
    assert_string_equal(steps(world), "config:Ready web:Replacing of:Waiting new:Waiting");
    finish_deletion(world, web_ref());
    world_edit(world, web_ref(), make_ready);
    world_settle(world);
    assert_string_equal(text_at(world, map_ref("new"), "data.text"), "c");
#undef OF
}

static void what_is_taken_over_is_not_replaced(void **state)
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
        respec(world, spec);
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

/* A state machine that makes objects needs a writer who may: a stack is none, also when it changes
 * one that was harmless. The last good spec comes back, but not at once: a quota may need a moment.
 */
static void what_admission_refuses_is_refused_to_changes_as_well(void **state)
{
    struct world *world = *state;
    struct tt_object_ref machine = world_ref("workflow.tutti.dev", "statemachines", "default", "m");
    world_create(world, STACK, "Stack", "default", QUIET);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready m:Ready");
    respec(world, GREEDY);
    assert_string_equal(steps(world), "config:Ready m:Failed");
    assert_null(strstr(text_at(world, machine, "spec.definition"), "object:apply"));
    assert_string_equal(text_at(world, stack_ref(), "status.failure"), "");
    world->now_ms += 31000;
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready m:Ready");
    assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "rights") != NULL);
}

/* Under the same name within the stack it is another object: the old one goes last. */
static void a_resource_that_is_another_object_leaves_the_old_one_until_all_is_ready(void **state)
{
    struct world *world = *state;
    bring_up(world);
    respec(world,
           SPEC(WEB "," CONFIG ",{\"name\":\"last\",\"object\":{\"apiVersion\":\"v1\",\"kind\":"
                    "\"ConfigMap\",\"metadata\":{\"name\":\"newer\"}}}"));
    assert_true(exists(world, map_ref("newer")));
    assert_false(exists(world, map_ref("last")));
    assert_string_equal(steps(world), "config:Ready last:Ready web:Ready");
}

#define LAST_AS(version, kind)                                                                     \
    "{\"name\":\"last\",\"object\":{\"apiVersion\":\"" version "\",\"kind\":\"" kind "\"}}"

/* While one of them waits to be taken down, another of its name may come to wait as well. */
static void two_old_objects_of_one_name_both_go(void **state)
{
    struct world *world = *state;
    world_create(world, STACK, "Stack", "default",
                 SPEC(WEB "," CONFIG "," LAST_AS("v1", "ConfigMap")));
    world_settle(world);
    respec(world, SPEC(WEB "," CONFIG "," LAST_AS("v1", "ServiceAccount")));
    respec(world, SPEC(WEB "," CONFIG "," LAST_AS("v1", "LimitRange")));
    assert_true(exists(world, map_ref("last")));
    world_edit(world, web_ref(), make_ready);
    world_settle(world);
    assert_false(exists(world, world_ref("", "serviceaccounts", "default", "last")));
    assert_false(exists(world, map_ref("last")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_is_needed_comes_first_and_must_be_ready, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_chain_of_data_comes_and_changes_and_goes_at_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(it_goes_in_reverse, setup, teardown),
        cmocka_unit_test_setup_teardown(
            an_object_of_others_is_taken_over_only_when_that_is_asked_for, setup, teardown),
        cmocka_unit_test_setup_teardown(what_somebody_changed_is_put_back, setup, teardown),
        cmocka_unit_test_setup_teardown(only_so_much_is_put_back_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(what_somebody_deleted_stays_gone_by_the_same_policy, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(only_so_much_that_was_deleted_is_made_at_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(drift_is_left_alone_when_it_is_to_be_ignored, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_suspended_stack_leaves_all_as_it_is, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stack_that_retains_leaves_its_objects, setup, teardown),
        cmocka_unit_test_setup_teardown(what_is_not_listed_any_more_goes_or_stays_as_it_says, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_version_stays_while_an_alias_needs_it, setup, teardown),
        cmocka_unit_test_setup_teardown(what_cannot_change_is_replaced_unless_it_is_protected,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_successor_is_ready_before_the_old_object_goes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_protected_successor_stays_without_its_policy, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_job_is_waited_for_until_it_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(a_replacement_that_fails_leaves_the_old_object_at_work,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(what_waits_for_nothing_that_comes_fails, setup, teardown),
        cmocka_unit_test_setup_teardown(a_value_that_does_not_fit_holds_up_nothing_else, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(outputs_are_those_of_the_spec_in_force, setup, teardown),
        cmocka_unit_test_setup_teardown(a_way_back_deletes_nothing_that_was_there_or_is_protected,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(what_is_called_another_way_is_another_object, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_admission_refuses_is_refused_to_changes_as_well, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_failed_last_stays_as_it_says, setup, teardown),
        cmocka_unit_test_setup_teardown(what_was_to_stay_stays_though_no_controller_saw_that, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_was_to_stay_stays_whatever_it_is_called, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_was_to_stay_stays_though_the_spec_was_unreadable_since,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(what_is_taken_over_is_not_replaced, setup, teardown),
        cmocka_unit_test_setup_teardown(nothing_new_goes_on_from_what_is_about_to_change, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(only_the_newest_revisions_are_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(
            a_resource_that_is_another_object_leaves_the_old_one_until_all_is_ready, setup,
            teardown),
        cmocka_unit_test_setup_teardown(two_old_objects_of_one_name_both_go, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

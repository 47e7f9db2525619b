/* Tests the parsing of resources, and checks the tables of integrations against the models. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/aws/model.h"
#include "lib/aws/task.h"

static void resources_select_a_service(void **state)
{
    static const struct {
        const char *resource, *service; /* NULL: not an AWS task */
    } cases[] = {
        {"arn:aws:states:::aws-sdk:s3:getObject", "s3"},
        {"arn:aws-cn:states:cn-north-1:1:aws-sdk:sqs:sendMessage.waitForTaskToken", "sqs"},
        {"arn:aws:states:::elasticmapreduce:addStep.sync", "emr"},
        {"arn:aws:states:::bedrock:invokeModel", "bedrockruntime"},
        {"arn:aws:lambda:us-east-1:1:function:f:live", "lambda"},
        {"arn:aws:states:::aws-sdk:s3:getObject.sync", NULL},
        {"arn:aws:states:::aws-sdk:s3", NULL},
        {"arn:aws:states:::sqs:sendMessage.sync", NULL},
        {"arn:aws:states:::dynamodb:query", NULL},
        {"arn:aws:states:::events:putEvents", NULL},
        {"arn:aws:states:us-east-1:111111111111:activity:sqs", NULL},
        {"arn:aws", NULL},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_aws_task task;
        bool is_aws = tt_aws_task_parse(tt_str_c(cases[i].resource), &task);
        if (!tt_str_eq_c(is_aws ? task.service : TT_STR(""), cases[i].service)) {
            fail_msg("%s", cases[i].resource);
        }
    }
}

/* Fails unless the input ("i") or output ("o") of an operation has the dotted `path`. */
static void assert_path(const struct tt_aws_operation *operation, const char *part,
                        struct tt_str path)
{
    struct aws_shape shape = aws_shape_of(operation, yyjson_obj_get(operation->model, part));
    struct tt_str rest = path, name;
    while (tt_str_cut(&rest, '.', &name)) {
        yyjson_val *key, *node, *found = NULL;
        size_t i, count;
        yyjson_obj_foreach(shape.members, i, count, key, node)
        {
            found = tt_str_eq_nocase(tt_json_str_of(key), name) ? node : found;
        }
        found = tt_str_eq_c(name, "0") ? yyjson_obj_get(shape.traits, "e") : found;
        if (found == NULL && name.len > 0) {
            fail_msg("%.*s has no %.*s", TT_STR_ARG(operation->name), TT_STR_ARG(path));
        }
        shape = found != NULL ? aws_shape_of(operation, found) : shape;
    }
}

/* Checks that `target` takes the template's members, and that `start` provides their values. */
static void assert_template(const struct tt_aws_operation *start, bool has_own_input,
                            const struct tt_aws_operation *target, const char *template)
{
    struct tt_str rest = tt_str_c(template), path, name, source;
    while (tt_str_cut(&rest, ' ', &path) && tt_str_cut(&path, '=', &name) &&
           tt_str_cut(&path, '.', &source)) {
        name.len -= tt_str_ends(name, TT_STR("[]")) ? 2 : 0;
        assert_path(target, "i", name);
        if (tt_str_eq_c(source, "out") || !has_own_input) {
            assert_path(start, tt_str_eq_c(source, "in") ? "i" : "o", path);
        }
    }
}

static void assert_action(struct tt_arena *arena, const struct tt_aws_task *task)
{
    const struct aws_action *action = task->action;
    struct tt_aws_operation start, poll, stop;
    bool has_own_input = action->parameters != NULL;
    assert_int_equal(tt_aws_operation_open(arena, task->service, task->operation, &start, NULL), 0);
    assert_template(&start, true, &start, action->parameters);
    if (action->poll == NULL) {
        return;
    }
    assert_int_equal(
        tt_aws_operation_open(arena, task->service, tt_str_c(action->poll), &poll, NULL), 0);
    assert_template(&start, has_own_input, &poll, action->poll_parameters);
    assert_path(&poll, "o",
                tt_str_c(tt_arena_printf(arena, "%s.%s", action->job != NULL ? action->job : "",
                                         action->state)));
    if (action->stop != NULL) {
        assert_int_equal(
            tt_aws_operation_open(arena, task->service, tt_str_c(action->stop), &stop, NULL), 0);
        assert_template(&start, has_own_input, &stop,
                        action->stop_parameters != NULL ? action->stop_parameters
                                                        : action->poll_parameters);
    }
}

static void integrations_agree_with_the_models(void **state)
{
    size_t action_count = 0;
    (void)state;
    for (const struct aws_integration *one = aws_integrations; one->name != NULL; one++) {
        struct tt_str rest = tt_str_c(one->actions), name;
        while (tt_str_cut(&rest, ' ', &name)) {
            TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
            struct tt_aws_task task;
            const char *resource =
                tt_arena_printf(arena, "arn:aws:states:::%s:%.*s", one->name, TT_STR_ARG(name));
            if (!tt_aws_task_parse(tt_str_c(resource), &task) || !tt_aws_task_is_known(&task)) {
                fail_msg("%s", resource);
            }
            if (task.action != NULL) {
                assert_action(arena, &task);
                action_count++;
            }
        }
    }
    assert_null(aws_actions[action_count].name); /* every row is reachable */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(resources_select_a_service),
        cmocka_unit_test(integrations_agree_with_the_models),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

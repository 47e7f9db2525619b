/* Authorizes AWS service tasks. The names of the accounts that the identity may use become part of
 * the Task's immutable spec, whether or not the accounts exist yet. The controller that makes the
 * call therefore needs no identity, and never uses an account that was not authorized. */
#include "reconciler/workflow/aws_task.h"

#include "lib/aws/task.h"
#include "model/kinds/workflow/resource.h"

int aws_find_account(struct tt_pass *pass, struct tt_str ns, struct tt_str name,
                     struct tt_view *ret_account, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(WORKFLOW_GROUP), TT_STR("awsaccounts"), ns, name};
    return tt_pass_get(pass, &ref, ret_account, err);
}

int aws_task_account(struct tt_pass *pass, const struct tt_view *task, struct tt_view *ret_account,
                     struct tt_err *err)
{
    yyjson_arr_iter names = yyjson_arr_iter_with(tt_json_get(task->root, "spec.awsAccounts"));
    yyjson_val *name;
    int r = TT_OK;
    ret_account->item = NULL;
    while (r == TT_OK && ret_account->item == NULL && (name = yyjson_arr_iter_next(&names))) {
        r = aws_find_account(pass, task->ref.ns, tt_json_str_of(name), ret_account, err);
    }
    return r;
}

static bool parse(yyjson_mut_val *task, struct tt_aws_task *ret_aws)
{
    return tt_aws_task_parse(tt_json_mut_get_str(task, "make.resource"), ret_aws) &&
           tt_aws_has_service(ret_aws->service);
}

bool aws_is_task(yyjson_mut_val *task)
{
    struct tt_aws_task aws;
    return parse(task, &aws);
}

int aws_grant_accounts(const struct execution_step *step, yyjson_mut_val *task,
                       struct tt_identity *identity, struct tt_err *err)
{
    yyjson_mut_doc *doc = step->object.doc;
    yyjson_mut_val *granted = yyjson_mut_arr(doc);
    struct tt_str ns = step->view.ref.ns;
    struct tt_aws_task aws;
    bool is_served = false;
    if (!parse(task, &aws)) {
        return TT_OK;
    }
    const struct tt_str names[] = {aws.service, TT_STR(TT_DEFAULT_AWS_ACCOUNT)};
    for (size_t i = 0; i < 2 && !is_served; i++) {
        struct tt_view account;
        struct tt_err denial;
        tt_err_init(&denial);
        int r = aws_find_account(step->pass, ns, names[i], &account, err);
        if (r != TT_OK) {
            return r;
        }
        is_served = account.item != NULL;
        r = identity->is_restricted
                ? tt_authorize_aws_account(&identity->admission, ns, names[i], &denial)
                : TT_OK;
        /* A Function may serve a function task instead. */
        if (r != TT_OK && is_served && !aws.is_function) {
            return TT_FAIL(err, r, "%s", tt_err_cause(&denial));
        }
        if (r == TT_OK && !yyjson_mut_arr_add_strncpy(doc, granted, names[i].ptr, names[i].len)) {
            return TT_TOO_LARGE(err, "the task list");
        }
    }
    return yyjson_mut_arr_size(granted) == 0 || tt_json_set(doc, task, "make.awsAccounts", granted)
               ? TT_OK
               : TT_TOO_LARGE(err, "the task list");
}

bool aws_lacks_grant(struct tt_pass *pass, const struct tt_view *task)
{
    struct tt_view account;
    struct tt_aws_task aws;
    return tt_aws_task_parse(tt_view_str(task, "spec.resource"), &aws) && !aws.is_function &&
           aws_task_account(pass, task, &account, NULL) == TT_OK && account.item == NULL;
}

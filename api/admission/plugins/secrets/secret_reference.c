/* The servers send the credentials in a Secret to the endpoint that a Function, an HTTP Task, an
 * AWSAccount or a LoadBalancer selects. The writer of such an object must therefore be allowed to
 * read the Secret. The writer of a Task must be allowed to use the AWSAccounts that it lists. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/kinds/workflow/resource.h"

static int authorize_secret(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                            struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), ns, name};
    return name.len == 0 || admission_writer_may(admission, "get", &ref)
               ? TT_OK
               : TT_FAIL(
                     err, TT_EFORBIDDEN,
                     "using its credentials requires permission to get secrets \"%.*s\" in %.*s",
                     TT_STR_ARG(name), TT_STR_ARG(ns));
}

int tt_authorize_connection(struct tt_admission *admission, struct tt_str ns, yyjson_mut_val *input,
                            struct tt_err *err)
{
    struct tt_str arn = tt_json_mut_get_str(input, "Authentication.ConnectionArn");
    return authorize_secret(admission, ns, tt_connection_secret(arn), err);
}

int tt_authorize_aws_account(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                             struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR("workflow.tutti.dev"), TT_STR("awsaccounts"), ns,
                                      name};
    return admission_writer_may(admission, "use", &ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "calling AWS requires permission to use awsaccounts \"%.*s\" in %.*s",
                         TT_STR_ARG(name), TT_STR_ARG(ns));
}

static int authorize_task(struct tt_admission *admission, struct tt_str ns, yyjson_mut_val *spec,
                          struct tt_err *err)
{
    yyjson_mut_val *name;
    size_t i, count;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "awsAccounts"), i, count, name)
    {
        int r = tt_authorize_aws_account(admission, ns, tt_json_mut_str_of(name), err);
        if (r != TT_OK) {
            return r;
        }
    }
    return tt_authorize_connection(admission, ns, yyjson_mut_obj_get(spec, "input"), err);
}

static int reference_create(struct tt_admission *admission, struct tt_object *object,
                            struct tt_err *err)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    struct tt_str ns = tt_object_namespace(object);
    if (tt_str_eq_c(object->kind->plural, "tasks")) {
        return authorize_task(admission, ns, spec, err);
    }
    if (tt_str_eq_c(object->kind->plural, "awsaccounts")) {
        return authorize_secret(admission, ns,
                                tt_json_mut_get_str(spec, "credentialsSecretRef.name"), err);
    }
    if (tt_str_eq_c(object->kind->plural, "functions")) {
        return authorize_secret(admission, ns, tt_json_mut_get_str(spec, "secret"), err);
    }
    yyjson_mut_val *ref = tt_json_mut_get(spec, "aws.credentialsSecretRef");
    return authorize_secret(admission, tt_json_mut_get_str(ref, "namespace"),
                            tt_json_mut_get_str(ref, "name"), err);
}

static int reference_update(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err)
{
    return tt_json_equal(yyjson_mut_obj_get(object->root, "spec"),
                         yyjson_mut_obj_get(old->root, "spec"))
               ? TT_OK
               : reference_create(admission, object, err);
}

const struct tt_admission_plugin admission_secret_reference_plugin = {
    .name = "SecretReference",
    .resources = {ADMISSION_RESOURCE("workflow.tutti.dev", "functions"),
                  ADMISSION_RESOURCE("workflow.tutti.dev", "tasks"),
                  ADMISSION_RESOURCE("workflow.tutti.dev", "awsaccounts"),
                  ADMISSION_RESOURCE("infra.tutti.dev", "loadbalancers")},
    .on_create = reference_create,
    .on_update = reference_update,
};

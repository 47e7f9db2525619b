/* The servers run provider executables and playbooks, and use Secrets, on behalf of infrastructure
 * objects. The writer of such an object needs, in its namespace, the verb `use` on each executable
 * and playbook that it names, and `get` on each Secret (ADR 0324).
 *
 * Every change of the spec is authorized, because the other fields decide where the credentials go
 * and what the executable does. Scaling a ServerPool is the exception. */
#include "api/admission/plugins/infra/infrastructure.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/finalizer.h"
#include "api/admission/plugins/infra/retention.h"
#include "model/stack/provider/plan.h"

#define INFRA_GROUP       "infra.tutti.dev"
#define TERRAFORM_GROUP   "terraform.tutti.dev"
#define DEFAULT_INSTALLER "ansible"
#define SERVER_FINALIZER  INFRA_GROUP "/server"

struct checker {
    struct tt_admission *admission;
    const struct tt_object *object;
};

static int authorize(const struct checker *checker, const char *resource, struct tt_str name,
                     struct tt_err *err)
{
    bool is_secret = strcmp(resource, "secrets") == 0;
    const char *verb = is_secret ? "get" : "use";
    const struct tt_object_ref ref = {is_secret ? TT_STR("") : TT_STR(INFRA_GROUP),
                                      tt_str_c(resource), tt_object_namespace(checker->object),
                                      name};
    return name.len == 0 || admission_writer_may(checker->admission, verb, &ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: the user needs permission to %s %s%s \"%.*s\" in the "
                         "namespace %.*s",
                         admission_title(checker->object, checker->admission->arena), verb,
                         resource, is_secret ? "" : "." INFRA_GROUP, TT_STR_ARG(name),
                         TT_STR_ARG(ref.ns));
}

/* Authorizes the spec of any of the plugin's kinds, or a template in a ServerPool. */
static int authorize_spec(const struct checker *checker, yyjson_mut_val *spec, struct tt_err *err)
{
    static const char *const secrets[] = {"credentialsSecretRef.name",
                                          "aws.credentialsSecretRef.name", "tsigSecretRef.name",
                                          "sshKeySecretRef.name"};
    struct tt_str provider = tt_json_mut_get_str(spec, "provider");
    struct tt_str playbook = tt_json_mut_get_str(spec, "playbook");
    int r = authorize(checker, "playbooks", playbook, err);
    for (size_t i = 0; r == TT_OK && i < sizeof secrets / sizeof secrets[0]; i++) {
        r = authorize(checker, "secrets", tt_json_mut_get_str(spec, secrets[i]), err);
    }
    /* The grant of a playbook includes the default installer, which runs nothing else. */
    if (r != TT_OK || (playbook.len > 0 && tt_str_eq_c(provider, DEFAULT_INSTALLER))) {
        return r;
    }
    return authorize(checker, playbook.len > 0 ? "installers" : "serverproviders", provider, err);
}

/* Authorizes the Secret to which the controller writes a Terraform resource's attributes. */
static int authorize_connection_secret(const struct checker *checker, struct tt_str name,
                                       struct tt_err *err)
{
    static const char *const verbs[] = {"get", "create", "update", "delete"};
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"),
                                      tt_object_namespace(checker->object), name};
    for (size_t i = 0; name.len > 0 && i < sizeof verbs / sizeof verbs[0]; i++) {
        if (!admission_writer_may(checker->admission, verbs[i], &ref)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: the user needs permission to %s secrets \"%.*s\" in "
                           "the namespace %.*s",
                           admission_title(checker->object, checker->admission->arena), verbs[i],
                           TT_STR_ARG(name), TT_STR_ARG(ref.ns));
        }
    }
    return TT_OK;
}

/* Authorizes the Secrets of a Terraform resource. Its Provider lists the allowed namespaces. */
static int authorize_terraform(const struct checker *checker, yyjson_mut_val *spec,
                               struct tt_err *err)
{
    yyjson_mut_val *item;
    size_t i, count;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "argumentSecrets"), i, count, item)
    {
        int r = authorize(checker, "secrets", tt_json_mut_get_str(item, "secret"), err);
        if (r != TT_OK) {
            return r;
        }
    }
    int r = authorize(checker, "secrets", tt_json_mut_get_str(spec, "importSecret"), err);
    return r != TT_OK
               ? r
               : authorize_connection_secret(
                     checker, tt_json_mut_get_str(spec, "writeConnectionSecretToRef.name"), err);
}

static int infrastructure_create(struct tt_admission *admission, struct tt_object *object,
                                 struct tt_err *err)
{
    static const char *const templates[] = {"server", "software", "records"};
    const struct checker checker = {admission, object};
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec"), *location;
    size_t i, count;
    if (tt_str_eq_c(object->kind->group, TERRAFORM_GROUP)) {
        return authorize_terraform(&checker, spec, err);
    }
    if (!tt_str_eq_c(object->kind->plural, "serverpools")) {
        return authorize_spec(&checker, spec, err);
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "additionalLocations"), i, count, location)
    {
        int r = authorize_spec(&checker, location, err);
        if (r != TT_OK) {
            return r;
        }
    }
    int r = TT_OK;
    for (i = 0; r == TT_OK && i < sizeof templates / sizeof templates[0]; i++) {
        r = authorize_spec(&checker, yyjson_mut_obj_get(spec, templates[i]), err);
    }
    return r;
}

/* Reports whether `other` has each field of `spec`, except `replicas`, with the same value. */
static bool is_subset(yyjson_mut_val *spec, yyjson_mut_val *other)
{
    yyjson_mut_val *key, *value;
    size_t i, count;
    yyjson_mut_obj_foreach(spec, i, count, key, value)
    {
        if (!yyjson_mut_equals_str(key, "replicas") &&
            !tt_json_equal(value, yyjson_mut_obj_getn(other, yyjson_mut_get_str(key),
                                                      yyjson_mut_get_len(key)))) {
            return false;
        }
    }
    return true;
}

bool admission_keeps_infra_spec(const struct tt_object *object, const struct tt_object *old)
{
    yyjson_mut_val *after = yyjson_mut_obj_get(object->root, "spec");
    yyjson_mut_val *before = yyjson_mut_obj_get(old->root, "spec");
    return is_subset(after, before) && is_subset(before, after);
}

/* Keeps the finalizer of a provider executable's Server unless the writer may update the provider.
 * The machine would keep running on the administrator's account, outside the namespace's quota. */
static int keep_server_finalizer(struct tt_admission *admission, struct tt_object *object,
                                 const struct tt_object *old, struct tt_err *err)
{
    const struct tt_object_ref provider = {TT_STR(INFRA_GROUP), TT_STR("serverproviders"),
                                           tt_object_namespace(old),
                                           tt_json_mut_get_str(old->root, "spec.provider")};
    const struct admission_finalizer finalizer = {SERVER_FINALIZER, "deletes the machine",
                                                  provider};
    return tt_str_eq_c(old->kind->plural, "servers") && provider.name.len > 0
               ? admission_keep_finalizer(admission, object, old, &finalizer, err)
               : TT_OK;
}

/* Keeps the arguments of an imported Terraform resource if an update omits them. They may exist
 * only in the cluster, and without them the provider would reset every argument. Returns false if
 * the arena is full. */
static bool keep_imported_arguments(struct tt_object *object, const struct tt_object *old)
{
    yyjson_mut_val *arguments = tt_json_mut_get(old->root, "spec.arguments");
    const char *field = tt_json_mut_get_str(object->root, "spec.import").len > 0
                            ? "spec.import"
                            : "spec.importSecret";
    struct tt_str source = tt_json_mut_get_str(object->root, field);
    bool is_lost = arguments != NULL && tt_json_mut_get(object->root, "spec.arguments") == NULL &&
                   source.len > 0 && tt_str_eq(source, tt_json_mut_get_str(old->root, field));
    return !is_lost || tt_json_set(object->doc, object->root, "spec.arguments",
                                   tt_json_copy(object->doc, arguments));
}

static yyjson_mut_val *annotation_of(const struct tt_object *object, const char *name)
{
    return tt_json_member(tt_json_mut_get(object->root, "metadata.annotations"), tt_str_c(name));
}

static bool changes_annotation(const struct tt_object *object, const struct tt_object *old,
                               const char *name)
{
    return !tt_json_equal(annotation_of(object, name), annotation_of(old, name));
}

/* Removes a plan request whose response the writer changes. The provider would otherwise serve it
 * again, although the user who chose its arguments may have lost access to the Secrets. Returns
 * true if the update removes a request in this way or sets one, and thus needs authorization. */
static bool update_plan_request(const struct tt_admission *admission, struct tt_object *object,
                                const struct tt_object *old)
{
    if (changes_annotation(object, old, TT_PLAN_REQUEST)) {
        return annotation_of(object, TT_PLAN_REQUEST) != NULL;
    }
    bool has_writer = admission->subject != NULL || admission->deputy != NULL;
    return has_writer && changes_annotation(object, old, TT_PLAN_RESPONSE) &&
           tt_json_remove(tt_json_mut_get(object->root, "metadata.annotations"),
                          TT_STR(TT_PLAN_REQUEST));
}

static int infrastructure_update(struct tt_admission *admission, struct tt_object *object,
                                 const struct tt_object *old, struct tt_err *err)
{
    int r = tt_str_eq_c(object->kind->group, TERRAFORM_GROUP)
                ? admission_check_retention(admission, object, old, err)
                : keep_server_finalizer(admission, object, old, err);
    if (r != TT_OK) {
        return r;
    }
    if (!keep_imported_arguments(object, old)) {
        return TT_TOO_LARGE(err, "the request");
    }
    return !update_plan_request(admission, object, old) && admission_keeps_infra_spec(object, old)
               ? TT_OK
               : infrastructure_create(admission, object, err);
}

const struct tt_admission_plugin admission_infrastructure_plugin = {
    .name = "Infrastructure",
    .resources = {ADMISSION_RESOURCE(INFRA_GROUP, "servers"),
                  ADMISSION_RESOURCE(INFRA_GROUP, "serverpools"),
                  ADMISSION_RESOURCE(INFRA_GROUP, "software"),
                  ADMISSION_RESOURCE(INFRA_GROUP, "s3buckets"),
                  ADMISSION_RESOURCE("dns.tutti.dev", "dnsrecordsets"),
                  ADMISSION_RESOURCE(TERRAFORM_GROUP, "*")},
    .on_create = infrastructure_create,
    .on_update = infrastructure_update,
};

/* A certificate is issued in the transaction that approves its request, and that transaction
 * depends on the approver's permissions. The approver must already be able to act as the identity:
 * by impersonation for a user, and as an administrator for a serving certificate, which could name
 * the API's own hosts. No signer issues the identity of a server, a node or a site. */
#include "api/routes/auth/csr.h"

#include "api/admission/context.h"
#include "api/routes/auth/signer.h"
#include "api/serve/worker.h"
#include "lib/tls/signing/csr.h"
#include "model/object/condition.h"

#define CLIENT_SIGNER  "kubernetes.io/kube-apiserver-client"
#define SERVING_SIGNER "kubernetes.io/kubelet-serving"
enum { VALIDITY_S_MAX = 365 * 86400 };

static bool is_true(const struct tt_object *object, const char *type)
{
    return tt_str_eq_c(tt_json_mut_get_text(tt_object_condition(object, type), "status"), "True");
}

static int check_usages(const struct tt_object *object, const char *required, struct tt_err *err)
{
    yyjson_mut_arr_iter usages =
        yyjson_mut_arr_iter_with(tt_json_mut_get(object->root, "spec.usages"));
    bool has_required = false, has_other = false;
    for (yyjson_mut_val *usage; (usage = yyjson_mut_arr_iter_next(&usages)) != NULL;) {
        bool is_required = yyjson_mut_equals_str(usage, required);
        has_required |= is_required;
        has_other |= !is_required && !yyjson_mut_equals_str(usage, "digital signature") &&
                     !yyjson_mut_equals_str(usage, "key encipherment");
    }
    return has_required && !has_other
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID,
                         "spec.usages must contain \"%s\", and may also contain \"digital "
                         "signature\" and \"key encipherment\"",
                         required);
}

static int check_impersonation(struct tt_admission *admission, const char *resource,
                               struct tt_str name, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), tt_str_c(resource), TT_STR(""), name};
    if (tt_str_starts(name, TT_STR("system:"))) {
        return TT_FAIL(err, TT_EINVALID, "\"%.*s\": names that start with system: are reserved",
                       TT_STR_ARG(name));
    }
    return admission_allows_verb(admission, "impersonate", &ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "the approval is forbidden: User \"%.*s\" cannot impersonate %s \"%.*s\"",
                         TT_STR_ARG(admission->subject->user), resource, TT_STR_ARG(name));
}

static int check_client(struct tt_admission *admission, const struct tt_csr_names *names,
                        struct tt_err *err)
{
    struct tt_str rest = tt_str_c(names->groups), group;
    int r = check_impersonation(admission, "users", tt_str_c(names->name), err);
    while (r == TT_OK && rest.len > 0 && tt_str_cut(&rest, ',', &group)) {
        r = check_impersonation(admission, "groups", group, err);
    }
    return r;
}

static int check_serving(struct tt_admission *admission, const struct tt_csr_names *names,
                         struct tt_err *err)
{
    if (!tt_str_starts(tt_str_c(names->name), TT_STR("system:node:")) ||
        strcmp(names->groups, "system:nodes") != 0 || names->hosts[0] == '\0') {
        return TT_FAIL(err, TT_EINVALID,
                       "the request must have the subject O=system:nodes, CN=system:node:NAME and "
                       "a DNS name or IP address");
    }
    return admission_is_superuser(admission)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "the approval is forbidden: only a cluster administrator may approve "
                         "requests for " SERVING_SIGNER);
}

static int issue(struct api_request *rq, struct tt_admission *admission,
                 const struct tt_object *object, bool is_client, struct tt_buf *ret_pem,
                 struct tt_err *err)
{
    struct tt_str encoded = tt_json_mut_get_text(object->root, "spec.request");
    char *bytes = tt_arena_alloc(object->arena, encoded.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(encoded, bytes, encoded.len) : -1;
    struct tt_str csr = size > 0 ? tt_str(bytes, (size_t)size) : TT_STR("");
    struct tt_csr_names names;
    int r = tt_csr_read(csr, &names, err);
    if (r == TT_OK) {
        r = check_usages(object, is_client ? "client auth" : "server auth", err);
    }
    if (r == TT_OK) {
        r = is_client ? check_client(admission, &names, err)
                      : check_serving(admission, &names, err);
    }
    if (r != TT_OK || api_is_dry_run(rq)) {
        return r;
    }
    char store_id[TT_STORE_ID_SIZE];
    int64_t validity_s =
        tt_json_mut_get_i64(object->root, "spec.expirationSeconds", VALIDITY_S_MAX);
    api_store_id(rq->worker->api, admission->version, store_id);
    const struct tt_pki_subject subject = {
        .role = is_client ? TT_IDENTITY_USER : TT_IDENTITY_NONE,
        .name = names.name,
        .hosts = is_client ? NULL : names.hosts,
        .groups = names.groups,
        .validity_s = (uint64_t)(validity_s < VALIDITY_S_MAX ? validity_s : VALIDITY_S_MAX),
        .store_id = store_id,
        .revision = tt_version_revision(admission->version)};
    return tt_csr_issue(api_signer(rq), csr, &subject, admission->now_ms, ret_pem, err);
}

static bool is_newly_approved(const struct tt_object *object, const struct tt_object *old)
{
    return tt_str_eq_c(object->kind->group, "certificates.k8s.io") && is_true(object, "Approved") &&
           !is_true(old, "Approved") && !is_true(object, "Denied") && !is_true(object, "Failed") &&
           tt_json_mut_get_text(object->root, "status.certificate").len == 0;
}

int api_csr_sign(struct api_request *rq, struct tt_admission *admission, struct tt_object *object,
                 const struct tt_object *old, struct tt_err *err)
{
    if (!is_newly_approved(object, old)) {
        return TT_OK;
    }
    struct tt_str signer = tt_json_mut_get_text(object->root, "spec.signerName");
    if (!tt_str_eq_c(signer, CLIENT_SIGNER) && !tt_str_eq_c(signer, SERVING_SIGNER)) {
        return TT_OK;
    }
    if (api_signer(rq) == NULL) {
        return api_no_signer(err);
    }
    TT_AUTO_BUF struct tt_buf pem = {0};
    int r = issue(rq, admission, object, tt_str_eq_c(signer, CLIENT_SIGNER), &pem, err);
    if (r == TT_EFORBIDDEN || (r == TT_OK && pem.len == 0)) {
        return r;
    }
    if (r != TT_OK) {
        const struct tt_condition failed = {"Failed", "True", "SignerValidationFailure",
                                            tt_str_c(tt_err_cause(err))};
        bool ok = tt_object_set_condition(object, &failed, admission->now_ms, true);
        tt_err_init(err);
        return ok ? TT_OK : api_no_memory(err);
    }
    TT_AUTO_FREE char *text = tt_xcalloc(1, tt_base64_encoded_size(pem.len) + 1);
    struct tt_str encoded = tt_str(text, tt_base64_encode(pem.ptr, pem.len, text));
    return tt_json_set_str(object->doc, object->root, "status.certificate", encoded)
               ? TT_OK
               : api_no_memory(err);
}

/* Admits CertificateSigningRequests. Signers trust these objects, so the
 * requester's identity is taken from the authenticated request, and approving and signing each
 * require their own permission. Source: Kubernetes 1.32, admission plugins CertificateApproval and
 * CertificateSigning. */
#include "api/admission/plugin.h"

#include "base/clock.h"
#include "model/object/condition.h"

static bool put_groups(struct tt_object *request, yyjson_mut_val *spec,
                       const struct tt_subject *subject)
{
    yyjson_mut_val *groups = yyjson_mut_arr(request->doc);
    for (uint32_t i = 0; i < subject->group_count; i++) {
        struct tt_str group = subject->groups[i];
        if (!yyjson_mut_arr_add_strncpy(request->doc, groups, group.ptr, group.len)) {
            return false;
        }
    }
    return tt_json_put(request->doc, spec, TT_STR("groups"), groups);
}

static bool put_extra(struct tt_object *request, yyjson_mut_val *spec,
                      const struct tt_subject *subject)
{
    yyjson_mut_val *extra = yyjson_mut_obj(request->doc);
    for (uint32_t i = 0; i < subject->extra_count; i++) {
        const struct tt_subject_extra *entry = &subject->extra[i];
        yyjson_mut_val *values = yyjson_mut_arr(request->doc);
        for (uint32_t k = 0; k < entry->value_count; k++) {
            (void)yyjson_mut_arr_add_strncpy(request->doc, values, entry->values[k].ptr,
                                             entry->values[k].len);
        }
        if (yyjson_mut_arr_size(values) != entry->value_count ||
            !tt_json_put(request->doc, extra, entry->key, values)) {
            return false;
        }
    }
    return subject->extra_count == 0 || tt_json_put(request->doc, spec, TT_STR("extra"), extra);
}

static int signing_create(struct tt_admission *admission, struct tt_object *request,
                          struct tt_err *err)
{
    static const char *const given[] = {"username", "uid", "groups", "extra"};
    const struct tt_subject *subject = admission->subject;
    yyjson_mut_val *spec = yyjson_mut_obj_get(request->root, "spec");
    if (spec == NULL) {
        return TT_OK; /* schema validation rejects it */
    }
    if (subject == NULL) { /* for example a Stack, whose identity fields are unverified */
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: a certificate must be requested directly by its user",
                       admission_title(request, admission->arena));
    }
    for (size_t i = 0; i < sizeof given / sizeof given[0]; i++) {
        (void)tt_json_remove(spec, tt_str_c(given[i]));
    }
    bool ok = tt_json_put_str(request->doc, spec, TT_STR("username"), subject->user) &&
              (subject->uid.len == 0 ||
               tt_json_put_str(request->doc, spec, TT_STR("uid"), subject->uid)) &&
              put_groups(request, spec, subject) && put_extra(request, spec, subject);
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* Checks the verb on one signer, or on the wildcard for its domain. */
static bool is_allowed(struct tt_admission *admission, const char *verb, struct tt_str signer)
{
    struct tt_str rest = signer, domain;
    struct tt_rbac_request attributes = {.verb = tt_str_c(verb),
                                         .group = TT_STR("certificates.k8s.io"),
                                         .resource = TT_STR("signers"),
                                         .subresource = TT_STR(""),
                                         .ns = TT_STR(""),
                                         .name = signer};
    if (admission->subject == NULL || tt_admission_allows(admission, &attributes)) {
        return true;
    }
    (void)tt_str_cut(&rest, '/', &domain); /* the schema requires a name */
    const char *all = tt_arena_printf(admission->arena, "%.*s/*", TT_STR_ARG(domain));
    attributes.name = tt_str_c(all);
    return all != NULL && tt_admission_allows(admission, &attributes);
}

static bool is_same(const struct tt_object *a, const struct tt_object *b, const char *type)
{
    yyjson_mut_val *one = tt_object_condition(a, type), *other = tt_object_condition(b, type);
    return one == other || (one != NULL && other != NULL && tt_json_equal(one, other));
}

/* Sets the times that a client omitted from conditions: to the stored ones, or else to now. */
static bool put_times(const struct tt_admission *admission, struct tt_object *request,
                      const struct tt_object *old)
{
    static const char *const types[] = {"Approved", "Denied", "Failed"};
    static const char *const names[] = {"lastUpdateTime", "lastTransitionTime"};
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str now = tt_str(text, tt_time_format(admission->now_ms, text));
    bool ok = true;
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        yyjson_mut_val *condition = tt_object_condition(request, types[i]);
        for (size_t k = 0; condition != NULL && k < 2; k++) {
            struct tt_str was = tt_json_mut_get_str(tt_object_condition(old, types[i]), names[k]);
            ok = ok && (tt_json_mut_get_str(condition, names[k]).len > 0 ||
                        tt_json_put_str(request->doc, condition, tt_str_c(names[k]),
                                        was.len > 0 ? was : now));
        }
    }
    return ok;
}

static int signing_status(struct tt_admission *admission, struct tt_object *request,
                          const struct tt_object *old, struct tt_err *err)
{
    static const char certificate[] = "status.certificate";
    struct tt_str signer = tt_json_mut_get_str(old->root, "spec.signerName");
    bool decides = !is_same(request, old, "Approved") || !is_same(request, old, "Denied");
    bool signs = !is_same(request, old, "Failed") ||
                 !tt_str_eq(tt_json_mut_get_str(request->root, certificate),
                            tt_json_mut_get_str(old->root, certificate));
    const char *verb = decides && !is_allowed(admission, "approve", signer) ? "approve"
                       : signs && !is_allowed(admission, "sign", signer)    ? "sign"
                                                                            : NULL;
    if (verb == NULL) {
        return put_times(admission, request, old) ? TT_OK : TT_TOO_LARGE(err, "the request");
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: user not permitted to %s requests with "
                   "signerName \"%.*s\"",
                   admission_title(request, admission->arena), verb, TT_STR_ARG(signer));
}

const struct tt_admission_plugin admission_signing_plugin = {
    .name = "CertificateSigning",
    .resources = {ADMISSION_RESOURCE("certificates.k8s.io", "certificatesigningrequests")},
    .on_create = signing_create,
    .on_status_update = signing_status,
};

/* Helpers of the source, lease and claim controllers. */
#include "reconciler/secrets/credentials.h"

#include "base/clock_filter.h"
#include "lib/json/build.h"

enum { TIMEOUT_MS = 30000, RETRY_MS = 500, CLOCK_POLL_MS = 10000 };

struct credential_controller {
    struct tt_controller base; /* first member */
    struct tt_clock_filter clock;
};

struct tt_controller *credential_controller_new(const struct tt_controller *declaration)
{
    struct credential_controller *self = TT_NEW(struct credential_controller);
    tt_controller_init(&self->base, declaration);
    return &self->base;
}

bool credential_is_postdated(struct tt_controller *controller, struct tt_pass *pass,
                             const struct tt_view *lease)
{
    struct credential_controller *self =
        TT_CONTAINER_OF(controller, struct credential_controller, base);
    struct tt_time_bounds now =
        tt_clock_filter_update(&self->clock, pass->now_ms, pass->monotonic_ms);
    uint64_t issue_ms = credential_time_ms(lease, "status.issueTime");
    if (tt_time_is_future(issue_ms, now.earliest_ms)) {
        tt_pass_requeue_after(pass, CLOCK_POLL_MS);
    }
    return tt_time_is_future(issue_ms, now.latest_ms);
}

int credential_get_source(struct tt_pass *pass, const struct tt_view *request,
                          struct tt_view *ret_source, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_SECRETS_GROUP), TT_STR("credentialsources"),
                                      TT_STR(""), tt_view_str(request, "spec.sourceName")};
    return tt_pass_get(pass, &ref, ret_source, err);
}

static const char *check_names(struct tt_pass *pass, const struct tt_view *source,
                               const struct tt_view *request)
{
    yyjson_val *names = tt_json_get(request->root, "spec.dnsNames"), *name;
    size_t i, n;
    if ((tt_json_get(source->root, "spec.pki") != NULL) != (yyjson_arr_size(names) > 0)) {
        return "spec.dnsNames is required for a pki source, and not allowed for others";
    }
    yyjson_arr_foreach(names, i, n, name)
    {
        if (!tt_credential_source_allows_name(source->root, request->ref.ns,
                                              tt_json_str_of(name))) {
            const char *text = tt_arena_printf(
                pass->arena, "spec.pki.allowedNames of CredentialSource %.*s does not allow %s",
                TT_STR_ARG(source->ref.name), yyjson_get_str(name));
            return text != NULL ? text : "a name is not allowed";
        }
    }
    return NULL;
}

const char *credential_check_request(struct tt_pass *pass, const struct tt_view *source,
                                     const struct tt_view *request, struct tt_str *ret_message)
{
    const char *reason, *problem;
    if (source->root == NULL) {
        reason = "SourceNotFound";
        problem = "does not exist; create it or correct spec.sourceName";
    } else if (tt_view_is_deleting(source)) {
        reason = "SourceDeleted";
        problem = "is being deleted";
    } else if (!tt_credential_source_grants(source->root, request->ref.ns)) {
        reason = "NotGranted";
        problem = "is not granted to this namespace; add the namespace to its spec.namespaces";
    } else {
        *ret_message = tt_str_c(check_names(pass, source, request));
        return ret_message->len > 0 ? "NamesNotAllowed" : NULL;
    }
    *ret_message =
        tt_str_c(tt_arena_printf(pass->arena, "CredentialSource %.*s %s",
                                 TT_STR_ARG(tt_view_str(request, "spec.sourceName")), problem));
    return reason;
}

struct tt_str credential_address(struct tt_pass *pass, yyjson_val *spec)
{
    struct tt_str host = tt_json_get_str(spec, "postgres.host");
    int port = (int)tt_json_get_i64(spec, "postgres.port", 0);
    return tt_str_c(host.len > 0 ? tt_arena_printf(pass->arena, "%.*s:%d", TT_STR_ARG(host), port)
                                 : "");
}

int credential_begin(struct tt_pass *pass, const struct credential_call *call, struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(call->source->root, "spec");
    const struct tt_effect effect = {
        .name = CREDENTIAL_EFFECT,
        .class = yyjson_obj_get(spec, "awsSts") != NULL ? "aws" : "credentials",
        .request = TT_JSON_BUILD(call->doc, "{do: %, region: %?, secret: %, source: %, input: %}",
                                 TT_IN(call->action), TT_IN(tt_json_get(spec, "awsSts.region")),
                                 TT_IN(yyjson_obj_get(spec, "secretRef")), TT_IN(spec),
                                 TT_IN(call->input)),
        .timeout_ms = TIMEOUT_MS};
    pass->is_bounded = true; /* no tenant may block a revocation, or edit the source */
    return effect.request != NULL ? tt_effect_begin(pass, call->about, &effect, err)
                                  : TT_TOO_LARGE(err, "the request for a credential");
}

uint64_t credential_retry_ms(const struct tt_pass *pass, const struct tt_effect_row *row,
                             const struct tt_view *source)
{
    uint64_t due_ms = row->ended_ms + tt_effect_backoff_ms(row, RETRY_MS);
    bool waits = row->state == TT_EFFECT_DONE && row->code != TT_OK &&
                 pass->now_ms >= row->ended_ms && pass->now_ms < due_ms &&
                 tt_json_iequal(yyjson_obj_get(row->request, "source"),
                                yyjson_obj_get(source->root, "spec"));
    return waits ? due_ms - pass->now_ms : 0;
}

yyjson_mut_val *credential_owners(struct tt_pass *pass, yyjson_mut_doc *doc,
                                  const struct tt_view *owner)
{
    const struct tt_kind *kind = tt_pass_kind(pass, &owner->ref);
    return TT_JSON_BUILD(doc, "[{apiVersion: %, kind: %, name: %, uid: %, controller: true}]",
                         TT_IN(kind->api_version), TT_IN(kind->kind), TT_IN(owner->ref.name),
                         TT_IN(tt_view_uid(owner)));
}

int credential_create_secret(struct tt_pass *pass, const struct tt_view *owner, struct tt_str name,
                             yyjson_val *data, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), owner->ref.ns, name};
    const char *type = yyjson_obj_get(data, "tls.crt") != NULL ? "kubernetes.io/tls" : "Opaque";
    bool is_immutable = tt_str_eq_c(owner->ref.resource, "credentialleases");
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc, "{metadata: {name: %, ownerReferences: %}, type: %, immutable: %?, data: %}",
        TT_IN(name), TT_IN(credential_owners(pass, doc, owner)), TT_IN(type), TT_IN(is_immutable),
        TT_IN(data));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the Secret");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(pass, tt_pass_kind(pass, &ref), ref.ns, doc, err);
}

bool credential_is_owned(const struct tt_view *object, const struct tt_view *owner)
{
    struct tt_str kind, name, uid;
    return object->root != NULL && tt_view_controller(object, &kind, &name, &uid) &&
           tt_str_eq(uid, tt_view_uid(owner));
}

uint64_t credential_time_ms(const struct tt_view *view, const char *dotted)
{
    uint64_t wall_ms;
    return tt_time_parse(tt_view_str(view, dotted), &wall_ms) ? wall_ms : 0;
}

bool credential_set_time(struct tt_object *object, const char *dotted, uint64_t wall_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    return tt_json_set_str(object->doc, object->root, dotted,
                           tt_str(text, tt_time_format(wall_ms, text)));
}

uint64_t credential_due_ms(const struct tt_view *view, const char *from, const char *to)
{
    return (credential_time_ms(view, from) + 2 * credential_time_ms(view, to)) / 3;
}

/* Accessors of a request that handlers share: object keys, the decoded body, error causes. */
#include "api/serve/request.h"

#include "api/serve/worker.h"
#include "lib/yaml/yaml.h"
#include "model/object/protobuf.h"

int api_no_memory(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

struct tt_object_ref api_ref(const struct api_request *rq, struct tt_str name)
{
    const struct tt_kind *kind = tt_kind_stored(rq->kind);
    return (struct tt_object_ref){kind->group, kind->plural, rq->path.ns, name};
}

int api_object_key(struct api_request *rq, struct tt_str name, struct tt_str *ret_key,
                   struct tt_err *err)
{
    struct tt_buf *buf = &rq->worker->key;
    tt_buf_reset(buf);
    struct tt_object_ref ref = api_ref(rq, name);
    int r = tt_key_object(buf, &ref, err);
    if (r) {
        return r;
    }
    char *copy = tt_buf_ok(buf) ? tt_arena_strndup(rq->arena, buf->ptr, buf->len) : NULL;
    if (!copy) {
        return api_no_memory(err);
    }
    *ret_key = tt_str(copy, buf->len);
    return TT_OK;
}

bool api_is_dry_run(const struct api_request *rq)
{
    return rq->query.dry_run.len > 0;
}

/* Media types are compared without their parameters. */
static struct tt_str media_type(struct tt_str content_type)
{
    struct tt_str type;
    if (!tt_str_cut(&content_type, ';', &type)) {
        return TT_STR("");
    }
    return tt_str_trim(type);
}

int api_yaml_json(struct api_request *rq, struct tt_str *ret_json, struct tt_err *err)
{
    struct tt_yaml_document document = {.root = NULL};
    struct tt_err why;
    TT_AUTO_BUF struct tt_buf json;
    tt_err_init(&why);
    tt_buf_init(&json, TT_JSON_SIZE_MAX);
    if (rq->http->body.len > TT_OBJECT_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a YAML body must not exceed %d MiB",
                       TT_OBJECT_SIZE_MAX >> 20);
    }
    /* Short bodies with aliases would fill the worker's scratch arena for other requests. */
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, API_SCRATCH_SIZE_MAX);
    tt_arena_hold_secret(arena);
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, rq->http->body);
    tt_yaml_use_kubernetes_dialect(yaml, !tt_str_eq_c(rq->query.field_validation, "Strict"));
    int r = tt_yaml_next(yaml, &document, &why);
    if (r) {
        return TT_FAIL(err, r, "error decoding YAML: error converting YAML to JSON: yaml: line %s",
                       tt_err_cause(&why));
    }
    if (document.root != NULL) {
        tt_json_mut_write(&json, document.root);
    }
    char *copy = tt_buf_ok(&json) ? tt_arena_strndup(rq->arena, json.ptr, json.len) : NULL;
    *ret_json = tt_str(copy, json.len);
    return copy != NULL ? TT_OK : api_no_memory(err);
}

int api_body_json(struct api_request *rq, struct tt_str *ret_json, struct tt_err *err)
{
    struct tt_str type = media_type(rq->http->content_type);
    struct tt_str body = rq->http->body;
    if (rq->subject.kind == TT_SUBJECT_ANONYMOUS) {
        /* No CPU share applies, and YAML aliases expand a few hundred bytes to megabytes. */
        *ret_json = body;
        return type.len == 0 || tt_str_eq_c(type, "application/json")
                   ? TT_OK
                   : TT_FAIL(err, TT_EMEDIATYPE,
                             "the body of an unauthenticated request must be application/json");
    }
    if (tt_str_eq_c(type, "application/vnd.kubernetes.protobuf") ||
        (type.len == 0 && tt_proto_body_is(body))) {
        TT_AUTO_BUF struct tt_buf json;
        tt_buf_init(&json, TT_JSON_SIZE_MAX);
        int r = tt_proto_body_to_json(rq->kinds, body, &json, err);
        if (r) {
            return r;
        }
        char *copy = tt_buf_ok(&json) ? tt_arena_strndup(rq->arena, json.ptr, json.len) : NULL;
        if (!copy) {
            return api_no_memory(err);
        }
        *ret_json = tt_str(copy, json.len);
        return TT_OK;
    }
    if (tt_str_eq_c(type, "application/yaml")) {
        return api_yaml_json(rq, ret_json, err);
    }
    if (type.len > 0 && !tt_str_eq_c(type, "application/json")) {
        return TT_FAIL(err, TT_EMEDIATYPE,
                       "the body of the request was in an unknown format - accepted media types "
                       "include: application/json, application/yaml, "
                       "application/vnd.kubernetes.protobuf");
    }
    *ret_json = body;
    return TT_OK;
}

struct tt_issues *api_request_causes(struct api_request *rq)
{
    struct tt_issues *causes = tt_arena_alloc(rq->arena, sizeof *causes);
    if (causes) {
        tt_issues_init(causes, rq->arena);
        rq->causes = causes;
    }
    return causes;
}

int api_check_body(struct api_request *rq, const char *type_name, yyjson_mut_doc *doc,
                   enum tt_field_validation validation, struct tt_err *err)
{
    const struct tt_type *type = tt_kinds_type(rq->kinds, tt_str_c(type_name));
    const char *dot = strrchr(type_name, '.');
    TT_ASSERT(type != NULL && dot != NULL);
    int r = tt_type_adopt(type, doc, validation, &rq->warnings, err);
    if (r) {
        return TT_WRAP(err, r, "the body cannot be handled as a %s", dot + 1);
    }
    struct tt_str kind = tt_json_mut_get_str(yyjson_mut_doc_get_root(doc), "kind");
    if (kind.len > 0 && !tt_str_eq_c(kind, dot + 1)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the kind in the data (%.*s) does not match the expected kind (%s)",
                       TT_STR_ARG(tt_str_head(kind, 80)), dot + 1);
    }
    struct tt_str ns = tt_json_mut_get_str(yyjson_mut_doc_get_root(doc), "metadata.namespace");
    if (ns.len > 0 && !tt_str_eq(ns, rq->path.ns)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the namespace of the provided object does not match the namespace sent on "
                       "the request");
    }
    return TT_OK;
}

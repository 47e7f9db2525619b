/* Webhooks receive the subresource's Kubernetes options object, built from the query parameters
 * with the types of its fields. */
#include "api/routes/pods/connect.h"

#include "lib/http/uri.h"

enum member_type { TEXT, FLAG, STRINGS, NUMBERS };
static const struct {
    const char *name; /* of both the query parameter and the field */
    enum member_type type;
} members[] = {{"stdin", FLAG},     {"stdout", FLAG},     {"stderr", FLAG},   {"tty", FLAG},
               {"container", TEXT}, {"command", STRINGS}, {"ports", NUMBERS}, {"path", TEXT}};

static yyjson_mut_val *list_of(yyjson_mut_doc *doc, yyjson_mut_val *options, struct tt_str name)
{
    yyjson_mut_val *list = tt_json_member(options, name);
    if (list == NULL) {
        list = yyjson_mut_arr(doc);
        list = list != NULL && tt_json_put(doc, options, name, list) ? list : NULL;
    }
    return list;
}

static bool add_numbers(yyjson_mut_doc *doc, yyjson_mut_val *list, struct tt_str rest)
{
    struct tt_str text;
    int64_t number = 0;
    while (rest.len > 0 && tt_str_cut(&rest, ',', &text)) {
        if (tt_str_to_i64(text, &number) && !yyjson_mut_arr_add_sint(doc, list, number)) {
            return false;
        }
    }
    return true;
}

static bool put(yyjson_mut_doc *doc, yyjson_mut_val *options, const struct tt_query_param *param,
                enum member_type type)
{
    yyjson_mut_val *list;
    switch (type) {
    case TEXT:
        return tt_json_put_str(doc, options, param->name, param->value);
    case FLAG:
        return tt_json_put(doc, options, param->name,
                           yyjson_mut_bool(doc, tt_str_eq_nocase(param->value, TT_STR("true")) ||
                                                    tt_str_eq_c(param->value, "1")));
    case STRINGS:
        list = list_of(doc, options, param->name);
        return list != NULL &&
               yyjson_mut_arr_add_strncpy(doc, list, param->value.ptr, param->value.len);
    case NUMBERS:
    default:
        list = list_of(doc, options, param->name);
        return list != NULL && add_numbers(doc, list, param->value);
    }
}

static int read_options(struct api_request *rq, yyjson_mut_doc *doc, yyjson_mut_val *options,
                        struct tt_err *err)
{
    struct tt_query query;
    int r = tt_query_parse(rq->http->query, rq->arena, &query, err);
    for (uint32_t i = 0; r == TT_OK && i < query.count; i++) {
        for (size_t k = 0; k < sizeof members / sizeof members[0]; k++) {
            if (tt_str_eq_c(query.param[i].name, members[k].name) &&
                !put(doc, options, &query.param[i], members[k].type)) {
                return api_no_memory(err);
            }
        }
    }
    return r;
}

int api_connect_review(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_subresource *sub = tt_kind_subresource(rq->kind, rq->path.subresource);
    yyjson_mut_doc *doc = tt_json_new(rq->arena);
    yyjson_mut_val *options = doc != NULL ? yyjson_mut_obj(doc) : NULL;
    TT_ASSERT(sub != NULL);
    if (api_is_dry_run(rq)) { /* admission would treat a real session as a dry run */
        return TT_FAIL(err, TT_EBADREQUEST, "dryRun is not supported");
    }
    if (options == NULL || !tt_json_put_str(doc, options, TT_STR("kind"), sub->kind) ||
        !tt_json_put_str(doc, options, TT_STR("apiVersion"), rq->kind->api_version)) {
        return api_no_memory(err);
    }
    /* A proxied request's query belongs to the backend. */
    int r = rq->path.is_proxied ? TT_OK : read_options(rq, doc, options, err);
    if (r == TT_OK && rq->path.rest.len > 0 &&
        !tt_json_put_str(doc, options, TT_STR("path"), rq->path.rest)) {
        return api_no_memory(err);
    }
    struct tt_review review = {.operation = TT_REVIEW_CONNECT,
                               .kind = rq->kind,
                               .subresource = rq->path.subresource,
                               .ns = rq->path.ns,
                               .name = rq->path.name,
                               .body_kind = sub->kind,
                               .body_version = rq->kind->api_version,
                               .doc = doc,
                               .object = options};
    return r ? r : api_reviews_connect(rq, version, &review, err);
}

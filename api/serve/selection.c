/* Happy path: parse the query's selectors, and compute the collection's key range. A selector that
 * matches everything counts as absent, so that objects need not be parsed. */
#include "api/serve/selection.h"

#include "api/auth/recreation.h"
#include "api/serve/worker.h"
#include "model/crd/conversion.h"

/* Restricts a watch of RESOURCE/NAME to that name, in addition to the query's selectors. */
static int require_name(struct api_request *rq, struct tt_err *err)
{
    static const char path[] = "metadata.name";
    struct tt_str name = api_selectors_exact(rq, path);
    if (tt_str_eq(name, rq->path.name)) {
        return TT_OK;
    }
    if (name.len > 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "fieldSelector metadata.name doesn't match requested name");
    }
    int r = tt_field_selector_require(rq->arena, rq->fields, path, rq->path.name, &rq->fields);
    return r ? api_no_memory(err) : TT_OK;
}

int api_selectors_parse(struct api_request *rq, struct tt_err *err)
{
    if (rq->verb != TT_VERB_LIST && rq->verb != TT_VERB_WATCH &&
        rq->verb != TT_VERB_DELETECOLLECTION) {
        return TT_OK;
    }
    int r = tt_label_selector_parse(rq->arena, rq->query.label_selector, &rq->labels, err);
    if (r == TT_OK) {
        r = tt_field_selector_parse(rq->arena, rq->query.field_selector, &rq->fields, err);
    }
    return r == TT_OK && rq->path.name.len > 0 ? require_name(rq, err) : r;
}

struct tt_str api_selectors_exact(const struct api_request *rq, const char *path)
{
    struct tt_str value = TT_STR("");
    return rq->fields && tt_field_selector_exact(rq->fields, path, &value) ? value : TT_STR("");
}

bool api_selectors_all(const struct api_request *rq)
{
    return tt_label_selector_empty(rq->labels) && tt_field_selector_empty(rq->fields);
}

bool api_selectors_match(const struct api_request *rq, yyjson_val *object)
{
    return tt_label_selector_imatch(rq->labels, tt_json_get(object, "metadata.labels")) &&
           tt_field_selector_match(rq->fields, object);
}

/* Skips executions of other state machines with a cheap text search. StateMachine names never
 * contain escapes. */
static bool mentions_machine(const struct api_request *rq, struct tt_str text)
{
    struct tt_str machine = api_selectors_exact(rq, "spec.stateMachine");
    return machine.len == 0 || !tt_str_eq_c(rq->kind->group, "workflow.tutti.dev") ||
           tt_str_find_str(text, machine) >= 0;
}

bool api_selectors_match_text(struct api_request *rq, struct tt_str text)
{
    if (api_selectors_all(rq)) {
        return true;
    }
    if (!mentions_machine(rq, text)) {
        return false;
    }
    yyjson_val *root = tt_versions_read(rq->kind, rq->worker->scratch, text);
    return root != NULL && api_selectors_match(rq, root);
}

int api_collection_range(struct api_request *rq, struct api_range *ret_range, struct tt_err *err)
{
    struct tt_buf *buf = &rq->worker->key;
    struct tt_object_ref ref = api_ref(rq, TT_STR(""));
    tt_buf_reset(buf);
    int r = tt_key_list_prefix(buf, &ref, err);
    if (r) {
        return r;
    }
    char *from = tt_arena_strndup(rq->arena, buf->ptr, buf->len);
    struct api_range range = {.from = tt_str(from, buf->len)};
    if (!from) {
        return api_no_memory(err);
    }
    tt_buf_reset(buf);
    tt_key_prefix_end(range.from, buf);
    char *to = tt_arena_strndup(rq->arena, buf->ptr, buf->len);
    range.to = tt_str(to, buf->len);
    *ret_range = range;
    return to ? TT_OK : api_no_memory(err);
}

bool api_revision_is_hidden(struct api_request *rq, struct tt_version *version, uint64_t revision)
{
    if (!tt_namespace_is_newer(version, rq->path.ns, revision)) {
        return false;
    }
    const struct tt_auth_request everywhere = {.access = rq->path.access,
                                               .verb = rq->verb,
                                               .path = rq->http->path,
                                               .group = rq->path.group,
                                               .resource = rq->path.resource};
    const struct tt_auth_basis basis = {version, api_rbac_index(rq->worker)};
    return tt_authorize(&rq->subject, &everywhere, &basis, NULL, NULL) != TT_OK;
}

/* Responds to a Stack's request for a provider's plan (model/stack/provider/plan.h). The request is
 * served by a refresh with the proposed arguments, whose pending action is never applied. */
#include "lib/json/build.h"
#include "model/stack/provider/plan.h"
#include "reconciler/terraform/resource.h"

static yyjson_val *parse_annotation(const struct resource_pass *res, const char *name)
{
    struct tt_str text = tt_managed_annotation(res->view.root, name);
    yyjson_doc *doc = NULL;
    return text.len > 0 && tt_json_read(res->pass->arena, text, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

yyjson_val *resource_plan_request(const struct resource_pass *res)
{
    yyjson_val *request = parse_annotation(res, TT_PLAN_REQUEST);
    struct tt_str id = tt_json_get_str(request, "id");
    bool is_open = id.len > 0 && yyjson_is_obj(yyjson_obj_get(request, "arguments")) &&
                   !res->state.is_deleting &&
                   !tt_str_eq(id, tt_json_get_str(parse_annotation(res, TT_PLAN_RESPONSE), "id"));
    return is_open ? request : NULL;
}

bool resource_propose(struct resource_pass *res, yyjson_val *request)
{
    static const char *const from[] = {"id", "arguments", "mayReplace"};
    static const char *const to[] = {"proposal", "arguments", "mayReplace"};
    bool ok = true;
    for (size_t i = 0; ok && i < sizeof from / sizeof from[0]; i++) {
        yyjson_val *value = yyjson_obj_get(request, from[i]);
        ok = value == NULL || tt_json_set(res->object.doc, res->request, to[i],
                                          yyjson_val_mut_copy(res->object.doc, value));
    }
    return ok;
}

int resource_respond(struct resource_pass *res, yyjson_val *request, struct tt_str error,
                     struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_mut_doc *doc = res->object.doc;
    struct tt_str id = tt_json_get_str(request, "id");
    bool is_served = tt_str_eq(id, tt_json_get_str(res->run.request, "proposal"));
    if (is_served && res->is_provider_changed && res->state.exists) {
        is_served = false;
        error = resource_provider_message(res);
    }
    yyjson_mut_val *response = TT_JSON_BUILD(
        doc, "{id: %, time: %, applies: %, plan: %?, error: %?}", TT_IN(id),
        TT_IN(yyjson_mut_uint(doc, res->pass->now_ms)), TT_IN(yyjson_mut_sint(doc, res->applies)),
        TT_IN(yyjson_obj_get(is_served ? res->run.result : NULL, "plan")), TT_IN(error));
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    if (response != NULL) {
        tt_json_mut_write(&text, response);
    }
    return response != NULL && tt_buf_ok(&text) &&
                   tt_json_put_str(doc, tt_json_mut_get(res->object.root, "metadata.annotations"),
                                   TT_STR(TT_PLAN_RESPONSE), tt_buf_view(&text))
               ? tt_pass_update(res->pass, &res->view, &res->object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the provider's plan");
}

bool resource_has_stack(const struct resource_pass *res)
{
    struct tt_object_ref stack = {.group = TT_STR(TT_STACK_GROUP),
                                  .resource = TT_STR(TT_STACK_PLURAL),
                                  .name = tt_stack_mark(res->view.root)};
    const struct tt_stack_world world = {.version = res->pass->version};
    return tt_str_cut(&stack.name, '/', &stack.ns) && stack.name.len > 0 &&
           tt_world_item(&world, &stack) != NULL;
}

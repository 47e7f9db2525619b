/* Only a well-formed response of an API server shows that an object or a kind is missing. */
#include "agent/site/response.h"

#include "lib/json/find.h"
#include "lib/json/issues.h"

enum { ARENA_CHUNK = 32 << 10 };

yyjson_val *response_parse(struct tt_arena *arena, struct tt_str response)
{
    yyjson_doc *doc = NULL;
    return response.len > 0 && tt_json_read(arena, response, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

struct tt_str response_compact(struct tt_str response, struct tt_buf *buf)
{
    enum { ESCAPED_SIZE_MAX = 6 * TT_JSON_SIZE_MAX, SCRATCH_MAX = 128 << 20 };
    if (response.len <= TT_JSON_SIZE_MAX) {
        return response;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(ARENA_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(scratch);
    if (tt_json_read_large(scratch, response, ESCAPED_SIZE_MAX, &doc, NULL) != TT_OK) {
        return response;
    }
    tt_json_write(buf, yyjson_doc_get_root(doc));
    return tt_buf_ok(buf) ? tt_buf_view(buf) : response;
}

bool response_is_object(struct tt_arena *arena, struct tt_str response)
{
    /* The search avoids parsing a large object twice, but requires compact JSON. */
    return tt_json_find_str(response, TT_STR("metadata"), TT_STR("name")).len > 0 ||
           tt_json_get_str(response_parse(arena, response), "metadata.name").len > 0;
}

bool response_is_not_found(struct tt_arena *arena, int status, struct tt_str response)
{
    return status == 404 &&
           tt_str_eq_c(tt_json_get_str(response_parse(arena, response), "kind"), "Status");
}

/* Returns the first item of the array whose `field` is `value`, or NULL. */
static yyjson_val *find_item(yyjson_val *array, const char *field, const char *value)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(array);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        if (tt_str_eq_c(tt_json_get_str(item, field), value)) {
            return item;
        }
    }
    return NULL;
}

bool response_reports_pause(struct tt_arena *arena, struct tt_str response)
{
    return find_item(tt_json_get(response_parse(arena, response), "details.causes"), "reason",
                     tt_issue_reason(TT_ISSUE_PAUSED)) != NULL;
}

bool response_is_tutti(struct tt_arena *arena, struct tt_str response)
{
    return tt_str_eq_c(tt_json_get_str(response_parse(arena, response), "groupVersion"),
                       "site.tutti.dev/v1");
}

bool response_lacks_resource(struct tt_arena *arena, struct tt_str response,
                             const struct tt_api_resource *resource)
{
    yyjson_val *resources = yyjson_obj_get(response_parse(arena, response), "resources");
    return yyjson_is_arr(resources) && find_item(resources, "name", resource->resource) == NULL;
}

bool response_lacks_version(struct tt_arena *arena, struct tt_str response,
                            const struct tt_api_resource *resource)
{
    yyjson_val *groups = yyjson_obj_get(response_parse(arena, response), "groups");
    yyjson_val *versions = yyjson_obj_get(find_item(groups, "name", resource->group), "versions");
    return yyjson_is_arr(groups) && find_item(versions, "version", resource->version) == NULL;
}

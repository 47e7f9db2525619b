/* A request names a Secret in a member "secret", either as {namespace, name} or as a name beside an
 * optional "namespace". Members that hold a user's own data are not searched, so that the user
 * cannot forge a read. */
#include "model/audit/secrets.h"

#include "model/kinds/workflow/resource.h"

enum { DEPTH_MAX = 4 };

struct search {
    struct tt_str ns;
    void (*found)(void *ctx, struct tt_str ns, struct tt_str name);
    void *ctx;
};

static void report(const struct search *search, yyjson_val *holder, struct tt_str name)
{
    struct tt_str ns = tt_json_get_str(holder, "namespace");
    if (name.len > 0) {
        search->found(search->ctx, ns.len > 0 ? ns : search->ns, name);
    }
}

static void search_in(const struct search *search, yyjson_val *value, unsigned depth)
{
    yyjson_val *key, *part;
    size_t i, count;
    if (depth == DEPTH_MAX) {
        return;
    }
    yyjson_arr_foreach(value, i, count, part)
    {
        search_in(search, part, depth + 1);
    }
    yyjson_obj_foreach(value, i, count, key, part)
    {
        if (yyjson_equals_str(key, "secret") || yyjson_equals_str(key, "secretRef")) {
            report(search, value, tt_json_str_of(part));
            report(search, part, tt_json_get_str(part, "name"));
        } else if (!yyjson_equals_str(key, "input") && !yyjson_equals_str(key, "arguments") &&
                   !yyjson_equals_str(key, "configuration")) {
            search_in(search, part, depth + 1);
        }
    }
}

void tt_request_secrets(yyjson_val *request, struct tt_str ns,
                        void (*found)(void *ctx, struct tt_str ns, struct tt_str name), void *ctx)
{
    const struct search search = {ns, found, ctx};
    struct tt_str arn = tt_json_get_str(request, "input.Authentication.ConnectionArn");
    search_in(&search, request, 0);
    report(&search, request, tt_connection_secret(arn));
    report(&search, request, tt_json_get_str(request, "importSecret"));
}

/* A site is another cluster with its own administrators. It may read the objects addressed to it
 * and report their status. It cannot see other sites or write anything but status.
 *
 * Happy path: the kind's entry in model/object/strategy.c selects the rule, which compares the
 * site's name with the name or namespace of the object. */
#include "api/auth/site.h"

#include "model/object/strategy.h"

static bool is_own_namespace(struct tt_str site, struct tt_str ns)
{
    struct tt_str prefix = TT_STR(TT_SITE_NAMESPACE);
    return tt_str_starts(ns, prefix) && tt_str_eq(tt_str_skip(ns, prefix.len), site);
}

/* The link subresource carries the hub's requests and the site's responses. */
static bool is_link(const struct tt_auth_request *request)
{
    return tt_str_eq_c(request->subresource, "link") &&
           (request->verb == TT_VERB_GET || request->verb == TT_VERB_CREATE);
}

/* Allows reading the objects, and reading and writing their status. */
static bool is_read_or_status(const struct tt_auth_request *request)
{
    bool is_status = tt_str_eq_c(request->subresource, "status");
    switch (request->verb) {
    case TT_VERB_GET:
    case TT_VERB_LIST:
    case TT_VERB_WATCH:
        return is_status || request->subresource.len == 0;
    case TT_VERB_UPDATE:
    case TT_VERB_PATCH:
        return is_status;
    case TT_VERB_CREATE:
    case TT_VERB_DELETE:
    case TT_VERB_DELETECOLLECTION:
    case TT_VERB_COUNT:
    default:
        return false;
    }
}

bool auth_site_allowed(struct tt_str site, const struct tt_auth_request *request)
{
    TT_ASSERT(site.len > 0);
    struct tt_str name = request->name.len > 0 ? request->name : request->selector_name;
    switch (tt_strategy_of(request->group, request->resource)->sites) {
    case TT_SITE_SELF:
        return (is_read_or_status(request) || is_link(request)) && tt_str_eq(name, site);
    case TT_SITE_DELIVERIES:
        return is_read_or_status(request) && is_own_namespace(site, request->ns);
    case TT_SITE_NOTHING:
    case TT_SITE_COUNT:
    default:
        return false;
    }
}

#include "api/routes/objects/list_revision.h"

static int check_match(const struct api_query *query, bool exact, struct tt_err *err)
{
    struct tt_str match = query->resource_version_match;
    if (match.len == 0) {
        return TT_OK;
    }
    if (!exact && !tt_str_eq_c(match, "NotOlderThan")) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "resourceVersionMatch: Unsupported value: \"%.*s\": supported values: "
                       "\"Exact\", \"NotOlderThan\"",
                       TT_STR_ARG(match));
    }
    if (query->resource_version.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "resourceVersionMatch: Forbidden: resourceVersionMatch is "
                       "forbidden unless resourceVersion is provided");
    }
    if (exact && query->revision == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "resourceVersionMatch: Forbidden: resourceVersionMatch "
                       "\"Exact\" is forbidden for resourceVersion \"0\"");
    }
    return TT_OK;
}

int api_list_revision(const struct api_query *query, uint64_t *ret_revision, struct tt_err *err)
{
    bool has_match = query->resource_version_match.len > 0;
    bool exact = tt_str_eq_c(query->resource_version_match, "Exact");
    if (query->continue_token.len > 0 && (has_match || query->revision > 0)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "specifying resource version is not allowed when using continue");
    }
    bool legacy_exact = !has_match && query->limit > 0;
    *ret_revision = exact || legacy_exact ? query->revision : 0;
    if (query->newest_first && *ret_revision > 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "newestFirst cannot list a past revision: omit resourceVersion");
    }
    return check_match(query, exact, err);
}

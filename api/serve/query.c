/* Happy path: split at '&' and '=', and look up the name in a table that gives the value's type and
 * destination. Failure: an invalid value is reported with its parameter's name. */
#include "api/serve/query.h"

#include "lib/http/uri.h"
#include "model/schema/quantity.h"

enum param_type { PARAM_STR, PARAM_U64, PARAM_BOOL, PARAM_DURATION };
enum { QUERY_PARAMS_MAX = 64, NO_MEMBER = UINT16_MAX, NS_PER_MS = 1000000 };

struct param {
    struct tt_str name;   /* as in the URL; static */
    enum param_type type; /* type of the member */
    uint16_t offset;      /* of the value in struct api_query */
    uint16_t flag_offset; /* of its presence flag, or NO_MEMBER */
};
#define PARAM(text, kind, member)                                                                  \
    {                                                                                              \
        {(text), sizeof(text) - 1}, kind, (uint16_t)offsetof(struct api_query, member), NO_MEMBER  \
    }
#define PARAM_FLAG(text, kind, member, flag)                                                       \
    {                                                                                              \
        {(text), sizeof(text) - 1}, kind, (uint16_t)offsetof(struct api_query, member),            \
            (uint16_t)offsetof(struct api_query, flag)                                             \
    }

static const struct param params[] = {
    PARAM("labelSelector", PARAM_STR, label_selector),
    PARAM("fieldSelector", PARAM_STR, field_selector),
    PARAM("resourceVersion", PARAM_STR, resource_version),
    PARAM("resourceVersionMatch", PARAM_STR, resource_version_match),
    PARAM("continue", PARAM_STR, continue_token),
    PARAM("dryRun", PARAM_STR, dry_run),
    PARAM("fieldManager", PARAM_STR, field_manager),
    PARAM("fieldValidation", PARAM_STR, field_validation),
    PARAM("propagationPolicy", PARAM_STR, propagation_policy),
    PARAM("includeObject", PARAM_STR, include_object),
    PARAM("container", PARAM_STR, container),
    PARAM("sinceTime", PARAM_STR, since_time),
    PARAM("hash", PARAM_STR, hash),
    PARAM("ID", PARAM_STR, lock_id),
    PARAM("plannedAt", PARAM_U64, planned_at),
    PARAM("limit", PARAM_U64, limit),
    PARAM("timeoutSeconds", PARAM_U64, timeout_s),
    PARAM("timeout", PARAM_DURATION, timeout_ms),
    PARAM_FLAG("gracePeriodSeconds", PARAM_U64, grace_period_s, has_grace_period),
    PARAM("tailLines", PARAM_U64, tail_lines),
    PARAM("sinceSeconds", PARAM_U64, since_seconds),
    PARAM("limitBytes", PARAM_U64, limit_bytes),
    PARAM("watch", PARAM_BOOL, watch),
    PARAM("allowWatchBookmarks", PARAM_BOOL, bookmarks),
    PARAM("omitStatusChanges", PARAM_BOOL, omit_status_changes),
    PARAM("newestFirst", PARAM_BOOL, newest_first),
    PARAM("follow", PARAM_BOOL, follow),
    PARAM("timestamps", PARAM_BOOL, timestamps),
    PARAM("previous", PARAM_BOOL, previous),
    PARAM("verbose", PARAM_BOOL, verbose),
    PARAM("force", PARAM_BOOL, force),
    PARAM("reverse", PARAM_BOOL, reverse),
    PARAM_FLAG("sendInitialEvents", PARAM_BOOL, send_initial_events, has_send_initial_events),
    PARAM_FLAG("orphanDependents", PARAM_BOOL, orphan_dependents, has_orphan_dependents),
};
enum { PARAM_COUNT = sizeof params / sizeof params[0] };

int api_percent_decode(struct tt_arena *arena, struct tt_str text, bool is_query,
                       struct tt_str *ret_text, struct tt_err *err)
{
    if (!memchr(text.ptr ? text.ptr : "", '%', text.len) &&
        !(is_query && memchr(text.ptr ? text.ptr : "", '+', text.len))) {
        *ret_text = text;
        return TT_OK;
    }
    char *out = tt_arena_alloc(arena, text.len);
    if (!out) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request URL is too large");
    }
    ptrdiff_t size = tt_uri_decode(text, is_query, out, text.len);
    struct tt_str decoded = tt_str(out, size < 0 ? 0 : (size_t)size);
    if (size < 0 || !tt_utf8_valid(decoded)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the request URL has an invalid escape");
    }
    *ret_text = decoded;
    return TT_OK;
}

/* Parses a non-negative Go duration; an empty value means no timeout. Rounds up to milliseconds,
 * because 0 also means no timeout. */
static bool parse_timeout(struct tt_str text, uint64_t *ret_ms)
{
    int64_t ns = 0;
    if (text.len > 0 && (!tt_duration_parse(text, &ns) || ns < 0)) {
        return false;
    }
    *ret_ms = ((uint64_t)ns + NS_PER_MS - 1) / NS_PER_MS;
    return true;
}

/* Ignores case, because the Python client sends "True". */
static bool parse_bool(struct tt_str text, bool *ret)
{
    if (tt_str_eq_nocase(text, TT_STR("true")) || tt_str_eq_c(text, "1") || text.len == 0) {
        *ret = true;
        return true;
    }
    *ret = false;
    return tt_str_eq_nocase(text, TT_STR("false")) || tt_str_eq_c(text, "0");
}

static int store(const struct param *param, struct tt_str value, struct api_query *query,
                 struct tt_err *err)
{
    char *target = (char *)query + param->offset;
    uint64_t number = 0;
    bool flag = false;
    bool ok = true;
    switch (param->type) {
    case PARAM_STR:
        memcpy(target, &value, sizeof value);
        break;
    case PARAM_U64:
        ok = tt_str_to_u64(value, &number) && number <= INT64_MAX;
        memcpy(target, &number, sizeof number);
        break;
    case PARAM_DURATION:
        ok = parse_timeout(value, &number);
        memcpy(target, &number, sizeof number);
        break;
    case PARAM_BOOL:
        ok = parse_bool(value, &flag);
        memcpy(target, &flag, sizeof flag);
        break;
    default:
        break;
    }
    if (!ok && param->type == PARAM_DURATION) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid timeout specified in the request URL: \"%.*s\"", TT_STR_ARG(value));
    }
    if (!ok) {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid value \"%.*s\" of query parameter %.*s",
                       TT_STR_ARG(value), TT_STR_ARG(param->name));
    }
    if (param->flag_offset != NO_MEMBER) {
        bool given = true;
        memcpy((char *)query + param->flag_offset, &given, sizeof given);
    }
    return TT_OK;
}

/* Parser state. */
struct pairs {
    struct tt_arena *arena;         /* holds decoded names and values */
    uint64_t seen;                  /* one bit per entry of params */
    struct tt_str raw[PARAM_COUNT]; /* undecoded value; valid if seen */
};

/* Rejects conflicting duplicates, because a proxy or auditor might use the other value. */
static int check_repeated(const struct pairs *pairs, size_t i, struct tt_str value,
                          struct tt_err *err)
{
    if (tt_str_eq(pairs->raw[i], value)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "query parameter %.*s is specified twice with different values",
                   TT_STR_ARG(params[i].name));
}

static int parse_one(struct pairs *pairs, struct tt_str pair, struct api_query *query,
                     struct tt_err *err)
{
    struct tt_str name = TT_STR_NONE;
    struct tt_str value = pair;
    if (!tt_str_cut(&value, '=', &name)) {
        return TT_OK;
    }
    int r = api_percent_decode(pairs->arena, name, true, &name, err);
    for (size_t i = 0; r == TT_OK && i < PARAM_COUNT; i++) {
        if (!tt_str_eq(params[i].name, name)) {
            continue;
        }
        if (pairs->seen & (UINT64_C(1) << i)) {
            return check_repeated(pairs, i, value, err);
        }
        pairs->seen |= UINT64_C(1) << i;
        pairs->raw[i] = value;
        struct tt_str decoded = TT_STR_NONE;
        r = api_percent_decode(pairs->arena, value, true, &decoded, err);
        return r ? r : store(&params[i], decoded, query, err);
    }
    return r;
}

static int parse_pairs(struct tt_arena *arena, struct tt_str query, struct api_query *result,
                       struct tt_err *err)
{
    _Static_assert(PARAM_COUNT <= 64, "one bit per parameter");
    struct pairs pairs = {.arena = arena};
    struct tt_str pair = TT_STR_NONE;
    unsigned count = 0;
    while (query.len > 0 && tt_str_cut(&query, '&', &pair)) {
        if (++count > QUERY_PARAMS_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST, "more than %d query parameters", QUERY_PARAMS_MAX);
        }
        int r = parse_one(&pairs, pair, result, err);
        if (r) {
            return r;
        }
    }
    return TT_OK;
}

int api_query_parse(struct tt_arena *arena, struct tt_str query, struct api_query *ret_query,
                    struct tt_err *err)
{
    struct api_query result = {
        .tail_lines = UINT64_MAX, .since_seconds = UINT64_MAX, .limit_bytes = UINT64_MAX};
    int r = query.len > 0 ? parse_pairs(arena, query, &result, err) : TT_OK;
    if (r) {
        return r;
    }
    if (result.resource_version.len > 0 &&
        !tt_str_to_u64(result.resource_version, &result.revision)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "Invalid value: \"%.*s\": resourceVersion must be a number",
                       TT_STR_ARG(result.resource_version));
    }
    *ret_query = result;
    return TT_OK;
}

/* Validation of CredentialSources, CredentialClaims and CredentialLeases, and what a source
 * grants. */
#include "model/kinds/secrets/credential.h"

#include "model/kinds/secrets/hooks.h"
#include "model/schema/quantity.h"

enum {
    TTL_S_MIN = 3,
    DAY_S = 86400,
    STS_TTL_S_MAX = 3600, /* a session cannot be revoked */
    IDENTIFIER_MAX = 63,  /* PostgreSQL truncates longer names */
    NAMES_MAX = 32,
    DNS_NAME_MAX = 253,
};

bool tt_credential_source_grants(yyjson_val *source, struct tt_str ns)
{
    size_t i, n;
    yyjson_val *item;
    yyjson_arr_foreach(tt_json_get(source, "spec.namespaces"), i, n, item)
    {
        if (tt_str_eq(tt_json_str_of(item), ns) || tt_str_eq_c(tt_json_str_of(item), "*")) {
            return true;
        }
    }
    return false;
}

static bool matches_name(struct tt_str pattern, struct tt_str ns, struct tt_str name)
{
    const struct tt_str variable = TT_STR("{namespace}");
    bool is_wildcard = tt_str_starts(pattern, TT_STR("*."));
    pattern = tt_str_skip(pattern, is_wildcard ? 1 : 0);
    ptrdiff_t at = tt_str_find_str(pattern, variable);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, DNS_NAME_MAX);
    if (at >= 0) {
        tt_buf_str(&text, tt_str_head(pattern, (size_t)at));
        tt_buf_str(&text, ns);
        pattern = tt_str_skip(pattern, (size_t)at + variable.len);
    }
    tt_buf_str(&text, pattern);
    return tt_buf_ok(&text) && (is_wildcard ? tt_str_ends(name, tt_buf_view(&text))
                                            : tt_str_eq(name, tt_buf_view(&text)));
}

bool tt_credential_source_allows_name(yyjson_val *source, struct tt_str ns, struct tt_str name)
{
    size_t i, n;
    yyjson_val *item;
    yyjson_arr_foreach(tt_json_get(source, "spec.pki.allowedNames"), i, n, item)
    {
        if (matches_name(tt_json_str_of(item), ns, name)) {
            return true;
        }
    }
    return false;
}

int64_t tt_credential_seconds(struct tt_str duration)
{
    int64_t ns;
    return duration.len > 0 && tt_duration_parse(duration, &ns) && ns > 0 ? ns / 1000000000 : 0;
}

static int has(yyjson_mut_val *val, const char *name)
{
    return yyjson_mut_obj_get(val, name) != NULL;
}

static int64_t seconds_of(yyjson_mut_val *val, const char *name)
{
    return tt_credential_seconds(tt_json_mut_get_str(val, name));
}

static bool default_source(struct rule_default *ctx, yyjson_mut_val *val)
{
    return !has(val, "postgres") || has(val, "maxTtl") ||
           tt_json_set_str(ctx->doc, val, "maxTtl",
                           seconds_of(val, "ttl") > DAY_S ? tt_json_mut_get_str(val, "ttl")
                                                          : TT_STR("24h0m0s"));
}

static void validate_ttl(struct rule_check *ctx, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    if (has(val, "ttl") && seconds_of(val, "ttl") < TTL_S_MIN) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "ttl", "Invalid value: must be at least %ds",
                   TTL_S_MIN);
    }
}

static void validate_source(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    int64_t ttl_s = seconds_of(val, "ttl");
    validate_ttl(ctx, val, path);
    if (has(val, "postgres") + has(val, "pki") + has(val, "awsSts") != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: must have exactly one of postgres, pki and awsSts");
    }
    if (has(val, "maxTtl") && !has(val, "postgres")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "maxTtl",
                   "Forbidden: only database users can be renewed");
    } else if (has(val, "maxTtl") && seconds_of(val, "maxTtl") < ttl_s) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "maxTtl", "Invalid value: must be at least ttl");
    }
    if (has(val, "awsSts") && (ttl_s < TT_STS_TTL_S_MIN || ttl_s > STS_TTL_S_MAX)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "ttl",
                   "Invalid value: must be between 15m and 1h for awsSts");
    }
    if (tt_json_mut_get_str(val, "postgres.role").len > IDENTIFIER_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "postgres.role",
                   "Invalid value: must be at most %d bytes", IDENTIFIER_MAX);
    }
}

/* Accepts lower-case DNS names with an optional leading "*.". */
static bool is_dns_name(struct tt_str name)
{
    struct tt_str rest = tt_str_skip(name, tt_str_starts(name, TT_STR("*.")) ? 2 : 0), label;
    while (tt_str_cut(&rest, '.', &label)) {
        for (size_t i = 0; i < label.len; i++) {
            char c = label.ptr[i];
            if (!((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-')) {
                return false;
            }
        }
        if (label.len == 0) {
            return false;
        }
    }
    return name.len > 0 && name.len <= DNS_NAME_MAX;
}

static void validate_request(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    size_t i, n;
    yyjson_mut_val *name;
    validate_ttl(ctx, val, path);
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(val, "dnsNames"), i, n, name)
    {
        if (n > NAMES_MAX || !is_dns_name(tt_json_mut_str_of(name))) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "dnsNames",
                       "Invalid value: %s: must be at most %d lower-case DNS names",
                       rule_format_value(ctx, name), NAMES_MAX);
            return;
        }
    }
}

static bool default_claim(struct rule_default *ctx, yyjson_mut_val *val)
{
    struct tt_str name = tt_json_mut_get_str(ctx->root, "metadata.name");
    return has(val, "secretName") || name.len == 0 ||
           tt_json_set_str(ctx->doc, val, "secretName", name);
}

const struct tt_rule kinds_validate_credential[] = {
    {"credentialSource", default_source, validate_source, NULL},
    {"credentialRequest", NULL, validate_request, NULL},
    {"credentialClaim", default_claim, NULL, NULL},
    {.name = NULL},
};

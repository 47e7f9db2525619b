/* Reads AWS credentials from a Secret. Fails if the Secret is incomplete or its endpoint is not
 * allowed. */
#include "reconciler/provider/aws/aws_account.h"

#include "base/egress.h"
#include "lib/redact/redact.h"
#include "reconciler/provider/web_effector.h"

enum { ARENA_CHUNK = 16 << 10, ARENA_MAX = 32 << 20 };

static int read_entry(struct tt_effect_call *call, const char *entry, bool is_required,
                      struct tt_str *ret, struct tt_err *err)
{
    yyjson_val *secret = yyjson_obj_get(call->request, "secret");
    struct tt_str value = TT_STR("");
    int r = tt_effect_secret(call, tt_json_get_str(secret, "namespace"),
                             tt_json_get_str(secret, "name"), tt_str_c(entry), &value, err);
    if (r == TT_ENOTFOUND && !is_required) {
        tt_err_init(err);
        r = TT_OK;
    }
    if (value.len > TT_WEB_EFFECTOR_VALUE_SIZE_MAX) {
        return TT_FAIL(err, TT_EINVALID, "%s of the account's Secret exceeds %d KiB", entry,
                       TT_WEB_EFFECTOR_VALUE_SIZE_MAX >> 10);
    }
    *ret = tt_str_trim(value);
    return r == TT_OK && is_required && ret->len == 0
               ? TT_FAIL(err, TT_EINVALID, "the Secret %.*s has an empty %s",
                         TT_STR_ARG(tt_json_get_str(secret, "name")), entry)
               : r;
}

/* Validates the region, which becomes part of a host name. */
static bool is_region(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (!((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-')) {
            return false;
        }
    }
    return text.len > 0 && text.len <= 32;
}

int aws_account_read(struct tt_effect_call *call, const char *hosts, struct aws_account *account,
                     struct tt_err *err)
{
    account->region = tt_json_get_str(call->request, "region");
    int r = read_entry(call, "accessKeyId", true, &account->key_id, err);
    if (r == TT_OK) {
        r = read_entry(call, "secretAccessKey", true, &account->key, err);
    }
    if (r == TT_OK) {
        r = read_entry(call, "sessionToken", false, &account->session, err);
    }
    if (r == TT_OK) {
        r = read_entry(call, "endpoint", false, &account->endpoint, err);
    }
    if (r == TT_OK) {
        r = read_entry(call, "ca.crt", false, &account->ca_pem, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (!is_region(account->region)) {
        return TT_FAIL(err, TT_EINVALID, "invalid AWS region");
    }
    if (account->endpoint.len > 0 && !tt_egress_allows(account->endpoint, hosts)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the endpoint https://%.*s is not allowed: add the host to the servers' "
                       "--egress option",
                       TT_STR_ARG(tt_egress_host(account->endpoint)));
    }
    return TT_OK;
}

struct tt_str aws_account_redact(const struct aws_account *account, struct tt_arena *arena,
                                 struct tt_str text)
{
    /* The placeholders that emulators accept could match the markup of a response. */
    if (account->session.len < TT_REDACT_CREDENTIAL_SIZE_MIN || text.len < account->session.len) {
        return text;
    }
    TT_AUTO(tt_arena) secrets = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_arena_hold_secret(secrets);
    yyjson_mut_doc *doc = tt_json_new(secrets);
    yyjson_mut_val *values = yyjson_mut_arr(doc);
    return tt_redact_add(doc, values, account->session) ? tt_redact_text(arena, values, text)
                                                        : TT_STR("");
}

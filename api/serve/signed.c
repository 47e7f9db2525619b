/* Happy path: parse the header, look up the access key's Secret and ServiceAccount, verify the
 * signature and build the subject. Nothing is cached, so a deleted key stops working immediately.
 * Failure: the local version may be stale, so an unknown key is rejected only on an up-to-date
 * version. */
#include "api/admission/plugins/access_key.h"
#include "api/auth/signature.h"
#include "api/serve/dialect.h"
#include "api/serve/worker.h"

static int read_key(struct api_request *rq, struct tt_version *version,
                    struct tt_signature *ret_signature, struct tt_access_key *ret_key,
                    struct tt_err *err)
{
    const struct tt_api_config *config = &rq->worker->api->config;
    const struct tt_token_source source = {version, config->sealer, rq->arena,
                                           tt_clock_wall_ms(config->clock)};
    int r = tt_signature_parse(tt_http_request(rq->ex)->authorization, ret_signature, err);
    return r ? r : tt_access_key_read(&source, ret_signature->key_id, ret_key, err);
}

static int identify(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    uint64_t wall_ms = tt_clock_wall_ms(rq->worker->api->config.clock);
    struct tt_signature signature;
    struct tt_access_key key;
    int r = read_key(rq, version, &signature, &key, err);
    r = r ? r : tt_signature_check(&signature, rq->http, key.secret, wall_ms, err);
    if (r) {
        return r;
    }
    if (!api_token_subject(rq->arena, &key.token, &rq->subject)) {
        return api_no_memory(err);
    }
    rq->subject.expires_ms = UINT64_MAX; /* valid as long as its Secret */
    tt_http_authenticate(rq->ex, rq->subject.actor);
    return TT_OK;
}

int api_signature_identify(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    TT_AUTO(tt_version) newest = version ? NULL : tt_store_version(rq->worker->api->config.store);
    int r = identify(rq, version ? version : newest, err);
    if (r == TT_ENOTFOUND && version) {
        r = err->code = TT_EUNAUTHORIZED; /* keep the message about what is missing */
    }
    return r;
}

int api_signature_confirm(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_signature signature;
    struct tt_access_key key;
    int r = read_key(rq, version, &signature, &key, err);
    if (r == TT_ENOTFOUND) {
        r = err->code = TT_EUNAUTHORIZED; /* keep the message about what is missing */
    }
    return r;
}

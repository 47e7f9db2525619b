/* Happy path: header → access key → its Secret and ServiceAccount → signature → subject. Nothing is
 * remembered: a key that is deleted signs no further request. Failure: what this server has may be
 * old, so a key that is not borne out is refused only by a version that is up to date. */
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
    rq->subject.expires_ms = UINT64_MAX; /* with its Secret */
    tt_http_know(rq->ex, rq->subject.actor);
    return TT_OK;
}

int api_signature_identify(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    TT_AUTO(tt_version) newest = version ? NULL : tt_store_version(rq->worker->api->config.store);
    int r = identify(rq, version ? version : newest, err);
    if (r == TT_ENOTFOUND && version) {
        r = err->code = TT_EUNAUTHORIZED; /* what was not found is why */
    }
    return r;
}

int api_signature_confirm(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_signature signature;
    struct tt_access_key key;
    int r = read_key(rq, version, &signature, &key, err);
    if (r == TT_ENOTFOUND) {
        r = err->code = TT_EUNAUTHORIZED; /* what was not found is why */
    }
    return r;
}

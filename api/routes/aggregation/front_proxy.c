/* The CA is stored in two rows. Each worker issues its own client certificate, which exists only in
 * memory, and replaces it every hour, after a clock jump and when the CA changes. */
#include "api/routes/aggregation/front_proxy.h"

#include "api/serve/request.h"
#include "base/json.h"
#include "lib/tls/pki.h"

#define CLIENT_NAME "front-proxy-client"
enum { REISSUE_MS = 3600 * 1000 };

void front_proxy_fini(struct front_proxy_credential *credential)
{
    tt_buf_fini(&credential->cert);
    tt_pki_buf_wipe(&credential->key);
    *credential = (struct front_proxy_credential){.ca_revision = 0};
}

int front_proxy_refresh(struct front_proxy_credential *credential,
                        const struct tt_api_config *config, const struct tt_version *version,
                        struct tt_err *err)
{
    const struct tt_item *cert = tt_version_get(version, TT_STR(FRONT_PROXY_CERT_ROW));
    const struct tt_item *key = tt_version_get(version, TT_STR(FRONT_PROXY_KEY_ROW));
    uint64_t now_ms = tt_clock_wall_ms(config->clock);
    if (cert == NULL || key == NULL || config->sealer == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the cluster has no front-proxy CA yet");
    }
    if (credential->ca_revision == cert->mod_revision &&
        now_ms - credential->issued_ms < REISSUE_MS) {
        return TT_OK;
    }
    const struct tt_pki_subject subject = {.role = TT_IDENTITY_USER, .name = CLIENT_NAME};
    TT_AUTO(tt_pki_ca) ca = NULL;
    struct tt_buf pem;
    tt_buf_init(&pem, TT_PKI_PEM_SIZE_MAX);
    front_proxy_fini(credential);
    int r = config->sealer->unseal(config->sealer, key->key, &key->value, &pem, err);
    if (r == TT_OK) {
        r = tt_pki_ca_from_pem(cert->value.bytes, tt_buf_view(&pem), &ca, err);
    }
    tt_pki_buf_wipe(&pem);
    if (r == TT_OK) {
        r = tt_pki_issue(ca, &subject, now_ms, &credential->cert, &credential->key, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "issue the front-proxy certificate");
    }
    credential->ca_revision = cert->mod_revision;
    credential->issued_ms = now_ms;
    return TT_OK;
}

static struct tt_str keep(struct tt_arena *arena, const struct tt_buf *buf)
{
    return tt_str(tt_arena_strndup(arena, buf->ptr, buf->len), buf->len);
}

int front_proxy_new_ca(const struct tt_api_config *config, struct tt_arena *arena,
                       struct tt_txn_op ret_ops[2], struct tt_err *err)
{
    TT_AUTO(tt_pki_ca) ca = NULL;
    TT_AUTO_BUF struct tt_buf cert = {0};
    TT_AUTO_BUF struct tt_buf sealed;
    struct tt_buf key = {0};
    char *key_id = tt_arena_alloc(arena, TT_SEAL_KEY_ID_SIZE);
    tt_buf_init(&sealed, TT_PKI_PEM_SIZE_MAX);
    int r = key_id != NULL
                ? tt_pki_ca_new("front-proxy", tt_clock_wall_ms(config->clock), 0, &ca, err)
                : api_no_memory(err);
    if (r == TT_OK) {
        r = tt_pki_ca_cert_pem(ca, &cert, err);
    }
    if (r == TT_OK) {
        r = tt_pki_ca_key_pem(ca, &key, err);
    }
    if (r == TT_OK) {
        r = config->sealer->seal(config->sealer, TT_STR(FRONT_PROXY_KEY_ROW), tt_buf_view(&key),
                                 &sealed, key_id, err);
    }
    tt_pki_buf_wipe(&key);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "create the front-proxy CA");
    }
    ret_ops[0] =
        (struct tt_txn_op){.kind = TT_OP_PUT,
                           .key = TT_STR(FRONT_PROXY_CERT_ROW),
                           .value = {.codec = TT_CODEC_RECORD, .bytes = keep(arena, &cert)}};
    ret_ops[1] = (struct tt_txn_op){.kind = TT_OP_PUT,
                                    .key = TT_STR(FRONT_PROXY_KEY_ROW),
                                    .value = {.codec = TT_CODEC_SEALED,
                                              .key_id = tt_str_c(key_id),
                                              .bytes = keep(arena, &sealed)}};
    return ret_ops[0].value.bytes.ptr != NULL && ret_ops[1].value.bytes.ptr != NULL
               ? TT_OK
               : api_no_memory(err);
}

/* client-ca-file is not the cluster's CA: an extension API server would take a node for the user of
 * the same name, and would not know about revocations. */
const char *front_proxy_manifest(struct tt_arena *arena, struct tt_str ca_pem)
{
    TT_AUTO_BUF struct tt_buf ca;
    tt_buf_init(&ca, TT_PKI_PEM_SIZE_MAX);
    tt_json_quote(&ca, ca_pem);
    return tt_arena_printf(arena,
                           "{\"metadata\":{\"name\":\"" FRONT_PROXY_CONFIG
                           "\",\"namespace\":\"kube-system\"},"
                           "\"data\":{\"client-ca-file\":%.*s,"
                           "\"requestheader-allowed-names\":\"[\\\"" CLIENT_NAME "\\\"]\","
                           "\"requestheader-client-ca-file\":%.*s,"
                           "\"requestheader-extra-headers-prefix\":\"[\\\"X-Remote-Extra-\\\"]\","
                           "\"requestheader-group-headers\":\"[\\\"X-Remote-Group\\\"]\","
                           "\"requestheader-username-headers\":\"[\\\"X-Remote-User\\\"]\"}}",
                           TT_STR_ARG(tt_buf_view(&ca)), TT_STR_ARG(tt_buf_view(&ca)));
}

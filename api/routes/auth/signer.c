/* The key file is checked before each use, so every worker signs with a new CA as soon as the file
 * is replaced. If the new files cannot be loaded, the previous CA stays in use. */
#include "api/routes/auth/signer.h"

#include <sys/stat.h>

#include "api/auth/recreation.h"
#include "api/routes/features.h"
#include "api/serve/names.h"
#include "api/serve/worker.h"
#include "base/file.h"
#include "base/intmath.h"
#include "model/kinds/core/server_hosts.h"
#include "model/kinds/core/system_namespace.h"

struct signer {
    struct tt_pki_ca *ca; /* NULL without a CA key */
    struct stat key_file; /* when `ca` was loaded */
};

static int refresh(struct signer *signer, const struct tt_api_config *config, struct tt_err *err)
{
    struct stat file = {0};
    struct tt_pki_ca *ca = NULL;
    if (config->ca_cert_path == NULL || config->ca_key_path == NULL) {
        return TT_OK;
    }
    if (stat(config->ca_key_path, &file) == 0 && file.st_ino == signer->key_file.st_ino &&
        memcmp(&file.st_mtim, &signer->key_file.st_mtim, sizeof file.st_mtim) == 0) {
        return TT_OK;
    }
    int r = tt_pki_ca_load(config->ca_cert_path, config->ca_key_path, &ca, err);
    if (r == TT_OK) {
        tt_pki_ca_free(signer->ca);
        *signer = (struct signer){ca, file};
    }
    return r;
}

struct tt_pki_ca *api_signer(const struct api_request *rq)
{
    struct signer *signer = api_state(rq->worker, &api_signer_feature);
    TT_IGNORE(refresh(signer, &rq->worker->api->config, NULL));
    return signer->ca;
}

int api_no_signer(struct tt_err *err)
{
    return TT_FAIL(err, TT_EUNAVAILABLE, "this server does not sign certificates");
}

int api_sign(struct api_request *rq, struct tt_version *version, struct tt_str csr,
             const struct tt_pki_subject *subject, struct tt_str *ret_pem, struct tt_err *err)
{
    struct tt_buf pem;
    char store_id[TT_STORE_ID_SIZE];
    char hosts[TT_SERVER_HOSTS_SIZE];
    struct tt_pki_subject own = *subject;
    api_store_id(rq->worker->api, version, store_id);
    own.store_id = store_id;
    own.revision = tt_version_revision(version);
    int r = TT_OK;
    if (own.role == TT_IDENTITY_SERVER) {
        r = tt_server_hosts(subject->hosts, hosts, err);
        own.hosts = hosts;
    } else if (own.role == TT_IDENTITY_AGENT && (own.owner == NULL || own.owner[0] == '\0')) {
        r = api_name_owner(rq, version, own.name, &own.owner, err);
    }
    if (r == TT_OK && own.owner != NULL && !tt_namespace_is_system(tt_str_c(own.owner))) {
        own.owner_revision =
            tt_u64_max(own.owner_revision, tt_namespace_revision(version, tt_str_c(own.owner)));
    }
    if (r == TT_OK) {
        r = tt_pki_csr_sign(api_signer(rq), csr, &own,
                            tt_clock_wall_ms(rq->worker->api->config.clock), &pem, err);
    }
    if (r) {
        return r;
    }
    char *copy = tt_arena_strndup(rq->arena, pem.ptr, pem.len);
    *ret_pem = tt_str(copy, pem.len);
    tt_buf_fini(&pem);
    return copy ? TT_OK : api_no_memory(err);
}

int api_ca_bundle(const struct api_request *rq, struct tt_buf *ret_pem, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf own = {0};
    TT_AUTO_BUF struct tt_buf all = {0};
    int r = tt_pki_ca_cert_pem(api_signer(rq), &own, err);
    if (r == TT_OK) {
        r = tt_file_read(rq->worker->api->config.ca_cert_path, TT_PKI_PEM_SIZE_MAX, &all, err);
    }
    return r == TT_OK ? tt_pki_bundle(tt_buf_view(&own), tt_buf_view(&all), ret_pem, err) : r;
}

static int open_signer(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    *ret_state = TT_NEW(struct signer);
    return refresh(*ret_state, &worker->api->config, err);
}

static void free_signer(void *state)
{
    struct signer *signer = state;
    if (signer != NULL) {
        tt_pki_ca_free(signer->ca);
        tt_free(signer);
    }
}

const struct api_feature api_signer_feature = {
    .name = "signer", .open = open_signer, .free = free_signer};

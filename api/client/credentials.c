/* Keeps the newest credential under a lock, so that concurrent requests run a plugin only once. A
 * failed refresh keeps the previous state, and the next request tries again. */
#include "api/client/credentials.h"

#include <openssl/crypto.h>

#include "base/clock.h"
#include "base/file.h"
#include "lib/tls/pki.h"

enum { ARENA_SIZE_MAX = 8 << 20, TOKEN_SIZE_MAX = 64 << 10, PLUGIN_RETRY_MS = 5000 };

/* Wipes and frees *text, and replaces it with a copy of `value`, which may be NULL. */
static void replace(char **text, const char *value)
{
    if (*text != NULL) {
        OPENSSL_cleanse(*text, strlen(*text));
        tt_free(*text);
    }
    *text = value != NULL ? tt_xstrdup(value) : NULL;
}

void tt_credential_fini(struct tt_credential *credential)
{
    tt_tls_context_unref(TT_TAKE(credential->tls));
    replace(&credential->authorization, NULL);
    replace(&credential->cert_pem, NULL);
    replace(&credential->key_pem, NULL);
}

struct tt_credentials *tt_credentials_new(void)
{
    struct tt_credentials *credentials = TT_NEW(struct tt_credentials);
    credentials->arena = tt_arena_new(8192, ARENA_SIZE_MAX);
    tt_arena_hold_secret(credentials->arena);
    credentials->ref_count = 1;
    int r = uv_mutex_init(&credentials->lock);
    TT_ASSERT(r == 0);
    return credentials;
}

struct tt_credentials *tt_credentials_ref(struct tt_credentials *credentials)
{
    uv_mutex_lock(&credentials->lock);
    credentials->ref_count++;
    uv_mutex_unlock(&credentials->lock);
    return credentials;
}

void tt_credentials_unref(struct tt_credentials *credentials)
{
    if (credentials == NULL) {
        return;
    }
    uv_mutex_lock(&credentials->lock);
    bool is_last = --credentials->ref_count == 0;
    uv_mutex_unlock(&credentials->lock);
    if (is_last) {
        tt_credential_fini(&credentials->current);
        uv_mutex_destroy(&credentials->lock);
        tt_arena_free(credentials->arena);
        tt_free(credentials);
    }
}

static int set_authorization(struct tt_credential *current, const char *scheme, struct tt_str value,
                             struct tt_err *err)
{
    value = tt_str_trim(value);
    for (size_t i = 0; i < value.len; i++) {
        if ((unsigned char)value.ptr[i] < ' ') {
            return TT_FAIL(err, TT_EUNAUTHORIZED, "the token contains a control character");
        }
    }
    replace(&current->authorization, NULL);
    if (value.len > 0) {
        current->authorization = tt_xasprintf("%s %.*s", scheme, TT_STR_ARG(value));
    }
    return TT_OK;
}

/* Creates a TLS context, unless the current one already has this certificate. */
static int set_certificate(struct tt_credentials *credentials, const char *cert_pem,
                           const char *key_pem, struct tt_err *err)
{
    struct tt_credential *current = &credentials->current;
    struct tt_tls_client_config config = credentials->tls;
    struct tt_tls_context *tls = NULL;
    if (current->tls != NULL && tt_str_eq_c(tt_str_c(current->cert_pem), cert_pem)) {
        return TT_OK;
    }
    config.cert_pem = cert_pem;
    config.key_pem = key_pem;
    int r = tt_tls_client_context_new(&config, &tls, err);
    if (r != TT_OK) {
        return r;
    }
    tt_tls_context_unref(current->tls);
    current->tls = tls;
    replace(&current->cert_pem, cert_pem);
    replace(&current->key_pem, key_pem);
    return TT_OK;
}

static int run_plugin(struct tt_credentials *credentials, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_SIZE_MAX);
    struct tt_exec_credential result;
    tt_arena_hold_secret(arena);
    int r =
        tt_exec_plugin_run(credentials->exec, credentials->plugin_timeout_ms, arena, &result, err);
    if (r == TT_OK) {
        r = set_certificate(credentials, result.cert_pem, result.key_pem, err);
    }
    if (r == TT_OK) {
        r = set_authorization(&credentials->current, "Bearer", tt_str_c(result.token), err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "credential plugin %s", credentials->exec->argv[0]);
    }
    credentials->expires_ms = result.expires_ms;
    credentials->current.generation++;
    return TT_OK;
}

static int refresh_from_plugin(struct tt_credentials *credentials, struct tt_err *err)
{
    const struct tt_clock *clock = tt_clock_real();
    if (tt_clock_wall_ms(clock) < credentials->expires_ms) {
        return TT_OK;
    }
    if (tt_clock_ms(clock) >= credentials->retry_ms) {
        tt_err_init(&credentials->failure);
        if (run_plugin(credentials, &credentials->failure) == TT_OK) {
            return TT_OK;
        }
        if (credentials->plugin_timeout_ms > 0) {
            credentials->retry_ms = tt_clock_ms(clock) + PLUGIN_RETRY_MS;
        }
    }
    if (err != NULL) {
        *err = credentials->failure;
    }
    return credentials->failure.code;
}

/* Reads the token file. While the file is being replaced, the previous token stays in use. */
static int refresh_from_file(struct tt_credentials *credentials, struct tt_err *err)
{
    struct tt_buf text;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_file_read(credentials->token_file, TOKEN_SIZE_MAX, &text, &cause);
    if (r == TT_OK && tt_str_trim(tt_buf_view(&text)).len == 0) {
        r = TT_FAIL(&cause, TT_EUNAUTHORIZED, "%s is empty", credentials->token_file);
    }
    if (r == TT_OK) {
        r = set_authorization(&credentials->current, "Bearer", tt_buf_view(&text), &cause);
    }
    tt_pki_buf_wipe(&text);
    if (r != TT_OK && credentials->current.authorization == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "tokenFile: %s", tt_err_cause(&cause));
    }
    return TT_OK;
}

static int refresh(struct tt_credentials *credentials, struct tt_err *err)
{
    if (credentials->exec != NULL) {
        return refresh_from_plugin(credentials, err);
    }
    int r = set_certificate(credentials, credentials->tls.cert_pem, credentials->tls.key_pem, err);
    if (r == TT_OK && credentials->current.authorization == NULL) {
        const char *basic = credentials->basic;
        r = set_authorization(&credentials->current, basic != NULL ? "Basic" : "Bearer",
                              tt_str_c(basic != NULL ? basic : credentials->token), err);
    }
    if (r != TT_OK || credentials->token_file == NULL) {
        return r;
    }
    return refresh_from_file(credentials, err);
}

int tt_credentials_get(struct tt_credentials *credentials, struct tt_credential *ret,
                       struct tt_err *err)
{
    const struct tt_credential *current = &credentials->current;
    tt_credential_fini(ret);
    uv_mutex_lock(&credentials->lock);
    int r = refresh(credentials, err);
    if (r == TT_OK) {
        ret->tls = tt_tls_context_ref(current->tls);
        ret->generation = current->generation;
        replace(&ret->authorization, current->authorization);
        replace(&ret->cert_pem, current->cert_pem);
        replace(&ret->key_pem, current->key_pem);
    }
    uv_mutex_unlock(&credentials->lock);
    return r;
}

bool tt_credentials_reject(struct tt_credentials *credentials,
                           const struct tt_credential *credential)
{
    uv_mutex_lock(&credentials->lock);
    if (credential->generation == credentials->current.generation) {
        credentials->expires_ms = 0;
    }
    uv_mutex_unlock(&credentials->lock);
    return credentials->exec != NULL || credentials->token_file != NULL;
}

static bool is_same(const char *a, const char *b)
{
    return tt_str_eq(tt_str_c(a), tt_str_c(b));
}

bool tt_credentials_update(struct tt_credentials *credentials, struct tt_credentials *newer)
{
    TT_ASSERT(credentials->impersonation_count == 0 && newer->impersonation_count == 0);
    uv_mutex_lock(&credentials->lock);
    bool is_new = !is_same(credentials->tls.ca_pem, newer->tls.ca_pem) ||
                  !is_same(credentials->tls.cert_pem, newer->tls.cert_pem) ||
                  !is_same(credentials->tls.key_pem, newer->tls.key_pem) ||
                  !is_same(credentials->token, newer->token);
    if (is_new) {
        struct tt_arena *old = credentials->arena;
        credentials->arena = newer->arena;
        newer->arena = old;
        credentials->tls = newer->tls;
        credentials->token = newer->token;
        credentials->token_file = newer->token_file;
        credentials->basic = newer->basic;
        credentials->exec = newer->exec;
        credentials->expires_ms = 0;
        tt_credential_fini(&credentials->current);
    }
    uv_mutex_unlock(&credentials->lock);
    return is_new;
}

size_t tt_credentials_headers(const struct tt_credentials *credentials,
                              const struct tt_credential *credential,
                              struct tt_http_header out[1 + TT_IMPERSONATION_HEADERS_MAX])
{
    size_t count = credentials->impersonation_count;
    memcpy(out, credentials->impersonation, count * sizeof *out);
    if (credential->authorization != NULL) {
        out[count++] =
            (struct tt_http_header){TT_STR("authorization"), tt_str_c(credential->authorization)};
    }
    return count;
}

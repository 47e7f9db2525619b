/* Loads the kubeconfig, opens a blocking client and sends requests. A missing kubeconfig, an
 * unreachable server and rejected credentials each get a hint. An error response keeps the server's
 * code and message. */
#include "ctl/common/session.h"

#include <stdio.h>

#include "api/client/credentials.h"
#include "base/clock.h"
#include "base/version.h"
#include "ctl/common/output.h"
#include "ctl/common/proxy_env.h"
#include "lib/http/uri.h"
#include "lib/json/find.h"
#include "lib/tls/pki.h"

enum { TIMEOUT_MS_DEFAULT = 30000 };

struct ctl_session {
    struct tt_kubeconfig *kubeconfig; /* owned; NULL until loaded */
    struct tt_api_blocking *client;   /* owned; NULL until connected */
    char *namespace;                  /* owned; from --namespace, else from the context */
    uint64_t timeout_ms;              /* for each request */
};

static int connect_with(struct ctl_session *session, const struct ctl_common *common,
                        struct tt_err *err)
{
    session->timeout_ms = common->timeout_s > 0 ? common->timeout_s * 1000 : TIMEOUT_MS_DEFAULT;
    const struct tt_api_client_config config = {
        .kubeconfig = session->kubeconfig,
        .user_agent = "tuttictl/" TT_VERSION_TEXT,
        .timeout_ms = session->timeout_ms,
    };
    return tt_api_blocking_new(&config, &session->client, err);
}

/* Routes all requests through the hub's proxy to `site`. */
static int route_to_site(struct tt_kubeconfig *kubeconfig, const char *site, struct tt_err *err)
{
    if (kubeconfig->path != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--site: the kubeconfig already points to a site");
    }
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 4096);
    tt_buf_c(&path, "/apis/site.tutti.dev/v1/sites/");
    tt_uri_encode(&path, tt_str_c(site));
    tt_buf_c(&path, "/proxy");
    kubeconfig->path = tt_str_xdup(tt_buf_view(&path));
    return TT_OK;
}

static int load(const struct ctl_common *common, struct ctl_session *session, struct tt_err *err)
{
    int r = tt_kubeconfig_resolve(&common->kubeconfig, &session->kubeconfig, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r,
                       "cannot load a kubeconfig (specify --kubeconfig FILE, or create one with "
                       "\"tuttictl kubeconfig\")");
    }
    r = ctl_proxy_from_env(session->kubeconfig, err);
    if (r != TT_OK) {
        return r;
    }
    if (common->credentials != NULL && *common->credentials == NULL) {
        *common->credentials = tt_credentials_ref(session->kubeconfig->credentials);
    } else if (common->credentials != NULL) {
        tt_credentials_unref(session->kubeconfig->credentials);
        session->kubeconfig->credentials = tt_credentials_ref(*common->credentials);
    }
    if (common->site != NULL) {
        r = route_to_site(session->kubeconfig, common->site, err);
    }
    session->namespace =
        tt_xstrdup(common->namespace != NULL ? common->namespace : session->kubeconfig->namespace);
    return r;
}

int ctl_session_open(const struct ctl_common *common, struct ctl_session **ret, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = TT_NEW(struct ctl_session);
    int r = load(common, session, err);
    if (r == TT_OK) {
        r = connect_with(session, common, err);
    }
    if (r == TT_OK) {
        *ret = TT_TAKE(session);
    }
    return r;
}

int ctl_session_open_at(const struct ctl_common *common, struct tt_str address,
                        struct ctl_session **ret, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = TT_NEW(struct ctl_session);
    int r = load(common, session, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_FREE char *url = tt_xasprintf("https://%.*s", TT_STR_ARG(address));
    r = tt_endpoint_parse(tt_str_c(url), &session->kubeconfig->endpoint[0], err);
    session->kubeconfig->endpoint_count = 1;
    if (r == TT_OK) {
        r = connect_with(session, common, err);
    }
    if (r == TT_OK) {
        *ret = TT_TAKE(session);
    }
    return r;
}

void ctl_session_free(struct ctl_session *session)
{
    if (session == NULL) {
        return;
    }
    tt_api_blocking_free(session->client);
    tt_kubeconfig_free(session->kubeconfig);
    tt_free(session->namespace);
    tt_free(session);
}

struct tt_str ctl_session_namespace(const struct ctl_session *session)
{
    return tt_str_c(session->namespace);
}

const struct tt_kubeconfig *ctl_session_kubeconfig(const struct ctl_session *session)
{
    return session->kubeconfig;
}

uint64_t ctl_session_timeout_ms(const struct ctl_session *session)
{
    return session->timeout_ms;
}

void ctl_response_fini(struct ctl_response *response)
{
    yyjson_doc_free(response->doc);
    tt_buf_fini(&response->body);
    response->doc = NULL;
}

/* An API call that streams its body to the request's `data` callback. */
struct stream_call {
    struct tt_api_call call;
    bool (*data)(void *ctx, struct tt_str bytes); /* NULL: collect the body */
    void *ctx;
    bool is_stopped; /* `data` returned false; cancellation is expected */
};

static void on_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct stream_call *stream = TT_CONTAINER_OF(call, struct stream_call, call);
    if (!stream->is_stopped && !stream->data(stream->ctx, bytes)) {
        stream->is_stopped = true;
        tt_api_call_cancel(call);
    }
}

/* Overwrites `reason` if the client certificate has expired, which can be detected locally. */
static void describe_expiry(const struct tt_kubeconfig *kubeconfig, char *reason,
                            size_t reason_size)
{
    struct tt_pki_info info;
    char end[TT_TIME_TEXT_SIZE];
    if (kubeconfig->cert_pem != NULL &&
        tt_pki_cert_info(tt_str_c(kubeconfig->cert_pem), &info, NULL) == TT_OK &&
        info.not_after_ms <= tt_clock_wall_ms(tt_clock_real())) {
        (void)tt_time_format(info.not_after_ms, end);
        (void)snprintf(reason, reason_size, "certificate expired at %s", end);
    }
}

static int add_hint(const struct ctl_session *session, int r, struct tt_err *err)
{
    const struct tt_endpoint *first = &session->kubeconfig->endpoint[0];
    if (r == TT_EUNAVAILABLE || r == TT_ECLOSED) {
        return TT_WRAP(err, r,
                       "no response from %s:%u or the other servers (check that tuttid is running, "
                       "and read its log)",
                       first->host, first->port);
    }
    if (r == TT_ETIMEOUT) {
        return TT_WRAP(
            err, r,
            "request to %s:%u timed out; the cluster may have no leader (run \"tuttictl doctor\")",
            first->host, first->port);
    }
    if (r == TT_EUNAUTHORIZED && session->kubeconfig->cert_pem == NULL) {
        return TT_WRAP(err, r,
                       "%s:%u did not accept the credentials: check that the token or credential "
                       "plugin of the kubeconfig user \"%s\" is current and is for this cluster",
                       first->host, first->port, session->kubeconfig->user);
    }
    /* A server that rejects the client certificate sends a TLS alert. Any other TLS failure means
     * that the client could not verify the server. */
    bool is_rejected = r == TT_EUNAUTHORIZED || (err != NULL && strstr(tt_err_cause(err), "alert"));
    if ((r == TT_ETLS || r == TT_EUNAUTHORIZED) && is_rejected) {
        char reason[96] = "revoked, or issued by another cluster";
        describe_expiry(session->kubeconfig, reason, sizeof reason);
        return TT_WRAP(err, r,
                       "%s:%u rejected the credentials (%s): get new ones with \"tuttictl pki "
                       "issue\" or \"tuttictl pki join\", or use another --kubeconfig",
                       first->host, first->port, reason);
    }
    if (r == TT_ETLS || r == TT_EUNAUTHORIZED) {
        return TT_WRAP(err, r,
                       "cannot verify the certificate of %s:%u: check certificate-authority and "
                       "the server addresses in the kubeconfig",
                       first->host, first->port);
    }
    return r;
}

static void on_warning(struct tt_api_call *call, struct tt_str text)
{
    (void)call; /* the user knows which request this is about */
    ctl_print_to(stderr, "Warning: %.*s\n", TT_STR_ARG(text));
}

int ctl_send(struct ctl_session *session, const struct ctl_request *request,
             struct ctl_response *ret, struct tt_err *err)
{
    struct stream_call stream = {
        .call = {.method = request->method,
                 .path = request->path,
                 .body = request->body,
                 .content_type = request->content_type,
                 .accept = request->accept,
                 .timeout_ms = request->timeout_ms,
                 .data = request->data != NULL ? on_data : NULL,
                 .warning = on_warning},
        .data = request->data,
        .ctx = request->ctx,
    };
    struct tt_api_result result = {.status = 0};
    struct tt_err cause;
    tt_err_init(&cause);
    ctl_response_fini(ret);
    int r = tt_api_blocking_run(session->client, &stream.call, &result, &cause);
    ret->status = result.status;
    ret->body = result.body;
    if (stream.is_stopped && r == TT_ECANCELED) {
        return TT_OK;
    }
    if (r != TT_OK) {
        if (err != NULL) {
            *err = cause;
        }
        /* A watch reached its timeout. */
        bool is_watch_end = r == TT_ETIMEOUT && request->data != NULL;
        /* Without a response, TT_EUNAUTHORIZED is the failure of a credential plugin. */
        bool needs_hint =
            r == TT_EUNAUTHORIZED ? result.status != 0 : result.status == 0 && !is_watch_end;
        return needs_hint ? add_hint(session, r, err) : r;
    }
    if (result.status < 200 || result.status > 299) {
        return tt_api_status_error(result.status, tt_buf_view(&ret->body), err);
    }
    return TT_OK;
}

yyjson_doc *ctl_parse_response(struct tt_str text)
{
    enum { DEPTH_MAX = 512 }; /* Kubernetes sites store deeper objects than tutti does */
    return text.len == 0 || tt_json_exceeds_depth(text, DEPTH_MAX)
               ? NULL
               : yyjson_read(text.ptr, text.len, YYJSON_READ_NUMBER_AS_RAW);
}

int ctl_send_json(struct ctl_session *session, const struct ctl_request *request,
                  struct ctl_response *ret, struct tt_err *err)
{
    int r = ctl_send(session, request, ret, err);
    if (r != TT_OK) {
        return r;
    }
    ret->doc = ctl_parse_response(tt_buf_view(&ret->body));
    return ret->doc != NULL
               ? TT_OK
               : TT_FAIL(err, TT_EPROTO,
                         "%.*s: the response is not valid JSON, or is nested too deeply",
                         TT_STR_ARG(request->path));
}

int ctl_get(struct ctl_session *session, struct tt_str path, struct ctl_response *ret,
            struct tt_err *err)
{
    const struct ctl_request request = {.method = "GET", .path = path};
    return ctl_send_json(session, &request, ret, err);
}

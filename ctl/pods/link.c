/* A link has one tunnel at a time. It tries the next endpoint only if it has never been open. */
#include "ctl/pods/link.h"

enum { OUT_MAX = 128 << 10 /* the largest data frame plus control frames */ };

static int connect_next(struct ctl_link *link, struct tt_err *err);

/* Writes the frames in link->out to the tunnel. */
static void flush(struct ctl_link *link)
{
    TT_ASSERT(tt_buf_ok(&link->out));
    if (link->tunnel != NULL && link->out.len > 0 &&
        tt_http_tunnel_write(link->tunnel, tt_buf_view(&link->out)) != TT_OK) {
        tt_http_tunnel_close(link->tunnel); /* the caller ignored ctl_link_is_full */
    }
    tt_buf_reset(&link->out);
}

static void tunnel_opened(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    struct ctl_link *link = ctx;
    (void)headers; /* only one protocol was offered */
    (void)header_count;
    link->is_open = true;
    link->opened(link);
}

static void tunnel_data(void *ctx, struct tt_str bytes)
{
    struct ctl_link *link = ctx;
    struct tt_spdy_event event;
    int code = TT_OK;
    while (link->tunnel != NULL && tt_spdy_next(&link->spdy, &bytes, &event, &code)) {
        if (event.kind == TT_SPDY_PING) {
            tt_spdy_pong(event.id, &link->out);
            flush(link);
        } else {
            link->event(link, &event);
        }
    }
    if (code != TT_OK && link->tunnel != NULL) {
        tt_http_tunnel_close(link->tunnel);
    }
}

static void tunnel_writable(void *ctx)
{
    struct ctl_link *link = ctx;
    if (!ctl_link_is_full(link)) {
        link->writable(link);
    }
}

/* Reports whether a server rejected the credential for the first time and a new one may exist. */
static bool can_refresh(struct ctl_link *link, int status, const struct tt_err *cause)
{
    bool is_rejected = status == 401 || (cause != NULL && cause->code == TT_ETLS);
    if (link->is_open || link->was_rejected || !is_rejected) {
        return false;
    }
    link->was_rejected = true;
    return tt_credentials_reject(link->kubeconfig->credentials, &link->credential);
}

static void tunnel_closed(void *ctx, const struct tt_err *cause)
{
    struct ctl_link *link = ctx;
    struct tt_str body;
    struct tt_err err;
    tt_err_init(&err);
    int status = tt_http_tunnel_rejection(link->tunnel, &body);
    link->tunnel = NULL;
    if (can_refresh(link, status, cause)) {
        if (connect_next(link, &err) == TT_OK) {
            return;
        }
        cause = &err;
    } else if (status >= 300) {
        (void)tt_api_status_error(status, body, &err);
        cause = &err;
    } else if (!link->is_open && cause != NULL &&
               link->endpoint + 1 < link->kubeconfig->endpoint_count) {
        link->endpoint++;
        if (connect_next(link, &err) == TT_OK) {
            return;
        }
        cause = &err;
    }
    link->closed(link, cause);
}

static int connect_next(struct ctl_link *link, struct tt_err *err)
{
    const struct tt_endpoint *endpoint = &link->kubeconfig->endpoint[link->endpoint];
    const char *name = link->kubeconfig->server_name;
    const char *prefix = link->kubeconfig->path;
    TT_AUTO_FREE char *path =
        tt_xasprintf("%s%.*s", prefix != NULL ? prefix : "", TT_STR_ARG(link->path));
    struct tt_credentials *credentials = link->kubeconfig->credentials;
    int r = tt_credentials_get(credentials, &link->credential, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_http_header headers[1 + TT_IMPERSONATION_HEADERS_MAX];
    struct tt_http_repeated list[2 + TT_IMPERSONATION_HEADERS_MAX];
    size_t count = tt_credentials_headers(credentials, &link->credential, headers);
    for (size_t i = 0; i < count; i++) {
        list[i] = (struct tt_http_repeated){headers[i], &list[i + 1]};
    }
    list[count] = (struct tt_http_repeated){
        {TT_STR("x-stream-protocol-version"), tt_str_c(link->protocol)}, NULL};
    const struct tt_http_tunnel_config config = {
        .loop = link->loop,
        .tls = link->credential.tls,
        .host = endpoint->host,
        .port = endpoint->port,
        .server_name = name != NULL ? name : endpoint->host,
        .method = "POST",
        .path = tt_str_c(path),
        .upgrade = TT_STR("SPDY/3.1"),
        .handshake = list,
        .events = {tunnel_opened, tunnel_data, tunnel_writable, tunnel_closed},
        .ctx = link};
    return tt_http_tunnel_open(&config, &link->tunnel, err);
}

int ctl_link_open(struct ctl_link *link, struct tt_err *err)
{
    tt_spdy_init(&link->spdy);
    tt_buf_init(&link->out, OUT_MAX);
    return connect_next(link, err);
}

void ctl_link_fini(struct ctl_link *link)
{
    tt_spdy_fini(&link->spdy);
    tt_buf_fini(&link->out);
    tt_credential_fini(&link->credential);
}

void ctl_link_stream(struct ctl_link *link, uint32_t id, const struct tt_http_header *headers,
                     size_t header_count)
{
    tt_spdy_open(&link->spdy, id, headers, header_count, &link->out);
    flush(link);
}

void ctl_link_send(struct ctl_link *link, uint32_t id, struct tt_str bytes, bool is_end)
{
    tt_spdy_data(id, bytes, is_end, &link->out);
    flush(link);
}

bool ctl_link_is_full(const struct ctl_link *link)
{
    return link->tunnel != NULL && tt_http_tunnel_is_full(link->tunnel);
}

void ctl_link_close(struct ctl_link *link)
{
    if (link->tunnel != NULL) {
        tt_http_tunnel_close(link->tunnel);
    }
}

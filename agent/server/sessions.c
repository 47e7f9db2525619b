/* For each request, the runtime supplies a streaming URL, and the two connections are spliced
 * (lib/http/splice.h) until either side closes. The runtime speaks the same protocols as API
 * clients, except for the newer WebSocket ones, which channels.h translates. Client input always
 * passes session_filter.h. If the client disconnects during the runtime call, the session is freed
 * when that call completes. */
#include "agent/server/sessions.h"

#include <fcntl.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "agent/server/abandoned.h"
#include "agent/server/channels.h"
#include "agent/server/session_query.h"
#include "base/host_port.h"
#include "base/share.h"
#include "lib/http/retained.h"
#include "lib/http/splice.h"

enum {
    SESSIONS_MAX = 256,
    REQUESTS_MAX = 192, /* limit for /connect; the rest is for interactive use */
    STREAMS_MAX = 8192, /* of port forwarding, which uses two for each connection */
    ATTACHES_MAX = 256, /* including abandoned ones, which do not count toward SESSIONS_MAX */
    HOST_SIZE = 64
};

struct sessions {
    struct sessions_config config; /* copy; its pointers are borrowed */
    struct tt_list all;
    struct tt_list abandoned;             /* see abandoned.h */
    struct tt_share_pool *shares;         /* owned; divides SESSIONS_MAX among namespaces */
    struct tt_share_pool *request_shares; /* owned; divides REQUESTS_MAX */
    struct tt_share_pool *attach_shares;  /* owned; divides ATTACHES_MAX */
    struct forwarded_streams *streams;    /* owned */
    size_t count;
    bool is_closing; /* freed with the last session */
};
struct session {
    struct tt_list link;            /* in sessions->all */
    struct sessions *sessions;      /* borrowed; outlives its sessions */
    struct tt_http_exchange *ex;    /* user pointer is this; NULL = client disconnected */
    struct tt_share *share;         /* NULL until admitted */
    struct tt_share *request_share; /* NULL unless for /connect */
    struct tt_share *attach_share;  /* NULL unless for /attach */
    int runtime_fd; /* exec, attach: owned duplicate of the tunnel's socket, or -1 */
    struct sync_running target;
    struct rt_call call;           /* RT_SESSION; ctx is this */
    struct tt_http_splice *splice; /* NULL until connected */
    struct session_filter *filter; /* owned; NULL for /connect and until admitted */
    struct channels channels;      /* WebSocket translation; zeroed if unused */
    bool is_unobservable; /* the socket cannot show when the runtime releases the session */
    bool is_opening;      /* the runtime call is in flight */
    bool is_accepted;     /* 101 has been sent, and the response has not ended */
};

static void free_when_done(struct sessions *sessions)
{
    if (sessions->is_closing && sessions->count == 0) {
        abandoned_clear(&sessions->abandoned);
        tt_share_pool_free(sessions->shares);
        tt_share_pool_free(sessions->attach_shares);
        tt_share_pool_free(sessions->request_shares);
        forwarded_streams_free(sessions->streams);
        tt_free(sessions);
    }
}

/* Half-closes the connection to the runtime after the tunnel has closed. Closes it fully if it has
 * unsent input, which must be discarded. */
static void end_input(struct session *session)
{
    int fd = session->runtime_fd;
    int unsent = 0;
    if (fd >= 0 &&
        (ioctl(fd, SIOCOUTQNSD, &unsent) < 0 || unsent > 0 || shutdown(fd, SHUT_WR) < 0)) {
        (void)close(fd); /* the session has ended */
        session->runtime_fd = -1;
        session->is_unobservable = unsent > 0;
    }
}

/* Keeps the session counted for as long as the runtime retains it. */
static void abandon(struct session *session)
{
    struct sessions *sessions = session->sessions;
    bool is_attach = session->attach_share != NULL;
    struct tt_share **share = is_attach ? &session->attach_share : &session->share;
    abandoned_add(&sessions->abandoned, sessions->config.loop, session->runtime_fd, *share,
                  is_attach ? session->target.id : NULL);
    *share = NULL;
}

static void session_free(struct session *session)
{
    struct sessions *sessions = session->sessions;
    tt_list_remove(&session->link);
    sessions->count--;
    if (session->runtime_fd >= 0 || (session->is_unobservable && session->attach_share != NULL)) {
        abandon(session);
    }
    tt_share_release(session->share);
    tt_share_release(session->attach_share);
    tt_share_release(session->request_share);
    channels_fini(&session->channels);
    session_filter_free(session->filter);
    tt_free(session);
    free_when_done(sessions);
}

static void tunnel_closed(void *ctx)
{
    end_input(ctx);
    session_free(ctx);
}

/* Detaches the session from its exchange. The session keeps its shares until it has neither a
 * tunnel nor a runtime call. */
static void detach(struct session *session)
{
    session->ex = NULL;
    session->is_accepted = false;
    if (session->splice != NULL) {
        tt_http_splice_drop(session->splice, tunnel_closed, session);
    } else if (!session->is_opening) {
        session_free(session);
    }
}

static void reject(struct session *session, const struct tt_err *err)
{
    struct tt_http_exchange *ex = session->ex;
    tt_http_set_user(ex, NULL);
    detach(session);
    port_respond_error(ex, err);
}

/* ---- streaming ---- */

static void client_data(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    const struct session *session = tt_http_user(ex);
    (void)ctx; /* unused */
    tt_http_splice_data(session->splice, bytes);
}

static void client_drained(void *ctx, struct tt_http_exchange *ex)
{
    const struct session *session = tt_http_user(ex);
    (void)ctx; /* unused */
    tt_http_splice_drained(session->splice);
}

static void runtime_accepted(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    struct session *session = ctx;
    const struct tt_http_upgrade upgrade = {headers, header_count, client_data, client_drained};
    session->is_accepted = true;
    /* The runtime closes a WebSocket even if it retains the session. */
    session->is_unobservable =
        session->channels.protocol == NULL &&
        tt_str_eq_nocase(tt_http_request(session->ex)->upgrade, TT_STR("websocket"));
    if (session->filter != NULL && session->call.session.kind != RT_SESSION_PORTS &&
        !session->is_unobservable) {
        session->runtime_fd = fcntl(tt_http_splice_fd(session->splice), F_DUPFD_CLOEXEC, 0);
    }
    tt_http_upgrade(session->ex, &upgrade);
}

static void exchange_closed(void *ctx)
{
    detach(ctx);
}

static void runtime_ended(void *ctx, const struct tt_err *err)
{
    struct session *session = ctx;
    struct tt_http_exchange *ex = session->ex;
    session->splice = NULL;
    end_input(session);
    if (!session->is_accepted) {
        reject(session, err);
        return;
    }
    /* The connection counts toward the namespace's share until its last byte is read. */
    session->is_accepted = false;
    tt_http_on_closed(ex, exchange_closed, session);
    tt_http_set_user(ex, NULL);
    if (err != NULL && session->filter == NULL) { /* only /connect has no final status */
        tt_http_stream_abort(ex);
    } else {
        tt_http_stream_end(ex);
    }
}

/* Parses a URL such as "http://127.0.0.1:4711/exec/TOKEN". HTTPS is rejected, because the runtime
 * would require a client certificate that the agent does not have. */
static int parse_url(const char *url, char host[HOST_SIZE], struct tt_http_tunnel_config *tunnel,
                     struct tt_err *err)
{
    struct tt_str rest = tt_str_c(url);
    struct tt_str authority;
    if (!tt_str_starts(rest, TT_STR("http://"))) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "the container runtime's streaming URL \"%s\" is not plain HTTP: set "
                       "enable_tls_streaming = false in its configuration",
                       url);
    }
    rest = tt_str_skip(rest, 7);
    ptrdiff_t slash = tt_str_find(rest, '/');
    authority = tt_str_head(rest, slash < 0 ? rest.len : (size_t)slash);
    TT_AUTO_FREE char *text = tt_str_xdup(authority);
    int r = tt_host_port(text, host, HOST_SIZE, &tunnel->port, err);
    tunnel->host = host;
    tunnel->path = slash < 0 ? TT_STR("/") : tt_str_skip(rest, (size_t)slash);
    return r;
}

/* Connects the client to the runtime's streaming server, translating the protocol if necessary. */
static int connect_runtime(struct session *session, struct tt_err *err)
{
    const struct rt_call *call = &session->call;
    const struct tt_http_request *request = tt_http_request(session->ex);
    bool is_ports = call->session.kind == RT_SESSION_PORTS;
    const struct tt_http_repeated version = {
        {TT_STR("x-stream-protocol-version"),
         is_ports ? TT_STR("portforward.k8s.io") : TT_STR("v4.channel.k8s.io")},
        NULL};
    struct tt_http_splice_events events = {.accepted = runtime_accepted, .ended = runtime_ended};
    struct tt_http_tunnel_config tunnel = {.loop = session->sessions->config.loop,
                                           .limits_socket = true,
                                           .method = "POST",
                                           .upgrade = TT_STR("SPDY/3.1"),
                                           .handshake = &version};
    char host[HOST_SIZE];
    int r = parse_url(call->url, host, &tunnel, err);
    if (channels_init(&session->channels, request, &call->session, session->filter)) {
        events.filter = &channels_filter;
        events.filter_ctx = &session->channels;
    } else {
        events.filter = session_filter_for(request->upgrade);
        events.filter_ctx = session->filter;
    }
    return r != TT_OK ? r
                      : tt_http_splice_start(session->ex, &tunnel, &events, session,
                                             &session->splice, err);
}

static void url_received(struct rt_call *call, const struct tt_err *cause)
{
    struct session *session = call->ctx;
    struct tt_err err;
    tt_err_init(&err);
    session->is_opening = false;
    if (session->ex == NULL) {
        session_free(session);
        return;
    }
    if (cause != NULL) {
        reject(session, cause);
        return;
    }
    if (connect_runtime(session, &err) != TT_OK) {
        reject(session, &err);
    }
}

static int take_share(struct tt_share_pool *pool, struct tt_str ns, struct tt_share **ret_share,
                      struct tt_err *err)
{
    *ret_share = tt_share_take(pool, ns);
    return *ret_share != NULL
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY, "namespace %.*s has used its share of this node's sessions",
                         TT_STR_ARG(ns));
}

/* ---- /connect ---- */

static int connect_pod(struct session *session, const struct tt_uri_path *path, struct tt_err *err)
{
    static const struct tt_http_splice_events events = {.accepted = runtime_accepted,
                                                        .ended = runtime_ended};
    struct sessions *sessions = session->sessions;
    uint64_t port = 0;
    if (path->count != 4 || !tt_str_to_u64(path->segment[3], &port) || port == 0 ||
        port > UINT16_MAX || tt_http_request(session->ex)->upgrade.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "expected an upgrade request for /connect/NAMESPACE/POD/PORT");
    }
    struct session_query query = {.session = {.kind = RT_SESSION_PORTS}};
    int r = session_query_parse(tt_http_request(session->ex)->query, tt_http_arena(session->ex),
                                &query, err);
    const struct sync_target target = {
        .namespace = path->segment[1], .pod = path->segment[2], .uid = query.pod_uid};
    if (r == TT_OK) {
        r = take_share(sessions->request_shares, target.namespace, &session->request_share, err);
    }
    if (r != TT_OK) {
        return r;
    }
    r = take_share(sessions->shares, target.namespace, &session->share, err);
    if (r == TT_OK) {
        r = sync_find_running(sessions->config.sync, &target, &session->target, err);
    }
    if (r == TT_OK && session->target.address[0] == '\0') {
        r = TT_FAIL(err, TT_EUNAVAILABLE, "pod %.*s has no address yet", TT_STR_ARG(target.pod));
    }
    const struct tt_http_tunnel_config tunnel = {.loop = sessions->config.loop,
                                                 .host = session->target.address,
                                                 .port = (uint16_t)port,
                                                 .limits_socket = true,
                                                 .is_plain = true};
    return r != TT_OK ? r
                      : tt_http_splice_start(session->ex, &tunnel, &events, session,
                                             &session->splice, err);
}

/* ---- requests ---- */

static int take_attach_share(struct session *session, struct tt_str ns, struct tt_err *err)
{
    struct sessions *sessions = session->sessions;
    if (!tt_share_has_room(sessions->attach_shares, ns)) {
        abandoned_prune(&sessions->abandoned, sessions->config.sync);
    }
    session->attach_share = tt_share_take(sessions->attach_shares, ns);
    return session->attach_share != NULL
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY,
                         "namespace %.*s has used its share of this node's attach sessions: "
                         "an interrupted session can count until its container exits",
                         TT_STR_ARG(ns));
}

static int open_session(struct session *session, enum rt_session_kind kind,
                        const struct tt_uri_path *path, struct tt_err *err)
{
    struct sessions *sessions = session->sessions;
    const struct tt_http_request *request = tt_http_request(session->ex);
    struct session_query query = {.session = {.kind = kind}};
    bool has_container = kind != RT_SESSION_PORTS;
    if (path->count != (has_container ? 4 : 3)) {
        return TT_FAIL(err, TT_ENOTFOUND, "not found");
    }
    if (session_filter_for(request->upgrade) == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "a session needs an upgrade to SPDY or WebSocket");
    }
    struct sync_target target = {.namespace = path->segment[1],
                                 .pod = path->segment[2],
                                 .container = has_container ? path->segment[3] : TT_STR("")};
    int r = take_share(sessions->shares, target.namespace, &session->share, err);
    if (r == TT_OK) {
        r = session_query_parse(request->query, tt_http_arena(session->ex), &query, err);
    }
    if (r == TT_OK) {
        target.uid = query.pod_uid;
        r = sync_find_running(sessions->config.sync, &target, &session->target, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (kind == RT_SESSION_ATTACH) {
        r = take_attach_share(session, target.namespace, err);
        if (r != TT_OK) {
            return r;
        }
        /* The container's TTY setting overrides the client's. */
        query.session.has_tty = session->target.has_tty;
        query.session.has_stderr = query.session.has_stderr && !session->target.has_tty;
    }
    session->filter = session_filter_new(sessions->streams, target.namespace, kind);
    session->call = (struct rt_call){.verb = RT_SESSION,
                                     .id = session->target.id,
                                     .command = query.command,
                                     .command_count = query.command_count,
                                     .session = query.session,
                                     .done = url_received,
                                     .ctx = session};
    r = rt_start(sessions->config.driver, &session->call, err);
    session->is_opening = r == TT_OK;
    return r;
}

static struct session *session_new(struct sessions *sessions, struct tt_http_exchange *ex)
{
    struct session *session = TT_NEW(struct session);
    session->sessions = sessions;
    session->ex = ex;
    session->runtime_fd = -1;
    tt_list_push_back(&sessions->all, &session->link);
    sessions->count++;
    tt_http_set_user(ex, session);
    return session;
}

static void begin(struct sessions *sessions, struct tt_http_exchange *ex, enum rt_session_kind kind,
                  const struct tt_uri_path *path)
{
    struct session *session = session_new(sessions, ex);
    struct tt_err err;
    tt_err_init(&err);
    if (open_session(session, kind, path, &err) != TT_OK) {
        reject(session, &err);
    }
}

static void on_exec(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path)
{
    begin(ctx, ex, RT_SESSION_EXEC, path);
}

static void on_attach(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path)
{
    begin(ctx, ex, RT_SESSION_ATTACH, path);
}

static void on_ports(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path)
{
    begin(ctx, ex, RT_SESSION_PORTS, path);
}

static void on_connect(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path)
{
    struct session *session = session_new(ctx, ex);
    struct tt_err err;
    tt_err_init(&err);
    if (connect_pod(session, path, &err) != TT_OK) {
        reject(session, &err);
    }
}

static void on_cancelled(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx; /* unused */
    detach(tt_http_user(ex));
}

static void on_drain(void *ctx)
{
    struct sessions *sessions = ctx;
    struct tt_list *next;
    for (struct tt_list *node = sessions->all.next; node != &sessions->all; node = next) {
        struct session *session = TT_CONTAINER_OF(node, struct session, link);
        struct tt_http_exchange *ex = session->ex;
        next = node->next;
        if (session->is_accepted) {
            detach(session);
            tt_http_set_user(ex, NULL);
            tt_http_stream_end(ex);
        }
    }
}

/* ---- lifecycle ---- */

struct sessions *sessions_new(const struct sessions_config *config)
{
    struct sessions *sessions = TT_NEW(struct sessions);
    sessions->config = *config;
    sessions->shares = tt_share_pool_new(SESSIONS_MAX);
    sessions->request_shares = tt_share_pool_new(REQUESTS_MAX);
    sessions->attach_shares = tt_share_pool_new(ATTACHES_MAX);
    sessions->streams = forwarded_streams_new(STREAMS_MAX, tt_clock_real());
    tt_list_init(&sessions->all);
    tt_list_init(&sessions->abandoned);
    return sessions;
}

size_t sessions_services(struct sessions *sessions, struct port_service *services)
{
    services[0] = (struct port_service){"/exec/", on_exec, on_cancelled, on_drain, sessions};
    services[1] = (struct port_service){"/attach/", on_attach, on_cancelled, on_drain, sessions};
    services[2] =
        (struct port_service){"/portForward/", on_ports, on_cancelled, on_drain, sessions};
    services[3] = (struct port_service){"/connect/", on_connect, on_cancelled, on_drain, sessions};
    return 4;
}

void sessions_close(struct sessions *sessions)
{
    sessions->is_closing = true;
    free_when_done(sessions);
}

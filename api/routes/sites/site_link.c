/* Serves sites/NAME/proxy: forwards a request to a site over the link that its site agent opened.
 *
 *   client → its worker → message → the link's worker → a line of JSON on the link
 *   client ← its worker ← message ← the link's worker ← POST sites/NAME/link (response)
 *
 * The link is GET sites/NAME/link, a stream of requests that `tuttid site` keeps open to every
 * server it knows. The site agent impersonates the user, and the site authorizes the request. This
 * server only limits count, size and time, in total and per user.
 *
 * A write's body stays here until the site fetches it. If the link is lost before that, nothing has
 * changed and the client may retry; afterwards, the outcome is reported as unknown. Long-running
 * requests (watches, logs, sessions) start the same way, and become a stream (site_stream.h) when
 * the site reports that more follows.
 *
 * Failure: a missing, busy, unresponsive or lost link is reported to the client. After several
 * consecutive timeouts the link is aborted, because its connection may be dead; a live site agent
 * reconnects immediately. */
#include "api/client/site_request.h"
#include "api/routes/features.h"
#include "api/routes/pods/connect.h"
#include "api/routes/sites/site_heading.h"
#include "api/routes/sites/site_stream.h"
#include "base/json.h"
#include "base/rng.h"

enum {
    PENDING_MAX = 64,      /* pending requests per worker, for all sites */
    PENDING_LINK_MAX = 16, /* per link */
    WRITES_MAX = 48,       /* for all sites; slow writes must not starve reads */
    WRITES_LINK_MAX = 12,
    WRITES_USER_MAX = 16,
    WRITES_USER_LINK_MAX = 8,
    BODIES_SIZE_MAX = 16 << 20, /* write bodies per worker, until sites fetch them */
    STREAMS_MAX = 256,          /* per worker */
    STREAMS_LINK_MAX = 32,
    USER_SHARE = 2,         /* a user gets at most half of the requests, bodies and streams */
    WAIT_MS = 1500,         /* the site allows its own cluster one second */
    WAIT_STREAM_MS = 10000, /* until it starts; a session needs a node's runtime */
    WAIT_WRITE_MS = 45000,  /* after the fetch; exceeds all steps of the site's proxy.c */
    TIMEOUTS_MAX = 3,
    LINE_SIZE_MAX = 32 << 10,
    RESPONSE_SIZE_MAX = 2 << 20,
    WARNINGS_SIZE_MAX = 8 << 10,
};
#define TO_ORIGIN UINT32_MAX

/* Per-worker state. */
struct links {
    struct tt_api_worker *worker; /* borrowed */
    struct tt_list open;          /* struct link, by node; newest first */
    struct tt_list pending;       /* struct proxy_request, by node; awaiting a response */
    uint32_t pending_count;
    uint32_t stream_count; /* over all links */
    size_t body_size;      /* total size of the pending bodies */
    uint64_t id;           /* last request ID; starts at a random value */
};
/* The request stream to a site. Lives in the arena of its HTTP request. */
struct link {
    struct tt_list node;    /* in links.open */
    struct links *links;    /* borrowed */
    struct api_request *rq; /* its subject is the site */
    uint32_t pending_count; /* this link's requests in links.pending */
    uint32_t timeout_count; /* consecutive timeouts */
    bool accepts_writes;    /* the site agent supports writes; older ones do not */
    struct site_stream *streams[STREAMS_LINK_MAX]; /* kept until the client leaves; NULL if free */
};
/* A proxied request. It visits the workers in turn, stays with one that has the site's link, and
 * returns to its origin. */
struct proxy_request {
    struct tt_msg msg;            /* passed from worker to worker */
    struct tt_api_worker *origin; /* the client's worker; responds and frees */
    struct api_request *rq;       /* NULL after the client disconnects */
    char *site, *user, *path;     /* owned */
    char *accept;                 /* owned; may be "" */
    bool is_stream;               /* the response is streamed */
    const char *method;           /* static; except for streams, all but GET are writes */
    char *sent_type, *key;        /* owned; a write's content type and Tutti-Request-Id, or "" */
    struct tt_buf body;           /* owned; a write's body, until the site fetches it */
    bool is_fetched;              /* the site fetched the write and may have applied it */
    char *upgrade;                /* owned; a session's protocol, or "" */
    struct tt_buf header;         /* owned; the client's handshake headers */
    uint32_t next;                /* worker to visit, or TO_ORIGIN */
    struct tt_list node;          /* in links.pending; otherwise self-linked */
    struct link *link;            /* valid while in links.pending */
    uint64_t id, deadline_ms;     /* valid while pending; the deadline is monotonic */
    uint64_t received_size;       /* by the link's connection, when the request was sent */
    int status;                   /* HTTP status of the response */
    char type[SITE_TYPE_SIZE];    /* content type of the response */
    struct tt_buf response;       /* owned; response body */
    struct tt_buf warnings;       /* owned; one per line */
    struct site_stream *stream;   /* carried to the origin with the first response */
    struct tt_err failure;        /* code is 0 if there is a response */
};

static void proxy_request_free(struct proxy_request *req)
{
    tt_free(req->site);
    tt_free(req->user);
    tt_free(req->path);
    tt_free(req->accept);
    tt_free(req->upgrade);
    tt_free(req->sent_type);
    tt_free(req->key);
    tt_buf_fini(&req->header);
    tt_buf_fini(&req->body);
    tt_buf_fini(&req->warnings);
    tt_buf_fini(&req->response);
    tt_free(req);
}

static void visit(struct tt_msg *msg);

static int post_to(struct tt_api_worker *worker, struct proxy_request *req)
{
    req->msg = (struct tt_msg){.run = visit};
    return tt_mailbox_post_response(tt_loop_mailbox(worker->loop), &req->msg);
}

static void send_back(struct proxy_request *req)
{
    req->next = TO_ORIGIN;
    int r = post_to(req->origin, req);
    TT_ASSERT(r == TT_OK); /* the origin is held until then */
}

/* Sends the request to the next running worker, or back to the origin if none is left. */
static void send_on(struct proxy_request *req)
{
    struct tt_api *api = req->origin->api;
    while (req->next < api->worker_count) {
        if (post_to(api->workers[req->next], req) == TT_OK) {
            return;
        }
        req->next++;
    }
    (void)TT_FAIL(&req->failure, TT_EUNAVAILABLE,
                  "site %s has no link to this server: check that `tuttid site` runs there and "
                  "that its --hub lists every server",
                  req->site);
    send_back(req);
}

/* ---- pending requests ---- */

static bool is_write(const struct proxy_request *req)
{
    return !req->is_stream && strcmp(req->method, "GET") != 0;
}

static void drop_body(struct proxy_request *req)
{
    struct links *links = req->link->links;
    TT_ASSERT(links->body_size >= req->body.len);
    links->body_size -= req->body.len;
    tt_buf_fini(&req->body);
}

static void remove_pending(struct proxy_request *req)
{
    struct link *link = req->link;
    TT_ASSERT(link->pending_count > 0 && link->links->pending_count > 0);
    drop_body(req);
    link->pending_count--;
    link->links->pending_count--;
    tt_list_remove(&req->node);
    req->link = NULL;
}

static void write_line(const struct proxy_request *req, struct tt_buf *buf)
{
    struct tt_json_writer json;
    tt_json_begin(&json, buf);
    tt_json_object(&json, NULL);
    tt_json_u64(&json, "id", req->id);
    tt_json_c(&json, "user", req->user);
    tt_json_c(&json, "path", req->path);
    tt_json_c(&json, "accept", req->accept);
    if (req->is_stream) {
        tt_json_bool(&json, "stream", true);
        tt_json_c(&json, "upgrade", req->upgrade);
        tt_json_c(&json, "method", req->method);
        tt_json_str(&json, "header", tt_buf_view(&req->header));
    } else if (is_write(req)) {
        tt_json_c(&json, "method", req->method);
        tt_json_c(&json, "type", req->sent_type);
        tt_json_c(&json, "key", req->key);
        tt_json_u64(&json, "size", req->body.len);
    }
    tt_json_object_end(&json);
    tt_buf_char(buf, '\n');
}

/* Notifies the site that the request is cancelled. Aborts a link that cannot accept even this
 * line. */
static void write_cancel(const struct link *link, uint64_t id)
{
    TT_AUTO_BUF struct tt_buf line;
    tt_buf_init(&line, LINE_SIZE_MAX);
    tt_buf_printf(&line, "{\"id\":%" PRIu64 ",\"gone\":true}\n", id);
    const struct tt_http_part part = {.bytes = tt_buf_view(&line)};
    if (tt_http_stream_write(link->rq->ex, &part, 1) != TT_OK) {
        api_stream_abort(link->rq);
    }
}

struct tally {
    uint32_t count, of_link; /* all requests; those to this site */
    uint32_t of_user;        /* by this user */
    uint32_t of_both;        /* by this user to this site */
    size_t body_size;        /* of this user's writes */
};

static struct tally count_pending(const struct link *link, const char *user, bool only_writes)
{
    const struct tt_list *pending = &link->links->pending;
    struct tally tally = {0};
    for (const struct tt_list *node = pending->next; node != pending; node = node->next) {
        const struct proxy_request *other = TT_CONTAINER_OF(node, struct proxy_request, node);
        bool is_here = other->link == link, is_own = tt_site_is_same_tenant(other->user, user);
        if (is_write(other) || !only_writes) {
            tally.count++;
            tally.of_link += is_here;
            tally.of_user += is_own;
            tally.of_both += is_here && is_own;
            tally.body_size += is_own ? other->body.len : 0;
        }
    }
    return tally;
}

/* Limits writes, so that no user, no site and not all writes together can starve other requests. */
static int check_writes(const struct link *link, const struct proxy_request *req,
                        struct tt_err *err)
{
    const struct tally counts = count_pending(link, req->user, true);
    if (counts.of_both >= WRITES_USER_LINK_MAX) {
        return TT_FAIL(err, TT_EBUSY, "site %s is already processing %d of your writes", req->site,
                       WRITES_USER_LINK_MAX);
    }
    if (counts.body_size + req->body.len > BODIES_SIZE_MAX / USER_SHARE) {
        return TT_FAIL(err, TT_EBUSY, "your writes that wait for sites exceed %d MiB",
                       BODIES_SIZE_MAX / USER_SHARE >> 20);
    }
    if (counts.of_user >= WRITES_USER_MAX) {
        return TT_FAIL(err, TT_EBUSY, "sites are already processing %d of your writes",
                       WRITES_USER_MAX);
    }
    return counts.count < WRITES_MAX && counts.of_link < WRITES_LINK_MAX
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY, "too many writes are waiting for site %s", req->site);
}

/* Limits each user's requests, because reads can also wait for seconds. */
static int check_user(const struct link *link, const struct proxy_request *req, struct tt_err *err)
{
    const struct tally counts = count_pending(link, req->user, false);
    return counts.of_both < PENDING_LINK_MAX / USER_SHARE &&
                   counts.of_user < PENDING_MAX / USER_SHARE
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY,
                         "%u of your requests are waiting for sites, %u of them for %s",
                         counts.of_user, counts.of_both, req->site);
}

static int check_limits(const struct link *link, const struct proxy_request *req,
                        struct tt_err *err)
{
    const struct links *links = link->links;
    if (link->pending_count == PENDING_LINK_MAX || links->pending_count == PENDING_MAX ||
        links->body_size + req->body.len > BODIES_SIZE_MAX) {
        return TT_FAIL(err, TT_EBUSY, "too many requests are waiting for site %s", req->site);
    }
    if (is_write(req) && !link->accepts_writes) {
        return TT_FAIL(
            err, TT_EMETHOD,
            "site %s is read-only from here: its `tuttid site` is older than this server",
            req->site);
    }
    int r = is_write(req) ? check_writes(link, req, err) : TT_OK;
    return r == TT_OK ? check_user(link, req, err) : r;
}

/* Writes the request to the link and marks it pending. On failure, sets req->failure. */
static void send_request(struct link *link, struct proxy_request *req)
{
    struct links *links = link->links;
    TT_AUTO_BUF struct tt_buf line = {0};
    if (check_limits(link, req, &req->failure) != TT_OK) {
        return;
    }
    tt_buf_init(&line, LINE_SIZE_MAX);
    req->id = ++links->id;
    write_line(req, &line);
    const struct tt_http_part part = {.bytes = tt_buf_view(&line)};
    if (!tt_buf_ok(&line)) {
        (void)TT_FAIL(&req->failure, TT_ETOOLARGE, "the request is too long for a site link");
    } else if (tt_http_stream_write(link->rq->ex, &part, 1) != TT_OK) {
        (void)TT_FAIL(&req->failure, TT_EBUSY, "site %s is not reading from its link", req->site);
    } else {
        req->link = link;
        req->received_size = tt_http_received_size(link->rq->ex);
        req->deadline_ms = api_now_ms(links->worker) + (req->is_stream ? WAIT_STREAM_MS : WAIT_MS);
        tt_list_push_back(&links->pending, &req->node);
        links->body_size += req->body.len;
        link->pending_count++;
        links->pending_count++;
    }
}

static struct link *find_link(const struct links *links, struct tt_str site)
{
    for (struct tt_list *node = links->open.next; node != &links->open; node = node->next) {
        struct link *link = TT_CONTAINER_OF(node, struct link, node);
        if (tt_str_eq(link->rq->subject.site, site)) {
            return link;
        }
    }
    return NULL;
}

/* Forwards the warnings of the site's API to the client. */
static void pass_warnings(const struct proxy_request *req, struct api_request *rq)
{
    struct tt_str rest = tt_buf_view(&req->warnings);
    struct tt_str line;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        tt_issues_add(&rq->warnings, TT_ISSUE_INVALID, TT_STR(""), "%.*s", TT_STR_ARG(line));
    }
}

static void respond_to_client(struct proxy_request *req)
{
    struct api_request *rq = req->rq;
    struct tt_api_worker *origin = req->origin;
    if (rq != NULL) {
        rq->op = NULL;
        rq->cleanup = NULL;
    }
    if (req->stream != NULL) {
        const struct site_stream_start start = {.type = req->type,
                                                .header = tt_buf_view(&req->response),
                                                .is_session = req->upgrade[0] != '\0'};
        site_stream_attach(req->stream, rq, &start);
    } else if (rq != NULL) {
        if (req->failure.code != TT_OK) {
            api_fail(rq, &req->failure);
        } else {
            pass_warnings(req, rq);
            api_respond_typed(rq, req->status, req->type, tt_buf_view(&req->response));
        }
    }
    proxy_request_free(req);
    api_worker_release(origin);
}

static void visit(struct tt_msg *msg)
{
    struct proxy_request *req = TT_CONTAINER_OF(msg, struct proxy_request, msg);
    if (req->next == TO_ORIGIN) {
        respond_to_client(req);
        return;
    }
    const struct tt_api *api = req->origin->api;
    const struct links *links = api_state(api->workers[req->next], &api_site_link_feature);
    struct link *link = find_link(links, tt_str_c(req->site));
    if (link == NULL) {
        req->next++;
        send_on(req);
        return;
    }
    send_request(link, req);
    if (req->link == NULL) {
        send_back(req);
    }
}

/* ---- the client ---- */

static void client_left(struct api_request *rq)
{
    struct proxy_request *req = rq->op;
    req->rq = NULL;
}

/* Reports whether the response must be streamed: open-ended requests, and logs, which can have any
 * size and come from a node. A malformed query is left for the site to reject. */
static bool is_stream(struct api_request *rq)
{
    struct api_query query = {.watch = false};
    return rq->http->upgrade.len > 0 ||
           (rq->http->method == TT_HTTP_GET &&
            (tt_str_ends(rq->path.rest, TT_STR("/log")) ||
             (api_query_parse(rq->arena, rq->http->query, &query, NULL) == TT_OK &&
              (query.watch || query.follow))));
}

/* Returns NULL for a method that cannot be proxied to a site. */
static const char *method_of(const struct tt_http_request *http)
{
    static const char *const names[] = {
        [TT_HTTP_GET] = "GET",     [TT_HTTP_POST] = "POST",     [TT_HTTP_PUT] = "PUT",
        [TT_HTTP_PATCH] = "PATCH", [TT_HTTP_DELETE] = "DELETE", [TT_HTTP_OTHER] = NULL};
    return names[http->method];
}

static struct proxy_request *proxy_request_new(struct api_request *rq)
{
    struct proxy_request *req = TT_NEW(struct proxy_request);
    struct tt_str query = rq->http->query;
    req->origin = rq->worker;
    req->rq = rq;
    req->site = tt_str_xdup(rq->path.name);
    req->user = tt_str_xdup(rq->subject.user);
    req->accept = tt_str_xdup(rq->http->accept);
    req->path = tt_xasprintf("%.*s%s%.*s", TT_STR_ARG(rq->path.rest), query.len > 0 ? "?" : "",
                             TT_STR_ARG(query));
    req->is_stream = is_stream(rq);
    req->method = method_of(rq->http);
    req->sent_type = tt_str_xdup(rq->http->content_type);
    req->key = tt_str_xdup(rq->http->request_key);
    req->upgrade = tt_str_xdup(rq->http->upgrade);
    tt_buf_init(&req->header, LINE_SIZE_MAX);
    /* A channel of a multiplexed stream has that stream's handshake headers, but is no session. */
    const struct tt_http_repeated *first = rq->http->upgrade.len > 0 ? rq->http->handshake : NULL;
    for (const struct tt_http_repeated *h = first; h != NULL; h = h->next) {
        tt_site_handshake_write(&req->header, &h->header);
    }
    tt_list_init(&req->node);
    tt_buf_init(&req->response, RESPONSE_SIZE_MAX);
    tt_buf_init(&req->warnings, WARNINGS_SIZE_MAX);
    tt_buf_init(&req->body, rq->http->body.len);
    if (is_write(req)) {
        tt_buf_str(&req->body, rq->http->body);
    }
    tt_err_init(&req->failure);
    return req;
}

static int proxy_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    if (tt_version_get(version, rq->key) == NULL) {
        return api_not_found(rq, rq->path.name, err);
    }
    int r = api_connect_review(rq, version, err);
    if (r != TT_OK) {
        return r == TT_EPENDING ? api_reviews_send(rq, proxy_from, err) : r;
    }
    struct proxy_request *req = proxy_request_new(rq);
    struct tt_http_header header[TT_SITE_HANDSHAKE_MAX];
    size_t count;
    r = tt_site_request_check(tt_str_c(req->user), tt_str_c(req->path), tt_str_c(req->accept), err);
    r = r ? r : tt_site_upgrade_check(tt_str_c(req->upgrade), err);
    r = r ? r
          : tt_site_method_check(tt_str_c(req->method), tt_str_c(req->sent_type),
                                 tt_str_c(req->key), err);
    r = r ? r : tt_site_handshake_read(tt_buf_view(&req->header), header, &count, err);
    if (r != TT_OK) {
        proxy_request_free(req);
        return r;
    }
    rq->op = req;
    rq->cleanup = client_left;
    api_worker_hold(rq->worker);
    send_on(req);
    return TT_OK;
}

static int handle_proxy(struct api_request *rq, struct tt_err *err)
{
    if (method_of(rq->http) == NULL) {
        return TT_FAIL(err, TT_EMETHOD,
                       "requests to sites must use GET, POST, PUT, PATCH or DELETE");
    }
    if (rq->path.rest.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "missing path: append a path of the site's API after /proxy/");
    }
    api_barrier(rq, proxy_from);
    return TT_OK;
}

/* ---- the site ---- */

/* Only the site itself may use its link, not even an administrator. */
static int check_site(const struct api_request *rq, struct tt_err *err)
{
    return rq->subject.kind == TT_SUBJECT_SITE && tt_str_eq(rq->subject.site, rq->path.name)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN, "only site %.*s itself can open its link",
                         TT_STR_ARG(rq->path.name));
}

/* Reports an unknown outcome, with a code that clients do not retry automatically. */
static int fail_unknown(struct proxy_request *req)
{
    return TT_FAIL(&req->failure, TT_ETIMEOUT,
                   "site %s received the write but did not report the result: it may or may not "
                   "have been applied",
                   req->site);
}

static void link_lost(struct api_request *rq)
{
    struct link *link = rq->op;
    struct tt_list *next;
    for (struct tt_list *node = link->links->pending.next; node != &link->links->pending;
         node = next) {
        struct proxy_request *req = TT_CONTAINER_OF(node, struct proxy_request, node);
        next = node->next;
        if (req->link == link) {
            remove_pending(req);
            (void)(req->is_fetched ? fail_unknown(req)
                                   : TT_FAIL(&req->failure, TT_EUNAVAILABLE,
                                             "the link to site %s was lost", req->site));
            send_back(req);
        }
    }
    TT_ASSERT(link->pending_count == 0);
    tt_list_remove(&link->node);
    for (size_t i = 0; i < STREAMS_LINK_MAX; i++) {
        if (link->streams[i] != NULL) {
            site_stream_abort(TT_TAKE(link->streams[i]));
            link->links->stream_count--;
        }
    }
}

static void link_drained(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx; /* requests are rejected, not queued, when it is full */
    (void)ex;
}

static int handle_link(struct api_request *rq, struct tt_err *err)
{
    struct links *links = api_state(rq->worker, &api_site_link_feature);
    int r = check_site(rq, err);
    struct link *link = r == TT_OK ? tt_arena_alloc(rq->arena, sizeof *link) : NULL;
    if (link == NULL) {
        return r == TT_OK ? api_no_memory(err) : r;
    }
    *link = (struct link){
        .links = links, .rq = rq, .accepts_writes = tt_str_eq_c(rq->http->query, "changes")};
    link->node.next = links->open.next; /* insert first: an older link may be dead */
    link->node.prev = &links->open;
    links->open.next->prev = &link->node;
    links->open.next = &link->node;
    rq->op = link;
    rq->cleanup = link_lost;
    api_stream_begin(rq, "application/x-ndjson", link_drained);
    /* Signals to the site agent that the link is open. */
    const struct tt_http_part hello = {.bytes = TT_STR("\n")};
    return tt_http_stream_write(rq->ex, &hello, 1);
}

static struct proxy_request *find_request(const struct links *links, struct tt_str site,
                                          uint64_t id)
{
    for (struct tt_list *node = links->pending.next; node != &links->pending; node = node->next) {
        struct proxy_request *req = TT_CONTAINER_OF(node, struct proxy_request, node);
        if (req->id == id && tt_str_eq_c(site, req->site)) {
            return req;
        }
    }
    return NULL;
}

/* ---- streams ---- */

static void stream_left(void *ctx, struct site_stream *stream)
{
    struct link *link = ctx;
    for (size_t i = 0; i < STREAMS_LINK_MAX; i++) {
        if (link->streams[i] == stream) {
            link->streams[i] = NULL;
            link->links->stream_count--;
            write_cancel(link, site_stream_id(stream));
            return;
        }
    }
    TT_ASSERT(false);
}

static bool can_open_stream(const struct link *link, const char *user)
{
    const struct links *links = link->links;
    uint32_t of_user = 0, of_both = 0;
    for (const struct tt_list *node = links->open.next; node != &links->open; node = node->next) {
        const struct link *other = TT_CONTAINER_OF(node, struct link, node);
        for (size_t i = 0; i < STREAMS_LINK_MAX; i++) {
            const struct site_stream *stream = other->streams[i];
            bool is_own = stream != NULL && tt_site_is_same_tenant(site_stream_user(stream), user);
            of_user += is_own;
            of_both += is_own && other == link;
        }
    }
    return links->stream_count < STREAMS_MAX && of_user < STREAMS_MAX / USER_SHARE &&
           of_both < STREAMS_LINK_MAX / USER_SHARE;
}

/* Turns the request into a stream after its first response. On failure, sets req->failure. */
static void begin_stream(struct link *link, struct proxy_request *req)
{
    const struct site_stream_config config = {.at_link = link->links->worker,
                                              .at_client = req->origin,
                                              .id = req->id,
                                              .user = req->user,
                                              .left = stream_left,
                                              .ctx = link};
    bool has_capacity = can_open_stream(link, req->user);
    for (size_t i = 0; i < STREAMS_LINK_MAX && has_capacity; i++) {
        if (link->streams[i] == NULL) {
            req->stream = site_stream_new(&config);
            link->streams[i] = req->stream;
            link->links->stream_count++;
            return;
        }
    }
    (void)TT_FAIL(&req->failure, TT_EBUSY,
                  "too many streams to site %s: the limit is %d, and %d per user", req->site,
                  STREAMS_LINK_MAX, STREAMS_LINK_MAX / USER_SHARE);
    write_cancel(link, req->id);
}

static struct site_stream *find_stream(const struct links *links, struct tt_str site, uint64_t id)
{
    for (struct tt_list *node = links->open.next; node != &links->open; node = node->next) {
        const struct link *link = TT_CONTAINER_OF(node, struct link, node);
        for (size_t i = 0; i < STREAMS_LINK_MAX; i++) {
            if (link->streams[i] != NULL && site_stream_id(link->streams[i]) == id &&
                tt_str_eq(link->rq->subject.site, site)) {
                return link->streams[i];
            }
        }
    }
    return NULL;
}

static int continue_stream(struct api_request *rq, const struct site_heading *heading,
                           struct tt_err *err)
{
    const struct links *links = api_state(rq->worker, &api_site_link_feature);
    struct site_stream *stream = find_stream(links, rq->subject.site, heading->id);
    const struct site_stream_chunk chunk = {.is_last = !heading->has_more,
                                            .is_broken = heading->status >= 300};
    if (stream == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "no request is waiting for this response");
    }
    return heading->is_pull ? site_stream_pull(stream, rq, err)
                            : site_stream_push(stream, rq, &chunk, err);
}

/* ---- responses ---- */

static void complete_request(struct api_request *rq, struct proxy_request *req,
                             const struct site_heading *heading)
{
    struct link *link = req->link;
    remove_pending(req);
    req->status = (int)heading->status;
    site_heading_content_type(rq->http->content_type, req->type);
    site_heading_warnings(heading->rest, &req->warnings);
    tt_buf_str(&req->response, rq->http->body);
    if (!tt_buf_ok(&req->response)) {
        (void)TT_FAIL(&req->failure, TT_ETOOLARGE, "the response from site %s is too large",
                      req->site);
    } else if (heading->has_more) {
        begin_stream(link, req);
    }
    send_back(req);
}

/* Sends a write's body to the site, which is about to apply it. */
static void send_body(struct api_request *rq, struct proxy_request *req)
{
    req->is_fetched = true;
    req->deadline_ms = api_now_ms(rq->worker) + WAIT_WRITE_MS;
    api_respond_typed(rq, 200, "application/octet-stream", tt_buf_view(&req->body));
    drop_body(req);
}

static int handle_response(struct api_request *rq, struct tt_err *err)
{
    const struct links *links = api_state(rq->worker, &api_site_link_feature);
    struct site_heading heading;
    int r = check_site(rq, err);
    if (r != TT_OK) {
        return r;
    }
    if (!site_heading_parse(rq->http->query, &heading)) {
        return TT_FAIL(err, TT_EBADREQUEST, "a response requires ?id=NUMBER&status=NUMBER");
    }
    struct link *link = find_link(links, rq->subject.site);
    if (link != NULL) {
        link->timeout_count = 0; /* even a late response shows that the link is alive */
    }
    struct proxy_request *req = find_request(links, rq->subject.site, heading.id);
    if (req != NULL && heading.is_pull && is_write(req) && !req->is_fetched) {
        send_body(rq, req);
        return TT_OK;
    }
    if (req == NULL || heading.is_pull) {
        return continue_stream(rq, &heading, err);
    }
    if (heading.has_more && !req->is_stream) {
        return TT_FAIL(err, TT_EBADREQUEST, "this response must not be chunked");
    }
    complete_request(rq, req, &heading);
    api_respond_json(rq, 200, TT_STR("{}"));
    return TT_OK;
}

static int open_links(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)err;
    struct links *links = TT_NEW(struct links);
    links->worker = worker;
    /* A late response may reach another worker or a restarted server, so IDs start at a random
     * value to avoid matching an unrelated request. Site agents parse them as signed. */
    links->id = tt_random_u64() >> 2;
    tt_list_init(&links->open);
    tt_list_init(&links->pending);
    *ret_state = links;
    return TT_OK;
}

static struct proxy_request *find_expired(const struct links *links, uint64_t now_ms)
{
    for (struct tt_list *node = links->pending.next; node != &links->pending; node = node->next) {
        struct proxy_request *req = TT_CONTAINER_OF(node, struct proxy_request, node);
        if (req->deadline_ms <= now_ms) {
            return req;
        }
    }
    return NULL;
}

static int fail_expired(struct proxy_request *req)
{
    if (req->is_fetched) {
        return fail_unknown(req);
    }
    return is_write(req)
               ? TT_FAIL(&req->failure, TT_EUNAVAILABLE,
                         "site %s did not fetch the write: nothing was changed", req->site)
               : TT_FAIL(&req->failure, TT_ETIMEOUT, "site %s did not respond in time", req->site);
}

static void tick_links(void *state, struct tt_version *version)
{
    struct links *links = state;
    uint64_t now_ms = api_now_ms(links->worker);
    (void)version;
    struct proxy_request *req;
    while ((req = find_expired(links, now_ms)) != NULL) {
        struct link *link = req->link;
        uint64_t id = req->is_stream ? req->id : 0;
        bool is_slow = req->is_stream || req->is_fetched || /* not signs of a dead link */
                       req->received_size != tt_http_received_size(link->rq->ex);
        remove_pending(req);
        (void)fail_expired(req);
        send_back(req);
        if (id > 0) {
            write_cancel(link, id);
        }
        if (!is_slow && ++link->timeout_count == TIMEOUTS_MAX) {
            api_stream_abort(link->rq);
        }
    }
}

static void drain_links(void *state)
{
    struct links *links = state;
    while (!tt_list_empty(&links->open)) {
        api_stream_end(TT_CONTAINER_OF(links->open.next, struct link, node)->rq);
    }
}

static void free_links(void *state)
{
    tt_free(state);
}

static const struct api_operation operations[] = {
    {TT_VERB_GET, "proxy", "site.tutti.dev", handle_proxy},
    {TT_VERB_CREATE, "proxy", "site.tutti.dev", handle_proxy},
    {TT_VERB_UPDATE, "proxy", "site.tutti.dev", handle_proxy},
    {TT_VERB_PATCH, "proxy", "site.tutti.dev", handle_proxy},
    {TT_VERB_DELETE, "proxy", "site.tutti.dev", handle_proxy},
    {TT_VERB_GET, "link", "site.tutti.dev", handle_link},
    {TT_VERB_CREATE, "link", "site.tutti.dev", handle_response},
};
const struct api_feature api_site_link_feature = {.name = "site links",
                                                  API_OPERATIONS(operations),
                                                  .open = open_links,
                                                  .tick = tick_links,
                                                  .drain = drain_links,
                                                  .free = free_links};

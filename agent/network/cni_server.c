/* Each connection reads the request until EOF, responds and closes:
 *   READ --EOF--> WAIT (if paused) --> handle synchronously --> WRITE --written--> closed
 * Only root can reach the socket, which is in the agent's directory. An incomplete or oversized
 * request is closed without a response. */
#include "agent/network/cni_server.h"

#include <stdio.h>
#include <unistd.h>

#include "base/cidr.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "base/json.h"

enum { REQUEST_MAX = 256 << 10, RESPONSE_MAX = 64 << 10, BACKLOG = 128, FAILURE_CODE = 100 };
enum { PAUSE_MS = 20 }; /* longer than network.c batches Service changes */

struct connection {
    struct tt_list link;       /* in the server's connection list */
    struct cni_server *server; /* borrowed; outlives the connection */
    uv_pipe_t pipe;
    uv_write_t write;
    struct tt_buf in;  /* request received so far */
    struct tt_buf out; /* response */
    uint64_t tenant;   /* hash of the pod's Kubernetes namespace */
    bool is_waiting;   /* the request is complete, but not yet handled */
};

static void closed(uv_handle_t *handle)
{
    struct connection *connection = handle->data;
    tt_buf_fini(&connection->in);
    tt_buf_fini(&connection->out);
    tt_free(connection);
}

static void close_connection(struct connection *connection)
{
    if (!uv_is_closing((uv_handle_t *)&connection->pipe)) {
        tt_list_remove(&connection->link);
        connection->server->connection_count--;
        uv_close((uv_handle_t *)&connection->pipe, closed);
    }
}

static void written(uv_write_t *write, int status)
{
    struct connection *connection = write->data;
    (void)status; /* the runtime retries if the plugin has exited */
    close_connection(connection);
}

/* ---- request handling ---- */

/* Returns the value of `name` in CNI_ARGS, e.g. "IgnoreUnknown=1;K8S_POD_NAME=web". */
static struct tt_str argument(struct tt_str arguments, struct tt_str name)
{
    struct tt_str pair;
    struct tt_str key;
    while (tt_str_cut(&arguments, ';', &pair)) {
        if (tt_str_cut(&pair, '=', &key) && tt_str_eq(key, name)) {
            return pair;
        }
    }
    return TT_STR("");
}

static void write_failure(struct tt_buf *out, const struct tt_err *err)
{
    struct tt_json_writer json;
    char text[512];
    (void)tt_err_format(err, text, sizeof text); /* truncation is acceptable */
    tt_buf_reset(out);
    tt_buf_char(out, '1');
    tt_json_begin(&json, out);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "cniVersion", "1.0.0");
    tt_json_u64(&json, "code", FAILURE_CODE);
    tt_json_c(&json, "msg", text);
    tt_json_object_end(&json);
}

static int handle(struct connection *connection, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 16 * REQUEST_MAX);
    struct cni_server *server = connection->server;
    char pod[384];
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, tt_buf_view(&connection->in), &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    struct tt_str arguments = tt_json_get_str(root, "args");
    int size = snprintf(pod, sizeof pod, "%.*s/%.*s",
                        TT_STR_ARG(argument(arguments, TT_STR("K8S_POD_NAMESPACE"))),
                        TT_STR_ARG(argument(arguments, TT_STR("K8S_POD_NAME"))));
    const struct cni_request request = {
        .command = tt_json_get_str(root, "command"),
        .sandbox = tt_json_get_str(root, "sandbox"),
        .namespace = tt_json_get_str(root, "namespace"),
        .interface = tt_json_get_str(root, "interface"),
        .pod = tt_str(pod, tt_size_min((size_t)size, sizeof pod - 1)),
        .uid = argument(arguments, TT_STR("K8S_POD_UID")),
        .ports = tt_json_get(root, "config.runtimeConfig.portMappings"),
    };
    return server->handle(server->ctx, &request, &connection->out, err);
}

static void respond(struct connection *connection)
{
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&connection->out, RESPONSE_MAX);
    tt_buf_char(&connection->out, '0');
    if (handle(connection, &err) != TT_OK) {
        write_failure(&connection->out, &err);
    }
    const uv_buf_t bytes = uv_buf_init(connection->out.ptr, (unsigned)connection->out.len);
    connection->write.data = connection;
    if (uv_write(&connection->write, (uv_stream_t *)&connection->pipe, &bytes, 1, written) != 0) {
        close_connection(connection);
    }
}

/* ---- scheduling ---- */

static uint64_t read_tenant(struct tt_str request)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 16 * REQUEST_MAX);
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, request, &doc, NULL) != TT_OK) {
        return 0; /* handle reports the error */
    }
    struct tt_str arguments = tt_json_get_str(yyjson_doc_get_root(doc), "args");
    return tt_str_hash(argument(arguments, TT_STR("K8S_POD_NAMESPACE")));
}

/* Returns the oldest waiting call that is not from the tenant of the last slow call, otherwise the
 * oldest waiting call, or NULL. */
static struct connection *next_call(struct cni_server *server)
{
    struct connection *oldest = NULL;
    struct tt_list *head = &server->connections;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct connection *connection = TT_CONTAINER_OF(node, struct connection, link);
        if (connection->is_waiting && connection->tenant != server->slow_tenant) {
            return connection;
        }
        if (connection->is_waiting && oldest == NULL) {
            oldest = connection;
        }
    }
    return oldest;
}

/* Handles the waiting calls until one is slow. Does nothing during the pause that follows. */
static void handle_calls(struct cni_server *server)
{
    struct connection *connection;
    while (!uv_is_active((uv_handle_t *)&server->pause.uv) &&
           (connection = next_call(server)) != NULL) {
        uint64_t began_ms = tt_clock_ms(tt_clock_real()), tenant = connection->tenant;
        connection->is_waiting = false;
        respond(connection);
        if (tt_clock_ms(tt_clock_real()) - began_ms >= CNI_SLOW_MS) {
            server->slow_tenant = tenant;
            uv_update_time(server->listener.loop); /* the pause begins now */
            tt_timer_start(&server->pause, PAUSE_MS, 0);
        }
    }
}

static void pause_ended(struct tt_timer *timer)
{
    handle_calls(TT_CONTAINER_OF(timer, struct cni_server, pause));
}

/* ---- reading ---- */

static void alloc_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    struct connection *connection = handle->data;
    (void)suggested; /* requests are small */
    char *at = tt_buf_reserve(&connection->in, 4096);
    *ret = uv_buf_init(at, at != NULL ? 4096 : 0); /* an empty buffer fails the read */
}

static void read_some(uv_stream_t *stream, ssize_t size, const uv_buf_t *bytes)
{
    struct connection *connection = stream->data;
    (void)bytes; /* the data is already in `in` */
    if (size > 0) {
        connection->in.len += (size_t)size;
    } else if (size == UV_EOF) {
        (void)uv_read_stop(stream); /* cannot fail */
        connection->tenant = read_tenant(tt_buf_view(&connection->in));
        connection->is_waiting = true;
        handle_calls(connection->server);
    } else if (size < 0) {
        close_connection(connection);
    }
}

static void connected(uv_stream_t *listener, int status)
{
    struct cni_server *server = listener->data;
    if (status != 0) {
        return; /* out of file descriptors; the runtime retries */
    }
    struct connection *connection = TT_NEW(struct connection);
    connection->server = server;
    tt_buf_init(&connection->in, REQUEST_MAX);
    tt_list_push_back(&server->connections, &connection->link);
    server->connection_count++;
    int r = uv_pipe_init(listener->loop, &connection->pipe, 0);
    TT_ASSERT(r == 0); /* allocates nothing */
    connection->pipe.data = connection;
    if (uv_accept(listener, (uv_stream_t *)&connection->pipe) != 0 ||
        server->connection_count > CNI_CONNECTIONS_MAX ||
        uv_read_start((uv_stream_t *)&connection->pipe, alloc_buffer, read_some) != 0) {
        close_connection(connection);
    }
}

static void listener_closed(uv_handle_t *handle)
{
    struct cni_server *server = handle->data;
    server->closing_count--;
}

static void pause_closed(struct tt_timer *timer)
{
    TT_CONTAINER_OF(timer, struct cni_server, pause)->closing_count--;
}

int cni_server_start(struct cni_server *server, struct tt_loop *loop, const char *path,
                     struct tt_err *err)
{
    if (server->closing_count > 0) {
        return TT_FAIL(err, TT_EBUSY, "%s: the previous socket is still closing", path);
    }
    if (strlen(path) >= sizeof server->path) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s: the path is too long for a Unix socket", path);
    }
    (void)snprintf(server->path, sizeof server->path, "%s", path);
    (void)unlink(path); /* stale socket of a killed agent, if any */
    int r = uv_pipe_init(tt_loop_uv(loop), &server->listener, 0);
    TT_ASSERT(r == 0); /* allocates nothing */
    tt_list_init(&server->connections);
    server->connection_count = 0;
    server->listener.data = server;
    tt_timer_init(&server->pause, loop, pause_ended);
    r = uv_pipe_bind(&server->listener, path);
    r = r != 0 ? r : uv_listen((uv_stream_t *)&server->listener, BACKLOG, connected);
    if (r != 0) {
        cni_server_close(server);
        return TT_FAIL_UV(err, r, path);
    }
    return TT_OK;
}

void cni_server_close(struct cni_server *server)
{
    while (!tt_list_empty(&server->connections)) {
        close_connection(TT_CONTAINER_OF(server->connections.next, struct connection, link));
    }
    server->closing_count = 2;
    tt_timer_close(&server->pause, pause_closed);
    uv_close((uv_handle_t *)&server->listener, listener_closed);
}

void cni_write_result(const struct cni_request *request, const struct pod_link *link,
                      struct tt_buf *out)
{
    struct tt_json_writer json;
    char text[TT_CIDR_TEXT_SIZE];
    tt_json_begin(&json, out);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "cniVersion", "1.0.0");
    tt_json_array(&json, "interfaces");
    tt_json_object(&json, NULL);
    tt_json_str(&json, "name", request->interface);
    tt_json_str(&json, "sandbox", request->namespace);
    tt_json_object_end(&json);
    tt_json_array_end(&json);
    tt_json_array(&json, "ips");
    tt_json_object(&json, NULL);
    tt_cidr_format((struct tt_cidr){link->address, 32}, text);
    tt_json_c(&json, "address", text);
    tt_ipv4_format(link->gateway, text);
    tt_json_c(&json, "gateway", text);
    tt_json_u64(&json, "interface", 0);
    tt_json_object_end(&json);
    tt_json_array_end(&json);
    tt_json_object_end(&json);
}

/* A gRPC call is an HTTP/2 call with a 5-byte prefix before each message and its status in the
 * trailers (or in the initial headers, for an error without messages).
 * A streaming call delivers each message as soon as it is complete. A unary call keeps its message
 * in `in` until done. A malformed stream (a compressed or oversized message, trailing bytes, or two
 * responses to a unary call) cancels the call and is reported as TT_EPROTO or TT_ETOOLARGE. */
#include "lib/http/grpc.h"

#include <stdio.h>

#include "base/elide.h"
#include "base/intmath.h"
#include "lib/http/uri.h"

enum {
    PREFIX = 5,
    MESSAGE_MAX = 16 << 20,
    REQUEST_MAX = 16 << 20,
};

static const struct {
    const char *name; /* static; gRPC's spelling */
    int code;         /* closest tutti error code */
} statuses[] = {
    [TT_GRPC_OK] = {"OK", TT_OK},
    [TT_GRPC_CANCELLED] = {"CANCELLED", TT_ECANCELED},
    [TT_GRPC_UNKNOWN] = {"UNKNOWN", TT_EINTERNAL},
    [TT_GRPC_INVALID_ARGUMENT] = {"INVALID_ARGUMENT", TT_EBADREQUEST},
    [TT_GRPC_DEADLINE_EXCEEDED] = {"DEADLINE_EXCEEDED", TT_ETIMEOUT},
    [TT_GRPC_NOT_FOUND] = {"NOT_FOUND", TT_ENOTFOUND},
    [TT_GRPC_ALREADY_EXISTS] = {"ALREADY_EXISTS", TT_EEXISTS},
    [TT_GRPC_PERMISSION_DENIED] = {"PERMISSION_DENIED", TT_EFORBIDDEN},
    [TT_GRPC_RESOURCE_EXHAUSTED] = {"RESOURCE_EXHAUSTED", TT_EBUSY},
    [TT_GRPC_FAILED_PRECONDITION] = {"FAILED_PRECONDITION", TT_ECONFLICT},
    [TT_GRPC_ABORTED] = {"ABORTED", TT_ECONFLICT},
    [TT_GRPC_OUT_OF_RANGE] = {"OUT_OF_RANGE", TT_EBADREQUEST},
    [TT_GRPC_UNIMPLEMENTED] = {"UNIMPLEMENTED", TT_EMETHOD},
    [TT_GRPC_INTERNAL] = {"INTERNAL", TT_EINTERNAL},
    [TT_GRPC_UNAVAILABLE] = {"UNAVAILABLE", TT_EUNAVAILABLE},
    [TT_GRPC_DATA_LOSS] = {"DATA_LOSS", TT_ECORRUPT},
    [TT_GRPC_UNAUTHENTICATED] = {"UNAUTHENTICATED", TT_EUNAUTHORIZED},
};

static bool status_is_known(int status)
{
    return status >= 0 && (size_t)status < sizeof statuses / sizeof *statuses;
}

const char *tt_grpc_status_name(int status)
{
    return status_is_known(status) ? statuses[status].name : "UNKNOWN";
}

static void put_prefix(uint8_t out[PREFIX], size_t size)
{
    TT_ASSERT(size <= UINT32_MAX);
    out[0] = 0; /* not compressed */
    for (unsigned i = 0; i < 4; i++) {
        out[1 + i] = (uint8_t)(size >> (24 - 8 * i));
    }
}

static size_t prefix_size(const char *prefix)
{
    size_t size = 0;
    for (unsigned i = 0; i < 4; i++) {
        size = size << 8 | (uint8_t)prefix[1 + i];
    }
    return size;
}

static void take_header(struct tt_http_call *http, struct tt_str name, struct tt_str value,
                        bool trailer)
{
    (void)trailer; /* trailers-only responses use the initial headers */
    struct tt_grpc_call *call = http->ctx;
    TT_CRASH_SCOPE(call->crash_context);
    uint64_t status;
    if (tt_str_eq(name, TT_STR("grpc-status"))) {
        if (tt_str_to_u64(value, &status) && status < 1000) {
            call->status = (int)status;
        }
    } else if (tt_str_eq(name, TT_STR("grpc-message"))) {
        TT_AUTO_FREE char *decoded = tt_xcalloc(value.len + 1, 1);
        ptrdiff_t size = tt_uri_decode(value, false, decoded, value.len);
        /* If an escape is invalid, keep the raw text. */
        (void)tt_elide(size < 0 ? value : tt_str(decoded, (size_t)size), call->text,
                       sizeof call->text);
    }
}

static void fail_decoding(struct tt_grpc_call *call, int code)
{
    call->decode_error = code;
    tt_http_call_cancel(&call->http);
}

/* Finds the first complete message in `bytes`. Returns 1 if found, 0 if incomplete, or an error
 * code. */
static int find_message(const struct tt_grpc_call *call, struct tt_str bytes,
                        struct tt_str *ret_message)
{
    if (bytes.len < PREFIX) {
        return 0;
    }
    if (bytes.ptr[0] != 0) {
        return TT_EPROTO;
    }
    size_t size = prefix_size(bytes.ptr);
    size_t size_max = call->message_size_max ? call->message_size_max : MESSAGE_MAX;
    if (size > size_max) {
        return TT_ETOOLARGE;
    }
    if (bytes.len - PREFIX < size) {
        return 0;
    }
    *ret_message = tt_str(bytes.ptr + PREFIX, size);
    return 1;
}

/* Delivers all complete messages and returns the number of bytes consumed. */
static size_t deliver(struct tt_grpc_call *call, struct tt_str bytes)
{
    size_t used = 0;
    struct tt_str message = TT_STR_NONE;
    int found = 0;
    while ((found = find_message(call, tt_str_skip(bytes, used), &message)) == 1) {
        used += PREFIX + message.len;
        call->message(call, message);
        if (call->http.is_ended) {
            return bytes.len; /* cancelled by the callback */
        }
    }
    if (found < 0) {
        fail_decoding(call, found);
        return bytes.len;
    }
    return used;
}

static void take_data(struct tt_http_call *http, struct tt_str bytes)
{
    struct tt_grpc_call *call = http->ctx;
    TT_CRASH_SCOPE(call->crash_context);
    if (call->message && call->in.len == 0) { /* common case: nothing is buffered */
        bytes = tt_str_skip(bytes, deliver(call, bytes));
    }
    if (bytes.len == 0) {
        return;
    }
    tt_buf_str(&call->in, bytes);
    if (!tt_buf_ok(&call->in)) {
        fail_decoding(call, TT_ETOOLARGE);
    } else if (call->message) {
        tt_buf_consume(&call->in, deliver(call, tt_buf_view(&call->in)));
    }
}

static int status_of_http(int status)
{
    switch (status) {
    case 401:
        return TT_GRPC_UNAUTHENTICATED;
    case 403:
        return TT_GRPC_PERMISSION_DENIED;
    case 404:
        return TT_GRPC_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504:
        return TT_GRPC_UNAVAILABLE;
    default:
        return TT_GRPC_UNKNOWN;
    }
}

/* Returns the call's final result, and fills `err` on failure. */
static int outcome(struct tt_grpc_call *call, const struct tt_err *http_err, struct tt_err *err)
{
    if (call->decode_error != 0) {
        return TT_FAIL(err, call->decode_error, "%s: malformed or oversized gRPC message",
                       call->path);
    }
    if (http_err && call->status < 0) {
        char text[256];
        tt_err_format(http_err, text, sizeof text);
        return TT_FAIL(err, http_err->code, "%s: %s", call->path, text);
    }
    if (call->http.status != 200 && call->status < 0) {
        call->status = status_of_http(call->http.status);
        return TT_FAIL(err, statuses[call->status].code, "%s: HTTP status %d", call->path,
                       call->http.status);
    }
    if (call->status < 0) {
        return TT_FAIL(err, TT_ECLOSED, "%s: the stream ended without a status", call->path);
    }
    if (call->status != TT_GRPC_OK) {
        int code = status_is_known(call->status) ? statuses[call->status].code : TT_EINTERNAL;
        const char *status = tt_grpc_status_name(call->status);
        return TT_FAIL(err, code, "%s: %s: %s", call->path, status, call->text);
    }
    if (call->message) {
        return call->in.len == 0
                   ? 0
                   : TT_FAIL(err, TT_EPROTO, "%s: the stream ended inside a message", call->path);
    }
    int found = find_message(call, tt_buf_view(&call->in), &call->reply);
    if (found != 1 || call->in.len != PREFIX + call->reply.len) {
        return TT_FAIL(err, found < 0 ? found : TT_EPROTO,
                       "%s: expected exactly one response message", call->path);
    }
    return 0;
}

static void finished(struct tt_http_call *http, const struct tt_err *http_err)
{
    struct tt_grpc_call *call = http->ctx;
    TT_CRASH_SCOPE(call->crash_context);
    struct tt_err err;
    tt_err_init(&err);
    int r = outcome(call, http_err, &err);
    tt_buf_fini(&call->request);
    struct tt_buf in = call->in; /* reply points into it, and done may restart the call */
    call->in = (struct tt_buf){0};
    tt_crash_context_unref(TT_TAKE(call->crash_context));
    tt_http_call_fini(http);
    call->done(call, r < 0 ? &err : NULL);
    tt_buf_fini(&in);
}

static void prepare_headers(struct tt_grpc_call *call)
{
    call->headers[0] = (struct tt_http_header){TT_STR("te"), TT_STR("trailers")};
    call->headers[1] = (struct tt_http_header){TT_STR("content-type"), TT_STR("application/grpc")};
    call->http.header_count = 2;
    if (call->timeout_ms > 0) {
        enum { GRPC_TIMEOUT_MAX = 99999999 }; /* eight digits */
        uint64_t ms = tt_u64_min(call->timeout_ms, GRPC_TIMEOUT_MAX);
        int len = snprintf(call->timeout_text, sizeof call->timeout_text, "%llum",
                           (unsigned long long)ms);
        call->headers[2] = (struct tt_http_header){TT_STR("grpc-timeout"),
                                                   tt_str(call->timeout_text, (size_t)len)};
        call->http.header_count = 3;
    }
    if (call->metadata != NULL) {
        call->headers[call->http.header_count++] = *call->metadata;
    }
    call->http.headers = call->headers;
}

int tt_grpc_start(struct tt_http_client *client, struct tt_grpc_call *call, struct tt_str message,
                  struct tt_err *err)
{
    TT_ASSERT(call->path && call->done && !call->http.client);
    if (message.len > REQUEST_MAX - PREFIX) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s: the request is too large (%zu bytes)", call->path,
                       message.len);
    }
    size_t size_max = call->message_size_max ? call->message_size_max : MESSAGE_MAX;
    uint8_t prefix[PREFIX];
    put_prefix(prefix, message.len);
    tt_buf_init(&call->request, REQUEST_MAX);
    tt_buf_append(&call->request, prefix, sizeof prefix);
    tt_buf_str(&call->request, message);
    /* Allow one complete message plus the excess of one DATA frame. */
    tt_buf_init(&call->in, size_max + PREFIX + (64 << 10));
    call->status = -1;
    call->text[0] = '\0';
    call->reply = TT_STR_NONE;
    call->decode_error = 0;
    call->http = (struct tt_http_call){.method = "POST",
                                       .path = tt_str_c(call->path),
                                       .body = tt_buf_view(&call->request),
                                       .timeout_ms = call->timeout_ms,
                                       .header = take_header,
                                       .data = take_data,
                                       .done = finished,
                                       .ctx = call};
    prepare_headers(call);
    call->crash_context = tt_crash_capture();
    int r = tt_http_call_start(client, &call->http, err);
    if (r < 0) {
        tt_buf_fini(&call->request);
        tt_buf_fini(&call->in);
        tt_crash_context_unref(TT_TAKE(call->crash_context));
    }
    return r;
}

void tt_grpc_cancel(struct tt_grpc_call *call)
{
    tt_http_call_cancel(&call->http);
}

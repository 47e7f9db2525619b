#include "agent/probes/probe_target.h"

#include <stdio.h>

enum { REQUEST_MAX = 8 << 10 };

uint16_t probe_port(const struct probe_subject *subject, yyjson_val *port)
{
    int64_t number = 0;
    size_t i;
    size_t n;
    yyjson_val *named;
    if (!tt_json_to_i64(port, &number)) {
        yyjson_val *ports = yyjson_obj_get(subject->pod->containers[subject->index].spec, "ports");
        yyjson_arr_foreach(ports, i, n, named)
        {
            if (tt_str_eq(tt_json_get_str(named, "name"), tt_json_str_of(port))) {
                number = tt_json_get_i64(named, "containerPort", 0);
            }
        }
    }
    return number > 0 && number <= UINT16_MAX ? (uint16_t)number : 0;
}

/* Reports whether `text` is free of line breaks, which would allow header injection. */
static bool is_clean(struct tt_str text)
{
    return tt_str_find(text, '\r') < 0 && tt_str_find(text, '\n') < 0;
}

void probe_init_tcp(struct probe *probe, const struct probe_subject *subject, yyjson_val *target)
{
    struct tt_str host = tt_json_get_str(target, "host");
    probe->port = probe_port(subject, yyjson_obj_get(target, "port"));
    if (host.len > 0) {
        (void)snprintf(probe->host, sizeof probe->host, "%.*s", TT_STR_ARG(host));
    } else {
        (void)snprintf(probe->host, sizeof probe->host, "%s", subject->pod_ip);
    }
}

/* Appends the request target. Percent-encodes spaces, control characters and non-ASCII bytes, so
 * that the path cannot end the request line. The query and existing escapes stay as they are. */
static void write_target(struct tt_str path, struct tt_buf *out)
{
    tt_buf_c(out, tt_str_starts(path, TT_STR("/")) ? "" : "/");
    for (size_t i = 0; i < path.len; i++) {
        unsigned char c = (unsigned char)path.ptr[i];
        if (c > ' ' && c < 0x7f) {
            tt_buf_char(out, (char)c);
        } else {
            tt_buf_printf(out, "%%%02X", c);
        }
    }
}

int probe_init_http(struct probe *probe, const struct probe_subject *subject, yyjson_val *get,
                    struct tt_buf *request, struct tt_err *err)
{
    struct tt_str path = tt_json_get_str(get, "path");
    size_t i;
    size_t n;
    yyjson_val *header;
    bool has_host = false;
    bool has_user_agent = false;
    probe_init_tcp(probe, subject, get);
    tt_buf_init(request, REQUEST_MAX);
    if (!is_clean(tt_str_c(probe->host))) {
        return TT_FAIL(err, TT_EINVALID, "the host contains a line break");
    }
    tt_buf_c(request, "GET ");
    write_target(path, request);
    tt_buf_c(request, " HTTP/1.1\r\n");
    yyjson_arr_foreach(yyjson_obj_get(get, "httpHeaders"), i, n, header)
    {
        struct tt_str name = tt_json_get_str(header, "name");
        struct tt_str value = tt_json_get_str(header, "value");
        if (is_clean(name) && is_clean(value)) {
            has_host = has_host || tt_str_eq_nocase(name, TT_STR("host"));
            has_user_agent |= tt_str_eq_nocase(name, TT_STR("user-agent"));
            tt_buf_printf(request, "%.*s: %.*s\r\n", TT_STR_ARG(name), TT_STR_ARG(value));
        }
    }
    if (!has_host) {
        tt_buf_printf(request, "Host: %s:%u\r\n", probe->host, probe->port);
    }
    if (!has_user_agent) {
        tt_buf_c(request, "User-Agent: tutti-probe\r\n");
    }
    tt_buf_c(request, "Connection: close\r\n\r\n");
    probe->request = request->ptr;
    probe->request_size = request->len;
    probe->is_tls = tt_str_eq_c(tt_json_get_str(get, "scheme"), "HTTPS");
    return tt_buf_ok(request) ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "path and headers exceed 8 KiB");
}

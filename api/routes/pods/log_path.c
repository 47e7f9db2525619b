/* Escapes every part, so that client input always stays within one path segment or query value. */
#include "api/routes/pods/log_path.h"

#include "lib/http/uri.h"

static void write_number(struct tt_buf *buf, const char *name, uint64_t value)
{
    if (value != UINT64_MAX) {
        tt_buf_printf(buf, "&%s=%llu", name, (unsigned long long)value);
    }
}

void api_log_path(const struct api_query *query, yyjson_val *pod, struct tt_str container,
                  struct tt_buf *buf)
{
    tt_buf_c(buf, "/containerLogs/");
    tt_uri_encode(buf, tt_json_get_str(pod, "metadata.namespace"));
    tt_buf_char(buf, '/');
    tt_uri_encode(buf, tt_json_get_str(pod, "metadata.name"));
    tt_buf_char(buf, '/');
    tt_uri_encode(buf, container);
    tt_buf_printf(buf, "?follow=%s&timestamps=%s&previous=%s", query->follow ? "true" : "false",
                  query->timestamps ? "true" : "false", query->previous ? "true" : "false");
    tt_buf_c(buf, "&podUID=");
    tt_uri_encode(buf, tt_json_get_str(pod, "metadata.uid"));
    write_number(buf, "tailLines", query->tail_lines);
    write_number(buf, "sinceSeconds", query->since_seconds);
    write_number(buf, "limitBytes", query->limit_bytes);
    if (query->since_time.len > 0) {
        tt_buf_c(buf, "&sinceTime=");
        tt_uri_encode(buf, query->since_time);
    }
}

/* Formats Events as rows, oldest first, for the describe and events commands.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: those of the request. */
#ifndef CTL_DESCRIBE_EVENTS_H
#define CTL_DESCRIBE_EVENTS_H

#include "ctl/common/watch.h"

struct ctl_event_query {
    struct tt_str ns;     /* "": all namespaces */
    struct tt_str fields; /* a field selector; may be empty */
    bool with_namespace;  /* leading NAMESPACE column */
    bool with_object;     /* OBJECT column */
};
/* Lists the matching Events and appends them to `buf` as a table, oldest first, or appends nothing
 * if there are none. Appends the resourceVersion from which to watch to `ret_version`, an
 * initialized buffer, unless it is NULL. */
int ctl_events_write(struct ctl_session *session, const struct ctl_event_query *query,
                     struct tt_buf *buf, struct tt_buf *ret_version,
                     struct tt_err *err) TT_MUST_USE;
/* Appends to `path` the API path that lists the Events matching the query:
 * "/api/v1/.../events?fieldSelector=...&". */
void ctl_events_path(const struct ctl_event_query *query, struct tt_buf *path);
/* Appends one Event as a table row without a header. `query` only selects the columns; they are not
 * aligned with those of other calls. */
void ctl_event_line(const struct ctl_event_query *query, yyjson_val *event, struct tt_buf *buf);
/* Appends the age of an RFC 3339 time, such as "5m12s", or "<unknown>" if `time` is invalid.
 * `now_ms` is wall-clock time. */
void ctl_age(struct tt_str time, uint64_t now_ms, struct tt_buf *buf);

#endif

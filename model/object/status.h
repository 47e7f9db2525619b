/* Writes meta/v1 Status, the response body of every failure and of some successes.
 *
 * Ownership: appends to the caller's buffer; borrows the strings.
 * Thread: any.
 * Errors: those of the buffer. */
#ifndef MODEL_OBJECT_STATUS_H
#define MODEL_OBJECT_STATUS_H

#include "base/buf.h"
#include "lib/json/issues.h"

struct tt_status {
    int http_code;                            /* 200 for Success */
    struct tt_str reason;                     /* empty for Success */
    struct tt_str message;                    /* may be empty for Success */
    struct tt_str name, group, resource, uid; /* details; resource is the plural; empty: omitted */
    const struct tt_issues *causes;           /* NULL: none */
    uint32_t retry_after_s;                   /* 0: omitted */
};
/* Appends `status` to buf as the JSON of a Kubernetes Status: "Success" if http_code is below 400,
 * otherwise "Failure". Includes the code unless it is 200. */
void tt_status_write(struct tt_buf *buf, const struct tt_status *status);
/* Sets *ret_status, a Kubernetes Status, to the reason, HTTP code and message of `err`, and clears
 * its other fields. The message is allocated in the arena and shortened to TT_MESSAGE_SIZE. */
void tt_status_from_err(struct tt_status *ret_status, const struct tt_err *err,
                        struct tt_arena *arena);

#endif

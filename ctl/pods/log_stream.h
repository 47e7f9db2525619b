/* Prints several logs, either concurrently line by line or one after another.
 *
 * Ownership: arguments are borrowed.
 * Thread: the caller's, which runs a loop until all streams have ended.
 * Errors: the code of the first stream that failed. With several sources, each failure is also
 * reported on standard error with its source, and the other streams continue. */
#ifndef CTL_PODS_LOG_STREAM_H
#define CTL_PODS_LOG_STREAM_H

#include "ctl/pods/log_sources.h"

struct ctl_log_show {
    const struct tt_kubeconfig *kubeconfig; /* borrowed; servers and credentials */
    const struct ctl_log_sources *sources;  /* borrowed; one stream each */
    size_t concurrency;                     /* maximum concurrent streams; 1: sequential */
    uint64_t timeout_ms;                    /* per stream; UINT64_MAX: none */
    bool prefix;                            /* show each line's source */
};
int ctl_log_show(const struct ctl_log_show *show, struct tt_err *err) TT_MUST_USE;

#endif

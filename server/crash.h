/* Records a crash of a controller as a Quarantine (docs/adr/0313-record-a-crash-before-exiting.md).
 *
 * The crashed thread writes the file `crash` in the data directory and waits while the main loop
 * commits the Quarantine. If the process ends before that, the next process commits it from the
 * file.
 *
 * Ownership: borrows everything in the config; free it after the engines and the main loop.
 * Thread: the main loop, except for the guard, which the engines use.
 * Errors: a failed commit is retried; an unreadable file is logged and ignored. */
#ifndef SERVER_CRASH_H
#define SERVER_CRASH_H

#include "api/compliance/scanner.h"
#include "base/loop.h"
#include "server/reconcilers.h"

struct server_crashes;
struct server_crashes_config {
    const char *name; /* of this server */
    const char *data_dir;
    struct tt_engine_config engine; /* provides the store, proposer, registry, clock and seal */
    const struct server_reconcilers *reconcilers;
};
/* Creates the recorder and reads the file of a previous crash, if there is one. */
struct server_crashes *server_crashes_new(const struct server_crashes_config *config);
struct tt_crash_guard *server_crashes_guard(struct server_crashes *crashes);
/* Creates a compliance scanner whose crashes are recorded. The caller frees it before `crashes`. */
struct tt_scanner *server_crashes_new_scanner(struct server_crashes *crashes);
/* Starts committing Quarantines on `loop`, beginning with that of a crash before the restart. Call
 * it from the loop's thread. */
void server_crashes_start(struct server_crashes *crashes, struct tt_loop *loop);
/* Stops committing Quarantines and closes the recorder's loop handles. A later crash is only
 * written to the file. Call it only after server_crashes_start. */
void server_crashes_stop(struct server_crashes *crashes);
void server_crashes_free(struct server_crashes *crashes); /* accepts NULL */
/* Appends the gauge tutti_quarantines. Any thread may call it. */
void server_crashes_write_metrics(const struct server_crashes *crashes, struct tt_buf *buf);

#endif

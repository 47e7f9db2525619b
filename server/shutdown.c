/* The deadline has its own thread, because the main thread blocks while it joins the others. Exiting
 * without cleanup is as safe as a crash: every acknowledged write is durable. */
#include "server/shutdown.h"

#include <errno.h>
#include <pthread.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"

enum { TIMEOUT_S = 25 }; /* below TimeoutStopSec in tuttid-server.service */

static void *enforce_deadline(void *ctx)
{
    struct timespec remaining = {.tv_sec = TIMEOUT_S};
    (void)ctx;
    while (nanosleep(&remaining, &remaining) != 0 && errno == EINTR) {
    }
    TT_LOG(TT_LOG_ERROR, "server", "shutdown timed out because a thread has not stopped; exiting",
           TT_F_U64("timeout_s", TIMEOUT_S));
    _exit(EX_SOFTWARE);
}

void server_shutdown_start_deadline(void)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, enforce_deadline, NULL) != 0 || pthread_detach(thread) != 0) {
        TT_LOG(TT_LOG_WARN, "server", "cannot start the shutdown deadline");
    }
}

/* The shared part of effectors that send HTTP requests: a client that exists while the dispatcher's
 * loop runs.
 *
 * Ownership: the effector owns its client and borrows `hosts`.
 * Thread: the dispatcher's loop, except for initialization.
 * Errors: none. */
#ifndef RECONCILER_PROVIDER_WEB_EFFECTOR_H
#define RECONCILER_PROVIDER_WEB_EFFECTOR_H

#include "lib/curl/client.h"
#include "reconciler/engine/effects/effector.h"

/* Bytes of a Secret's ca.crt, which is parsed for each connection on the effects thread. */
enum { TT_WEB_EFFECTOR_CA_SIZE_MAX = 64 << 10 };
/* Bytes of any other value from a Secret, which each running call holds. */
enum { TT_WEB_EFFECTOR_VALUE_SIZE_MAX = TT_WEB_EFFECTOR_CA_SIZE_MAX };

struct tt_web_effector {
    struct tt_effector base;
    struct tt_web_limits limits;
    const char *hosts;            /* for the effector's tt_egress_allows check; NULL: none */
    struct tt_web_client *client; /* valid from open to close */
};

/* Creates the HTTP client of a struct tt_web_effector. Use it as the effector's `open` callback. */
void tt_web_effector_open(struct tt_effector *base);
/* Closes the HTTP client of a struct tt_web_effector. Use it as the effector's `close` callback. */
void tt_web_effector_close(struct tt_effector *base);

#endif

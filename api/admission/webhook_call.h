/* A webhook call, passed from admission to the component that owns the connections and back.
 *
 * Admission creates the call (review.c), with all its data in a dedicated arena. The webhook caller
 * (api/webhook/) fills in the response.
 *
 * Ownership: `call` transfers the call and its arena to the webhook caller; `done` returns them.
 * Thread: submit from any thread. `done` runs once, on the thread that drains `reply`, never from
 * within `call`.
 * Errors: `call` returns TT_EBUSY or TT_ECLOSED without taking ownership. All other errors are
 * reported in the struct. */
#ifndef API_ADMISSION_WEBHOOK_CALL_H
#define API_ADMISSION_WEBHOOK_CALL_H

#include "base/mem.h"
#include "base/queue.h"
#include "base/str.h"

enum { TT_WEBHOOK_RESPONSE_SIZE_MAX = 3 << 20, TT_WEBHOOK_MESSAGE_SIZE = 512 };
/* Fits any stored object, although Go's encoder writes each <, > and & as six bytes. */
enum { TT_CONVERSION_RESPONSE_SIZE_MAX = 7 << 20 };

/* The address of a webhook, from the clientConfig of a configuration or definition. */
struct tt_webhook_endpoint {
    struct tt_str url;         /* "https://HOST[:PORT]/PATH"; "" to use the Service */
    struct tt_str ns, service; /* of the Service */
    uint16_t port;             /* of the Service */
    struct tt_str path;        /* on the Service; "" or starts with "/" */
    struct tt_str ca_pem;      /* CA bundle; "" for the system CAs */
    bool is_scrape;            /* GET `path` without TLS instead, for a MetricSource */
    bool is_event;             /* with is_scrape: POST `headers` and the body instead */
    struct tt_str pod;         /* replaces the Service; "" for none */
    /* For the discovery document of an extension API server: */
    struct tt_str headers;           /* GET `path` with these header lines instead; "" to POST */
    struct tt_str cert_pem, key_pem; /* the client certificate */
    bool is_unverified;              /* accept any server certificate */
};
struct tt_webhook_call {
    struct tt_msg msg;            /* used by the current owner */
    struct tt_webhook_call *next; /* list link for the current owner */
    struct tt_arena *arena;       /* owned; holds the call and all its data */
    struct tt_webhook_endpoint endpoint;
    struct tt_str body;                         /* JSON */
    uint32_t timeout_ms;                        /* for the entire call */
    bool is_shortened;                          /* timeout_ms is below the webhook's own timeout */
    bool is_conversion;                         /* TT_CONVERSION_RESPONSE_SIZE_MAX applies */
    struct tt_webhook_caller *caller;           /* set by the webhook caller */
    struct tt_mailbox *reply;                   /* retained */
    void (*done)(struct tt_webhook_call *call); /* called once, on the thread that drains reply */
    void *ctx;                                  /* for done */
    uint64_t ns_hash;                           /* of the namespace that is charged for the call */
    struct tt_crash_context *crash_context;     /* owned; set by the webhook caller; may be NULL */
    /* Set by admission, to match the response to a later attempt. */
    uint64_t webhook_id; /* tt_webhook.id */
    size_t uid_end;      /* offset in body after the random uid */
    const char *version; /* apiVersion of body; static */
    /* The result. TT_OK: the webhook responded with status 200. TT_EBUSY: a shared limit kept the
     * call from starting or completing. Any other code: the call failed, and `message` has the
     * reason. */
    int code;
    int status;                            /* of the HTTP response; 0: none arrived */
    size_t received_size;                  /* bytes read, including framing; also after a failure */
    struct tt_str response;                /* response body */
    char message[TT_WEBHOOK_MESSAGE_SIZE]; /* error text; "" if code is TT_OK */
};
/* Creates an empty call in its own arena, which is large enough for a request and its response. */
struct tt_webhook_call *tt_webhook_call_new(void);
void tt_webhook_call_free(struct tt_webhook_call *call); /* accepts NULL */

struct tt_webhook_caller {
    /* Submits a call from any thread. Takes ownership unless it returns TT_EBUSY or TT_ECLOSED. */
    int (*call)(struct tt_webhook_caller *caller, struct tt_webhook_call *call) TT_MUST_USE;
};

#endif

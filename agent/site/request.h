/* A request that the hub proxies to this cluster: the user, and what they read or write.
 *
 * The text comes from another cluster, so it only names the user at the hub; their local identity
 * is always derived here.
 *
 * Ownership: owns its strings; site_request_fini frees them.
 * Thread: any.
 * Errors: TT_EBADREQUEST. */
#ifndef AGENT_SITE_REQUEST_H
#define AGENT_SITE_REQUEST_H

#include "base/buf.h"

enum { QUESTION_SIZE_MAX = 32 << 10 };
struct question {
    uint64_t id;  /* echoed in the response */
    char *user;   /* "site:HUB/alice" */
    char *group;  /* "site:HUB"; other groups are not forwarded */
    char *path;   /* absolute, with the query */
    char *accept; /* NULL = JSON */
    bool is_gone; /* cancels the request; only id is set */
    /* A write, whose body must be fetched separately: */
    bool is_change;
    char *method; /* e.g. "PATCH" */
    char *type;   /* content type; NULL = JSON */
    char *key;    /* Tutti-Request-Id; NULL = none */
    size_t size;  /* body size in bytes */
    /* A long-running request (watch, log or session): */
    bool is_stream;
    bool is_post;  /* the session's method is POST */
    char *upgrade; /* session protocol; NULL = not a session */
    char *header;  /* validated; see tt_site_handshake_read */
};
int question_parse(struct tt_str text, const char *home_name, struct question *ret_question,
                   struct tt_err *err) TT_MUST_USE;
/* Writes a hint on how the site's administrators can resolve the 403 Status `rejection`. Returns
 * false if there is no hint, as when the cause is not a missing permission. */
bool question_advise(const struct question *question, struct tt_str refusal, struct tt_buf *text);
/* Logs a write or session for the site's administrators; reads are not logged. `status` is the HTTP
 * status of the response. */
void question_log(const struct question *question, int status);
void question_fini(struct question *question); /* accepts a zeroed struct */
/* Writes a Status for `err` to `buf` and returns its HTTP status code. */
int question_refuse(struct tt_buf *buf, const struct tt_err *err);

#endif

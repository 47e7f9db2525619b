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

enum { SITE_REQUEST_SIZE_MAX = 32 << 10 };
struct site_request {
    uint64_t id;      /* echoed in the response */
    char *user;       /* "site:HUB/alice" */
    char *group;      /* "site:HUB"; other groups are not forwarded */
    char *path;       /* absolute, with the query */
    char *accept;     /* NULL = JSON */
    bool is_canceled; /* cancels the request; only id is set */
    /* A write, whose body must be fetched separately: */
    bool is_write;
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
int site_request_parse(struct tt_str text, const char *hub_name, struct site_request *ret_request,
                       struct tt_err *err) TT_MUST_USE;
/* Appends to `text` a hint on how the site's administrators can resolve the 403 Status JSON
 * `rejection`. Returns false, without a hint, unless the site agent may not impersonate the user,
 * or the user lacks a permission and all names in the suggested command are safe for a shell. */
bool site_request_hint(const struct site_request *request, struct tt_str rejection,
                       struct tt_buf *text);
/* Logs a write or session for the site's administrators; reads are not logged. `status` is the HTTP
 * status of the response. */
void site_request_log(const struct site_request *request, int status);
void site_request_fini(struct site_request *request); /* accepts a zeroed struct */
/* Replaces the content of `buf` with the Kubernetes Status JSON for `err`, and returns its HTTP
 * status code. */
int site_request_error(struct tt_buf *buf, const struct tt_err *err);

#endif

/* A command's connection to the cluster. Sends one request at a time and adds a hint to errors.
 *
 * Ownership: a session owns its connection; the caller releases responses with ctl_response_fini.
 * Thread: one at a time. A request's `data` runs on the client's thread while the caller waits.
 * Errors: those of api/client; a non-2xx response becomes the error that its Status specifies. */
#ifndef CTL_COMMON_SESSION_H
#define CTL_COMMON_SESSION_H

#include <yyjson.h>

#include "api/client/api_client.h"
#include "ctl/common/command.h"

struct ctl_session;
int ctl_session_open(const struct ctl_common *common, struct ctl_session **ret,
                     struct tt_err *err) TT_MUST_USE;
/* Opens a session with the kubeconfig's credentials to the single server at `address`
 * ("host:port"). Sends no request, so success does not mean that the server is reachable. The
 * caller frees *ret with ctl_session_free. */
int ctl_session_open_at(const struct ctl_common *common, struct tt_str address,
                        struct ctl_session **ret, struct tt_err *err) TT_MUST_USE;
void ctl_session_free(struct ctl_session *session); /* accepts NULL */
TT_DEFINE_AUTO(ctl_session)
/* Returns the value of --namespace, or else the kubeconfig context's namespace; borrowed. */
struct tt_str ctl_session_namespace(const struct ctl_session *session);
const struct tt_kubeconfig *ctl_session_kubeconfig(const struct ctl_session *session);
/* Returns the value of --request-timeout in milliseconds, or its default. */
uint64_t ctl_session_timeout_ms(const struct ctl_session *session);

struct ctl_request {
    const char *method;       /* "GET", "POST", ... */
    struct tt_str path;       /* including the query string */
    struct tt_str body;       /* empty: none */
    const char *content_type; /* NULL: application/json */
    const char *accept;       /* NULL: application/json */
    uint64_t timeout_ms;      /* 0: the session's timeout; UINT64_MAX: none */
    /* Receives chunks of a 2xx body on another thread, and returns false to stop. If NULL, the body
     * is collected in the response. */
    bool (*data)(void *ctx, struct tt_str bytes);
    void *ctx;
};
struct ctl_response {
    int status;         /* HTTP status; 0 if no response arrived */
    struct tt_buf body; /* also set for error responses */
    yyjson_doc *doc;    /* parsed body, set by ctl_send_json; else NULL */
};
void ctl_response_fini(struct ctl_response *response); /* accepts a zeroed response */
static inline void ctl_response_auto_(struct ctl_response *response)
{
    ctl_response_fini(response);
}
#define CTL_AUTO_RESPONSE __attribute__((cleanup(ctl_response_auto_)))
/* Sends the request to the API server and stores the status and unparsed body in `ret`, which must
 * be zeroed or hold an earlier response, which is freed. Release `ret` even on failure. A non-2xx
 * status is returned as an error. Returns TT_OK if request->data stops the stream. Prints the
 * server's warnings to standard error. */
int ctl_send(struct ctl_session *session, const struct ctl_request *request,
             struct ctl_response *ret, struct tt_err *err) TT_MUST_USE;
/* Parses a response or a watch event, which can come from an untrusted site. Returns NULL if it is
 * not JSON, or is nested too deeply to be printed. The caller frees the document. */
yyjson_doc *ctl_parse_response(struct tt_str text);
/* Sends the request like ctl_send and parses the 2xx response body as JSON into ret->doc, which is
 * never NULL on success. Any other status is returned as an error. `ret` must be zeroed or hold an
 * earlier response; release it even on failure. */
int ctl_send_json(struct ctl_session *session, const struct ctl_request *request,
                  struct ctl_response *ret, struct tt_err *err) TT_MUST_USE;
/* Sends a GET request for `path` to the API server and parses the 2xx response body as JSON into
 * ret->doc, which is never NULL on success. Any other status is returned as an error. `ret` must be
 * zeroed or hold an earlier response; release it even on failure. */
int ctl_get(struct ctl_session *session, struct tt_str path, struct ctl_response *ret,
            struct tt_err *err) TT_MUST_USE;
#endif

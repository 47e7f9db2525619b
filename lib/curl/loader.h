/* Loads libcurl on the first outbound request. It depends on about thirty other libraries, which
 * would cost 5 MiB and startup time on the many servers that never call a cloud API (ADR 0190).
 *
 * Ownership: the library stays loaded; the caller owns the function table.
 * Thread: any.
 * Errors: curl_open reports the loader's message if libcurl is missing or older than 7.88. */
#ifndef LIB_CURL_LOADER_H
#define LIB_CURL_LOADER_H

#include <curl/curl.h>

#include "base/err.h"

#define CURL_FUNCTIONS(X)                                                                          \
    X(easy_cleanup)                                                                                \
    X(easy_getinfo)                                                                                \
    X(easy_header)                                                                                 \
    X(easy_init)                                                                                   \
    X(easy_nextheader)                                                                             \
    X(easy_pause)                                                                                  \
    X(easy_perform)                                                                                \
    X(easy_setopt)                                                                                 \
    X(easy_strerror)                                                                               \
    X(free)                                                                                        \
    X(global_cleanup)                                                                              \
    X(global_init)                                                                                 \
    X(multi_add_handle)                                                                            \
    X(multi_assign)                                                                                \
    X(multi_cleanup)                                                                               \
    X(multi_info_read)                                                                             \
    X(multi_init)                                                                                  \
    X(multi_remove_handle)                                                                         \
    X(multi_setopt)                                                                                \
    X(multi_socket_action)                                                                         \
    X(slist_append)                                                                                \
    X(slist_free_all)                                                                              \
    X(url)                                                                                         \
    X(url_cleanup)                                                                                 \
    X(url_get)                                                                                     \
    X(url_set)

/* The libcurl functions, named without the "curl_" prefix. */
struct curl {
#define CURL_MEMBER(name) __typeof__(curl_##name) *(name);
    CURL_FUNCTIONS(CURL_MEMBER)
#undef CURL_MEMBER
};
int curl_open(struct curl *ret_curl, struct tt_err *err) TT_MUST_USE;

/* Maps a curl result to an error code other than TT_ETIMEOUT, which means "possibly executed". */
int curl_error_code(CURLcode result);
/* Reports whether two URLs have the same scheme, host and port, which is required to forward
 * credentials. */
bool curl_is_same_origin(const struct curl *curl, const char *from, const char *to);
/* Implements CURLOPT_SSL_CTX_FUNCTION with tt_tls_limit_handshakes, for a libcurl that uses
 * OpenSSL. `ret_problem` is CURLOPT_SSL_CTX_DATA. Returns CURLE_OK. */
CURLcode curl_limit_handshakes(CURL *easy, void *ssl_context, void *ret_problem);

#endif

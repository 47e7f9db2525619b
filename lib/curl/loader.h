/* libcurl, loaded when the first request goes out. It brings thirty other libraries, and most
 * servers never ask a cloud: those would pay 5 MiB and a slower start for nothing (ADR 0190).
 *
 * Ownership: the library stays loaded; the table is the caller's. Thread: any. Errors: of open,
 * what the system says: it is not installed, or older than 7.88. */
#ifndef LIB_CURL_LOADER_H
#define LIB_CURL_LOADER_H

#include <curl/curl.h>

#include "base/err.h"

#define CURL_FUNCTIONS(X)                                                                          \
    X(easy_cleanup)                                                                                \
    X(easy_getinfo)                                                                                \
    X(easy_header)                                                                                 \
    X(easy_init)                                                                                   \
    X(easy_pause)                                                                                  \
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

/* Each function by its name without "curl_". */
struct curl {
#define CURL_MEMBER(name) __typeof__(curl_##name) *(name);
    CURL_FUNCTIONS(CURL_MEMBER)
#undef CURL_MEMBER
};
int curl_open(struct curl *ret_curl, struct tt_err *err) TT_MUST_USE;

#endif

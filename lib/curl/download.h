/* Downloads a file over HTTPS, for URLs that the operator's configuration leads to. Unlike
 * client.h, it follows redirects to other hosts and can use a proxy. Link-local and metadata
 * addresses are rejected.
 *
 * Ownership: arguments are borrowed.
 * Thread: blocks, so never call it on an event loop.
 * Errors: TT_ENOTFOUND for the status 404; messages name the URL without its query. */
#ifndef LIB_CURL_DOWNLOAD_H
#define LIB_CURL_DOWNLOAD_H

#include <stdatomic.h>

#include "base/str.h"

struct tt_download {
    const char *url;                 /* an absolute https URL */
    const char *path;                /* the file to create or overwrite */
    uint64_t size_max;               /* in bytes */
    const char *ca_file;             /* CAs to trust in addition to the system's; may be NULL */
    const char *proxy, *no_proxy;    /* as in HTTPS_PROXY and NO_PROXY; may be NULL */
    const atomic_bool *is_cancelled; /* ends the download within about a second */
};
/* Downloads the file, following up to 10 HTTPS redirects, and stores the final URL in *ret_url,
 * which the caller frees. Returns TT_ETOOLARGE above size_max, and TT_EUNAVAILABLE if the transfer
 * is cancelled, stalls for 30 seconds or takes an hour. On failure, the file may be left empty or
 * incomplete, and *ret_url is not set. */
int tt_download(const struct tt_download *download, char **ret_url, struct tt_err *err) TT_MUST_USE;
/* Returns `url` resolved against `base`, which may be NULL. Returns NULL if either is invalid or
 * libcurl cannot be loaded. The caller frees the result. */
char *tt_download_resolve(const char *base, const char *url);

#endif

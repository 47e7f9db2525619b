/* One blocking libcurl transfer. It fails if it stalls, exceeds its size limit or is cancelled. */
#include "lib/curl/download.h"

#include <errno.h>
#include <stdio.h>

#include "base/mem.h"
#include "lib/curl/loader.h"
#include "lib/tls/address.h"

enum { REDIRECTS_MAX = 10, STALL_S = 30, STALL_BYTES_PER_S = 1024, TIMEOUT_S = 3600 };

struct transfer {
    const struct tt_download *download;
    FILE *file;
    uint64_t size; /* received so far */
    char message[CURL_ERROR_SIZE];
};

static size_t on_body(char *bytes, size_t one, size_t size, void *ctx)
{
    struct transfer *transfer = ctx;
    transfer->size += size;
    return transfer->size <= transfer->download->size_max ? fwrite(bytes, one, size, transfer->file)
                                                          : 0;
}

static int on_progress(void *ctx, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    const struct transfer *transfer = ctx;
    (void)a, (void)b, (void)c, (void)d;
    return atomic_load(transfer->download->is_cancelled);
}

static curl_socket_t open_socket(void *ctx, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void)ctx, (void)purpose;
    return tt_address_is_metadata(&address->addr)
               ? CURL_SOCKET_BAD
               : socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static bool configure(const struct curl *curl, CURL *easy, struct transfer *transfer)
{
    const struct tt_download *download = transfer->download;
    unsigned failed = 0;
#define SET(option, value) (failed |= curl->easy_setopt(easy, CURLOPT_##option, value))
    SET(URL, download->url);
    SET(PROTOCOLS_STR, "https");
    SET(REDIR_PROTOCOLS_STR, "https");
    SET(FOLLOWLOCATION, 1L);
    SET(MAXREDIRS, (long)REDIRECTS_MAX);
    SET(DISALLOW_USERNAME_IN_URL, 1L);
    SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    SET(PROXY, download->proxy != NULL ? download->proxy : "");
    SET(NOPROXY, download->no_proxy != NULL ? download->no_proxy : "");
    SET(USERAGENT, "tutti");
    SET(FAILONERROR, 1L);
    SET(NOSIGNAL, 1L);
    SET(CONNECTTIMEOUT, (long)STALL_S);
    SET(LOW_SPEED_TIME, (long)STALL_S);
    SET(LOW_SPEED_LIMIT, (long)STALL_BYTES_PER_S);
    SET(TIMEOUT, (long)TIMEOUT_S);
    SET(ERRORBUFFER, transfer->message);
    SET(WRITEFUNCTION, on_body);
    SET(WRITEDATA, transfer);
    SET(NOPROGRESS, 0L);
    SET(XFERINFOFUNCTION, on_progress);
    SET(XFERINFODATA, transfer);
    SET(OPENSOCKETFUNCTION, open_socket);
    SET(SSL_CTX_FUNCTION, curl_limit_handshakes);
    if (download->ca_file != NULL) {
        SET(CAINFO, download->ca_file);
    }
#undef SET
    return failed == 0;
}

static int perform(const struct curl *curl, struct transfer *transfer, char **ret_url,
                   struct tt_err *err)
{
    const char *url = transfer->download->url, *last = NULL;
    int shown = (int)strcspn(url, "?"); /* a query may hold a signature */
    long status = 0;
    CURL *easy = curl->easy_init();
    CURLcode code = easy != NULL && configure(curl, easy, transfer) ? curl->easy_perform(easy)
                                                                    : CURLE_FAILED_INIT;
    (void)curl->easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    (void)curl->easy_getinfo(easy, CURLINFO_EFFECTIVE_URL, &last);
    int r = TT_OK;
    if (transfer->size > transfer->download->size_max) {
        r = TT_FAIL(err, TT_ETOOLARGE, "%.*s exceeds %llu MiB", shown, url,
                    (unsigned long long)(transfer->download->size_max >> 20));
    } else if (code != CURLE_OK) {
        r = TT_FAIL(err, status == 404 ? TT_ENOTFOUND : TT_EUNAVAILABLE, "cannot download %.*s: %s",
                    shown, url,
                    transfer->message[0] != '\0' ? transfer->message : curl->easy_strerror(code));
    } else if (fflush(transfer->file) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "write %s", transfer->download->path);
    } else {
        *ret_url = tt_xstrdup(last != NULL ? last : url);
    }
    curl->easy_cleanup(easy);
    return r;
}

int tt_download(const struct tt_download *download, char **ret_url, struct tt_err *err)
{
    struct curl curl;
    int r = curl_open(&curl, err);
    if (r != TT_OK) {
        return r;
    }
    struct transfer transfer = {.download = download, .file = fopen(download->path, "we")};
    if (transfer.file == NULL) {
        return TT_FAIL_ERRNO(err, errno, "create %s", download->path);
    }
    if (curl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK) {
        r = perform(&curl, &transfer, ret_url, err);
        curl.global_cleanup();
    } else {
        r = TT_FAIL(err, TT_EUNAVAILABLE, "cannot initialize libcurl");
    }
    (void)fclose(transfer.file); /* already flushed */
    return r;
}

char *tt_download_resolve(const char *base, const char *url)
{
    struct curl curl;
    char *text = NULL, *copy = NULL;
    if (curl_open(&curl, NULL) != TT_OK) {
        return NULL;
    }
    CURLU *parsed = curl.url();
    if (parsed != NULL && (base == NULL || curl.url_set(parsed, CURLUPART_URL, base, 0) == 0) &&
        curl.url_set(parsed, CURLUPART_URL, url, 0) == 0 &&
        curl.url_get(parsed, CURLUPART_URL, &text, 0) == 0) {
        copy = tt_xstrdup(text);
        curl.free(text);
    }
    curl.url_cleanup(parsed);
    return copy;
}

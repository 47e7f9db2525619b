#include "lib/curl/loader.h"

#include <dlfcn.h>
#include <string.h>

#include "base/str.h"
#include "lib/tls/verify.h"

#define LIBRARY "libcurl.so.4" /* from the libcurl4 package */

static const struct {
    const char *name; /* symbol name */
    size_t offset;    /* offset of the pointer in struct curl */
} functions[] = {
#define CURL_ROW(name) {"curl_" #name, offsetof(struct curl, name)},
    CURL_FUNCTIONS(CURL_ROW)
#undef CURL_ROW
};

int curl_open(struct curl *ret_curl, struct tt_err *err)
{
    struct curl curl;
    void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "outbound requests require the libcurl4 package: %s",
                       dlerror());
    }
    _Static_assert(sizeof curl == sizeof functions / sizeof functions[0] * sizeof(void *),
                   "struct curl must contain only the function pointers");
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        void *function = dlsym(library, functions[i].name);
        if (function == NULL) {
            return TT_FAIL(err, TT_EUNAVAILABLE, "libcurl is too old: %s", dlerror());
        }
        memcpy((char *)&curl + functions[i].offset, &function, sizeof function);
    }
    *ret_curl = curl;
    return TT_OK;
}

int curl_error_code(CURLcode result)
{
    switch ((int)result) { /* the cast avoids listing every code */
    case CURLE_COULDNT_RESOLVE_HOST:
        return TT_ENOTFOUND;
    case CURLE_LOGIN_DENIED: /* credentials in the URL */
    case CURLE_URL_MALFORMAT:
        return TT_EINVALID;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_CACERT_BADFILE:
        return TT_ETLS;
    case CURLE_WEIRD_SERVER_REPLY:
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_HTTP2:
        return TT_EPROTO;
    default:
        return TT_EUNAVAILABLE;
    }
}

static bool is_same_part(const struct curl *curl, CURLU *a, CURLU *b, CURLUPart part)
{
    char *of_a = NULL, *of_b = NULL;
    bool is_same = curl->url_get(a, part, &of_a, CURLU_DEFAULT_PORT) == CURLUE_OK &&
                   curl->url_get(b, part, &of_b, CURLU_DEFAULT_PORT) == CURLUE_OK &&
                   tt_str_eq_nocase(tt_str_c(of_a), tt_str_c(of_b));
    curl->free(of_a);
    curl->free(of_b);
    return is_same;
}

bool curl_is_same_origin(const struct curl *curl, const char *from, const char *to)
{
    CURLU *a = curl->url(), *b = curl->url();
    TT_ASSERT(a != NULL && b != NULL);
    bool is_same = curl->url_set(a, CURLUPART_URL, from, 0) == CURLUE_OK &&
                   curl->url_set(b, CURLUPART_URL, to, 0) == CURLUE_OK &&
                   is_same_part(curl, a, b, CURLUPART_SCHEME) &&
                   is_same_part(curl, a, b, CURLUPART_HOST) &&
                   is_same_part(curl, a, b, CURLUPART_PORT);
    curl->url_cleanup(a);
    curl->url_cleanup(b);
    return is_same;
}

CURLcode curl_limit_handshakes(CURL *easy, void *ssl_context, void *ret_problem)
{
    (void)easy;
    tt_tls_limit_handshakes(ssl_context, ret_problem);
    return CURLE_OK;
}

#include "lib/curl/loader.h"

#include <dlfcn.h>
#include <string.h>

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

CURLcode curl_limit_handshakes(CURL *easy, void *ssl_context, void *ret_problem)
{
    (void)easy;
    tt_tls_limit_handshakes(ssl_context, ret_problem);
    return CURLE_OK;
}

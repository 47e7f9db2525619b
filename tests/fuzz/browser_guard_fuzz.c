/* Fuzzes the guard of the console listeners with its cookie and subprotocol parsers. The input is a
 * path followed by lines "name:value". A credential must consist of two hexadecimal halves of the
 * input, and no subprotocol that is passed on may carry a key. */
#include <string.h>

#include "api/browser/guard.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HEADERS_MAX = 16 };

static void check_credential(struct tt_str input, struct tt_str credential)
{
    struct tt_str half;
    size_t count = 0;
    for (; tt_str_cut(&credential, '.', &half); count++) {
        TT_ASSERT(half.len > 0 && strspn(half.ptr, "0123456789abcdef") == half.len);
        TT_ASSERT(tt_str_find_str(input, half) >= 0);
    }
    TT_ASSERT(count == 2);
}

static void check_handshake(const struct tt_http_repeated *at)
{
    for (; at != NULL; at = at->next) {
        struct tt_str rest = at->header.value, protocol;
        while (tt_str_eq_c(at->header.name, "sec-websocket-protocol") &&
               tt_str_cut(&rest, ',', &protocol)) {
            TT_ASSERT(!tt_str_starts(tt_str_trim(protocol), TT_STR("tutti.key.")));
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct tt_str input = tt_str((const char *)data, size);
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 4 << 20);
    TT_AUTO_FREE char *url = tt_str_xdup(input);
    struct tt_browser_origin origin;
    TT_IGNORE(tt_browser_origin_parse(url, &origin, NULL));
    int r = tt_browser_origin_parse("https://Console.example:443/", &origin, NULL);
    TT_ASSERT(r == TT_OK && strcmp(origin.url, "https://console.example") == 0);

    struct tt_http_repeated headers[HEADERS_MAX];
    struct tt_http_request request = {.authority = TT_STR("console.example")};
    struct tt_str rest = input, line;
    (void)tt_str_cut(&rest, '\n', &request.path);
    for (size_t i = 0; i < HEADERS_MAX && tt_str_cut(&rest, '\n', &line); i++) {
        headers[i] = (struct tt_http_repeated){.next = i > 0 ? &headers[i - 1] : NULL};
        (void)tt_str_cut(&line, ':', &headers[i].header.name);
        headers[i].header.value = line;
        request.headers = request.handshake = &headers[i];
    }
    enum tt_browser_target target;
    if (tt_browser_guard(&origin, &request, arena, &target, NULL) != TT_OK) {
        return 0;
    }
    if (request.authorization.len > 0) {
        check_credential(input, request.authorization);
    }
    check_handshake(request.handshake);
    TT_ASSERT(target != TT_BROWSER_FILE || tt_str_find_str(request.path, TT_STR("/../")) < 0);
    return 0;
}

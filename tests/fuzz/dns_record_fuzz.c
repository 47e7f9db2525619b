/* Fuzzes the messages between a DNS record and its name server. The first byte selects the record
 * type and whether messages are signed. The rest is used as a response, and as the lines of an
 * update: the name, zone, value and expected data, and the key's name, algorithm and secret. */
#include "reconciler/provider/dns_message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { IS_SIGNED = 0x80 };

static void read_response(const char *type, bool is_signed, struct tt_str bytes,
                          struct tt_arena *arena)
{
    const struct dns_record_set set = {.zone = "example.org", .name = "www", .type = type};
    const struct dns_key key = {is_signed ? "key" : NULL, "hmac-sha256", "c2VjcmV0"};
    struct dns_message request;
    struct dns_response response;
    int r = dns_query(&set, &key, &request, NULL);
    TT_ASSERT(r == TT_OK);
    request.id = (uint16_t)((uint8_t)bytes.ptr[0] << 8 | (uint8_t)bytes.ptr[1]);
    if (dns_response(&request, bytes, arena, &response, NULL) == TT_OK) {
        TT_ASSERT(response.value_count <= DNS_VALUES_MAX && response.rdata_count <= DNS_VALUES_MAX);
    }
    dns_message_free(&request);
}

static void write_update(const char *type, bool is_signed, struct tt_str bytes,
                         struct tt_arena *arena)
{
    enum { NAME, ZONE, VALUE, EXPECTED, KEY_NAME, ALGORITHM, SECRET, LINE_COUNT };
    struct tt_str lines[LINE_COUNT];
    for (size_t i = 0; i < LINE_COUNT; i++) {
        struct tt_str line;
        if (!tt_str_cut(&bytes, '\n', &line)) {
            return;
        }
        lines[i] = tt_str_c(tt_arena_strndup(arena, line.ptr, line.len));
        if (lines[i].ptr == NULL) {
            return;
        }
    }
    const struct dns_record_set set = {lines[ZONE].ptr, lines[NAME].ptr,     type, 5,
                                       &lines[VALUE],   lines[VALUE].len > 0};
    const struct dns_record_set expected = {.values = &lines[EXPECTED],
                                            .value_count = lines[EXPECTED].len > 0};
    const struct dns_key key = {is_signed ? lines[KEY_NAME].ptr : NULL, lines[ALGORITHM].ptr,
                                lines[SECRET].ptr};
    struct dns_message update;
    struct dns_response values;
    TT_IGNORE(dns_values(&set, arena, &values, NULL));
    if (dns_update(&set, &expected, &key, &update, NULL) == TT_OK) {
        dns_message_free(&update);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const types[] = {"A",  "AAAA", "CAA", "CNAME", "MX",
                                        "NS", "PTR",  "SRV", "TXT"};
    if (size < 3) {
        return 0;
    }
    const struct tt_str bytes =
        tt_str_head(tt_str((const char *)data + 1, size - 1), DNS_MESSAGE_SIZE_MAX);
    const char *type = types[(size_t)(data[0] % IS_SIGNED) % (sizeof types / sizeof types[0])];
    struct tt_arena *arena = tt_arena_new(4096, 1 << 20);
    read_response(type, data[0] >= IS_SIGNED, bytes, arena);
    write_update(type, data[0] >= IS_SIGNED, bytes, arena);
    tt_arena_free(arena);
    return 0;
}

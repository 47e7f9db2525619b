/* Tests DNS messages: values are canonicalized, and invalid values and responses are rejected. */
#include "reconciler/provider/dns_message.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ldns/ldns.h>

static const struct dns_key no_key = {.name = NULL};
static const struct dns_key signing_key = {"tutti", "hmac-sha256", "c2VjcmV0"};

struct fixture {
    struct tt_arena *arena;
    struct tt_err err;
};

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    f->arena = tt_arena_new(4096, 1 << 20);
    tt_err_init(&f->err);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_arena_free(f->arena);
    tt_free(f);
    return 0;
}

static struct dns_record_set set_of(const char *type, const struct tt_str *values, size_t count)
{
    return (struct dns_record_set){.zone = "example.test",
                                   .name = "www",
                                   .type = type,
                                   .ttl = 60,
                                   .values = values,
                                   .value_count = count};
}

static void values_are_canonicalized(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *type;
        struct tt_str values[3];
        size_t count;
        const char *expected[2];
        size_t expected_count;
    } cases[] = {
        {"A", {{"10.0.0.2", 8}, {"10.0.0.1", 8}, {"10.0.0.2", 8}}, 3, {"10.0.0.1", "10.0.0.2"}, 2},
        {"AAAA", {{"2001:DB8:0:0::1", 15}}, 1, {"2001:db8::1"}, 1},
        {"MX", {{"10 Mail", 7}}, 1, {"10 mail.example.test."}, 1},
        {"CNAME", {{"Other.Example.", 14}}, 1, {"other.example."}, 1},
        {"TXT", {{"a \"b\" \\ c", 9}}, 1, {"a \"b\" \\ c"}, 1},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct dns_record_set set = set_of(cases[i].type, cases[i].values, cases[i].count);
        struct dns_response response;
        assert_int_equal(dns_values(&set, f->arena, &response, &f->err), TT_OK);
        assert_int_equal(response.value_count, cases[i].expected_count);
        for (size_t k = 0; k < response.value_count; k++) {
            if (!tt_str_eq_c(response.values[k], cases[i].expected[k])) {
                fail_msg("%s: %.*s", cases[i].type, TT_STR_ARG(response.values[k]));
            }
        }
    }
}

static void long_txt_value_round_trips(void **state)
{
    struct fixture *f = *state;
    char text[700];
    memset(text, 'k', sizeof text);
    struct tt_str value = tt_str(text, sizeof text);
    struct dns_record_set set = set_of("TXT", &value, 1);
    struct dns_response response;
    assert_int_equal(dns_values(&set, f->arena, &response, &f->err), TT_OK);
    assert_true(tt_str_eq(response.values[0], value));
}

static void a_value_of_another_type_is_named(void **state)
{
    struct fixture *f = *state;
    struct tt_str value = TT_STR("mail.example.test.");
    struct dns_record_set set = set_of("MX", &value, 1), none = set_of("MX", NULL, 0);
    struct dns_message message;
    assert_int_equal(dns_update(&set, &none, &no_key, &message, &f->err), TT_EINVALID);
    assert_non_null(
        strstr(tt_err_cause(&f->err), "\"mail.example.test.\" is not a valid MX value"));
}

static void unrelated_response_is_rejected(void **state)
{
    struct fixture *f = *state;
    struct dns_record_set set = set_of("A", NULL, 0);
    struct dns_message query;
    struct dns_response response;
    assert_int_equal(dns_query(&set, &no_key, &query, &f->err), TT_OK);
    struct tt_str echo = tt_str((const char *)query.bytes, query.size);
    assert_int_equal(dns_response(&query, TT_STR("nonsense"), f->arena, &response, &f->err),
                     TT_EPROTO);
    assert_int_equal(dns_response(&query, echo, f->arena, &response, &f->err), TT_EPROTO);
    query.bytes[2] |= 0x80; /* sets the QR bit: now a response */
    assert_int_equal(dns_response(&query, echo, f->arena, &response, &f->err), TT_OK);
    assert_int_equal(response.value_count, 0);
    query.id++;
    assert_int_equal(dns_response(&query, echo, f->arena, &response, &f->err), TT_EPROTO);
    dns_message_free(&query);
}

/* A false success would make the object the owner of records that it has not written. */
static void empty_query_response_does_not_confirm_an_update(void **state)
{
    struct fixture *f = *state;
    struct dns_record_set set = set_of("A", NULL, 0);
    struct dns_message update;
    struct dns_response response;
    assert_int_equal(dns_update(&set, &set, &no_key, &update, &f->err), TT_OK);
    uint8_t header[LDNS_HEADER_SIZE] = {update.bytes[0], update.bytes[1], update.bytes[2] | 0x80};
    struct tt_str bytes = tt_str((const char *)header, sizeof header);
    assert_int_equal(dns_response(&update, bytes, f->arena, &response, &f->err), TT_OK);
    assert_int_equal(response.outcome, DNS_DONE);
    header[3] = LDNS_RCODE_NXDOMAIN;
    assert_int_equal(dns_response(&update, bytes, f->arena, &response, &f->err), TT_OK);
    assert_int_equal(response.outcome, DNS_REJECTED);
    header[2] = 0x80; /* the opcode of a query */
    header[3] = LDNS_RCODE_NOERROR;
    assert_int_equal(dns_response(&update, bytes, f->arena, &response, &f->err), TT_EPROTO);
    dns_message_free(&update);
}

static void unsigned_response_to_a_signed_query_is_rejected(void **state)
{
    struct fixture *f = *state;
    const struct dns_key key = {"tutti", "hmac-sha256", "c2VjcmV0c2VjcmV0c2VjcmV0"};
    struct dns_record_set set = set_of("A", NULL, 0);
    struct dns_message query, plain;
    struct dns_response response;
    assert_int_equal(dns_query(&set, &key, &query, &f->err), TT_OK);
    assert_int_equal(dns_query(&set, &no_key, &plain, &f->err), TT_OK);
    plain.bytes[0] = (uint8_t)(query.id >> 8);
    plain.bytes[1] = (uint8_t)query.id;
    plain.bytes[2] |= 0x80;
    assert_int_equal(dns_response(&query, tt_str((const char *)plain.bytes, plain.size), f->arena,
                                  &response, &f->err),
                     TT_EPROTO);
    assert_non_null(strstr(tt_err_cause(&f->err), "not signed with the key tutti"));
    plain.bytes[3] |= 3; /* NXDOMAIN: there is no such name */
    assert_int_equal(dns_response(&query, tt_str((const char *)plain.bytes, plain.size), f->arena,
                                  &response, &f->err),
                     TT_EPROTO);
    dns_message_free(&query);
    dns_message_free(&plain);
}

/* The zone is appended to each relative name, and the names in values are not compressed. */
static void oversized_update_is_not_signed(void **state)
{
    struct fixture *f = *state;
    char zone[240] = "";
    struct tt_str values[DNS_VALUES_MAX];
    memset(zone, 'z', sizeof zone - 1);
    zone[59] = zone[119] = zone[179] = '.';
    for (int i = 0; i < DNS_VALUES_MAX; i++) {
        values[i] = tt_str_c(tt_arena_printf(f->arena, "0 0 %d target", i));
    }
    struct dns_record_set set = set_of("SRV", values, DNS_VALUES_MAX),
                          none = set_of("SRV", NULL, 0);
    struct dns_message message;
    set.zone = zone;
    assert_int_equal(dns_update(&set, &none, &signing_key, &message, &f->err), TT_EINVALID);
    assert_non_null(strstr(tt_err_cause(&f->err), "do not fit in one DNS message"));
}

/* The name compression of libldns takes many seconds for these names. */
static void names_with_many_labels_are_not_compressed(void **state)
{
    struct fixture *f = *state;
    char labels[121] = "";
    struct tt_str values[128];
    for (size_t i = 0; i < sizeof labels - 1; i++) {
        labels[i] = i % 2 == 0 ? 'a' : '.';
    }
    for (int i = 0; i < 128; i++) {
        values[i] = tt_str_c(tt_arena_printf(f->arena, "%s%d", labels, i));
    }
    struct dns_record_set set = set_of("NS", values, 128), none = set_of("NS", NULL, 0);
    struct dns_message message;
    set.zone = labels;
    assert_int_equal(dns_update(&set, &none, &signing_key, &message, &f->err), TT_OK);
    assert_true(message.size > 128 * 2 * strlen(labels)); /* each owner and value in full */
    dns_message_free(&message);
}

/* The signature has an unknown algorithm, for which LeakSanitizer checks the cleanup. */
static void forged_signature_is_rejected_at_any_size(void **state)
{
    struct fixture *f = *state;
    /* A header and one answer of type NULL, up to the length of its data. */
    static const char head[] = "\0\0\x84\0\0\0\0\1\0\0\0\1"
                               "\0\0\x0a\0\1\0\0\0\0";
    static const char signature[] = "\0\0\xfa\0\xff\0\0\0\0\0\x12"
                                    "\0\0\0\0\0\0\0\0\0\0\1m\0\0\0\0\0\0";
    static const size_t sizes[] = {100, DNS_MESSAGE_SIZE_MAX - 512, DNS_MESSAGE_SIZE_MAX};
    struct dns_record_set set = set_of("A", NULL, 0);
    struct dns_message query;
    struct dns_response response;
    assert_int_equal(dns_query(&set, &signing_key, &query, &f->err), TT_OK);
    query.id = 0;
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        TT_AUTO_FREE char *bytes = tt_xcalloc(sizes[i], 1);
        size_t head_size = sizeof head - 1, signature_size = sizeof signature - 1;
        size_t data_size = sizes[i] - head_size - 2 - signature_size;
        memcpy(bytes, head, head_size);
        bytes[head_size] = (char)(data_size >> 8);
        bytes[head_size + 1] = (char)data_size;
        memcpy(bytes + sizes[i] - signature_size, signature, signature_size);
        tt_err_init(&f->err);
        assert_int_equal(
            dns_response(&query, tt_str(bytes, sizes[i]), f->arena, &response, &f->err), TT_EPROTO);
        assert_non_null(strstr(tt_err_cause(&f->err), "not signed with the key tutti"));
    }
    dns_message_free(&query);
}

/* ---- responses that are expensive to parse ---- */

enum { ANSWER_COUNT_AT = 6, ADDITIONAL_COUNT_AT = 10, HEADER_SIZE = 12, RECORD_SIZE = 11 };
enum { TYPE_A = 1, TYPE_NULL = 10, TYPE_MX = 15, TYPE_TXT = 16, TYPE_HIP = 55, TYPE_TSIG = 250 };
#define ROOT TT_STR("\0")

static void put_u16(struct tt_buf *wire, size_t value)
{
    tt_buf_char(wire, (char)(value >> 8));
    tt_buf_char(wire, (char)value);
}

static void begin_response(struct tt_buf *wire)
{
    tt_buf_reset(wire);
    tt_buf_str(wire, TT_STR("\0\0\x84\0\0\0\0\0\0\0\0\0"));
}

/* Appends a record, and counts it in the header field at the offset `count_at`. */
static void put_record(struct tt_buf *wire, size_t count_at, struct tt_str owner, size_t type,
                       struct tt_str data)
{
    wire->ptr[count_at + 1]++;
    tt_buf_str(wire, owner);
    put_u16(wire, type);
    tt_buf_str(wire, TT_STR("\0\1\0\0\0\0"));
    put_u16(wire, data.len);
    tt_buf_str(wire, data);
}

static int parse(struct fixture *f, const struct tt_buf *wire)
{
    struct dns_record_set set = set_of("A", NULL, 0);
    const struct dns_message query = {.set = &set, .key = &no_key};
    struct dns_response response;
    tt_err_init(&f->err);
    return dns_response(&query, tt_buf_view(wire), f->arena, &response, &f->err);
}

static void signature_must_be_the_last_record(void **state)
{
    TT_AUTO_BUF struct tt_buf wire;
    tt_buf_init(&wire, DNS_MESSAGE_SIZE_MAX);
    begin_response(&wire);
    put_record(&wire, ADDITIONAL_COUNT_AT, ROOT, TYPE_TSIG, ROOT);
    assert_int_equal(parse(*state, &wire), TT_OK);
    put_record(&wire, ADDITIONAL_COUNT_AT, ROOT, TYPE_TSIG, ROOT);
    put_record(&wire, ADDITIONAL_COUNT_AT, ROOT, TYPE_TSIG, ROOT);
    assert_int_equal(parse(*state, &wire), TT_EPROTO);
}

/* Begins a response with a record that holds `count` compression pointers, each to the previous
 * one. Returns a name that points to the last. */
static struct tt_str begin_chain(struct fixture *f, struct tt_buf *wire, size_t count)
{
    TT_AUTO_BUF struct tt_buf chain;
    tt_buf_init(&chain, DNS_MESSAGE_SIZE_MAX);
    put_u16(&chain, 0);
    for (size_t i = 0; i <= count; i++) {
        put_u16(&chain, 0xc000 + HEADER_SIZE + RECORD_SIZE + 2 * i);
    }
    begin_response(wire);
    put_record(wire, ANSWER_COUNT_AT, ROOT, TYPE_NULL, tt_buf_view(&chain));
    return tt_str(tt_arena_strndup(f->arena, chain.ptr + chain.len - 2, 2), 2);
}

static void compression_pointers_of_a_name_are_limited(void **state)
{
    TT_AUTO_BUF struct tt_buf wire;
    tt_buf_init(&wire, DNS_MESSAGE_SIZE_MAX);
    for (size_t count = 100; count <= 200; count += 100) {
        int code = count == 100 ? TT_OK : TT_EPROTO;
        struct tt_str name = begin_chain(*state, &wire, count);
        put_record(&wire, ANSWER_COUNT_AT, name, TYPE_A, TT_STR("abcd"));
        assert_int_equal(parse(*state, &wire), code);
        name = begin_chain(*state, &wire, count);
        const char data[] = {0, 0, 0, 0, name.ptr[0], name.ptr[1]};
        put_record(&wire, ANSWER_COUNT_AT, ROOT, TYPE_MX, tt_str(data + 2, 4));
        assert_int_equal(parse(*state, &wire), code);
        (void)begin_chain(*state, &wire, count);
        put_record(&wire, ANSWER_COUNT_AT, ROOT, TYPE_HIP, tt_str(data, 6));
        assert_int_equal(parse(*state, &wire), TT_EPROTO);
    }
}

static void strings_are_limited(void **state)
{
    static const char empty_strings[257];
    TT_AUTO_BUF struct tt_buf wire;
    tt_buf_init(&wire, DNS_MESSAGE_SIZE_MAX);
    for (size_t count = 256; count <= 257; count++) {
        begin_response(&wire);
        put_record(&wire, ANSWER_COUNT_AT, ROOT, TYPE_TXT, tt_str(empty_strings, count));
        assert_int_equal(parse(*state, &wire), count == 256 ? TT_OK : TT_EPROTO);
    }
    begin_response(&wire);
    for (size_t count = 1; count <= 16; count++) {
        put_record(&wire, ANSWER_COUNT_AT, ROOT, TYPE_TXT, tt_str(empty_strings, 256));
        assert_int_equal(parse(*state, &wire), count < 16 ? TT_OK : TT_EPROTO);
    }
}

/* libldns would read the next record from the surplus data, which has not been checked. */
static void record_with_surplus_data_is_rejected(void **state)
{
    TT_AUTO_BUF struct tt_buf wire;
    tt_buf_init(&wire, DNS_MESSAGE_SIZE_MAX);
    begin_response(&wire);
    put_record(&wire, ANSWER_COUNT_AT, ROOT, TYPE_A, TT_STR("abcde"));
    assert_int_equal(parse(*state, &wire), TT_EPROTO);
}

/* LeakSanitizer checks the cleanup after an invalid key. */
static void only_valid_keys_sign(void **state)
{
    struct fixture *f = *state;
    static const struct {
        struct dns_key key;
        int code;
    } cases[] = {
        {{"tutti", "hmac-md5", "c2VjcmV0"}, TT_OK},
        {{"tutti.", "HMAC-SHA1", "c2Vj\ncmV0"}, TT_OK},
        {{"Tutti", "hmac-sha256", "c2VjcmV0"}, TT_OK},
        {{"tutti", "hmac-sha512", "c2VjcmU="}, TT_OK},
        {{"tutti", "hmac-sha356", "c2VjcmV0"}, TT_EINVALID},
        {{"tutti", "hmac-sha256", "not base64!"}, TT_EINVALID},
        {{"a..b", "hmac-sha256", "c2VjcmV0"}, TT_EINVALID},
    };
    struct dns_record_set set = set_of("A", NULL, 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct dns_message query = {.bytes = NULL};
        tt_err_init(&f->err);
        assert_int_equal(dns_query(&set, &cases[i].key, &query, &f->err), cases[i].code);
        if (cases[i].code == TT_OK) {
            ldns_pkt *packet = NULL;
            assert_int_equal(ldns_wire2pkt(&packet, query.bytes, query.size), LDNS_STATUS_OK);
            assert_true(ldns_pkt_tsig_verify(packet, query.bytes, query.size, cases[i].key.name,
                                             cases[i].key.secret, NULL));
            ldns_pkt_free(packet);
        }
        dns_message_free(&query);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(values_are_canonicalized),
        TEST(long_txt_value_round_trips),
        TEST(a_value_of_another_type_is_named),
        TEST(unrelated_response_is_rejected),
        TEST(empty_query_response_does_not_confirm_an_update),
        TEST(unsigned_response_to_a_signed_query_is_rejected),
        TEST(oversized_update_is_not_signed),
        TEST(names_with_many_labels_are_not_compressed),
        TEST(forged_signature_is_rejected_at_any_size),
        TEST(signature_must_be_the_last_record),
        TEST(compression_pointers_of_a_name_are_limited),
        TEST(strings_are_limited),
        TEST(record_with_surplus_data_is_rejected),
        TEST(only_valid_keys_sign),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}

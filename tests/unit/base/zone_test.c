/* Tests parsing of an RFC 8536 time zone file with one transition, complete and truncated at every
 * length. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/zone.h"

enum { FILE_SIZE = 44 + 44 + 9 + 12 + 8 };

/* Builds a zone that is UTC+1 until second 1000 and UTC+2 from then on. */
static struct tt_str zone_file(char out[FILE_SIZE])
{
    memset(out, 0, FILE_SIZE);
    memcpy(out, "TZif2", 5);
    out[44 - 5] = 1; /* the version 1 block needs one type */
    memcpy(out + 44 + 6, "TZif2", 5);
    char *header = out + 44 + 6;
    header[20 + 4 * 3 + 3] = 1; /* transition count */
    header[20 + 4 * 4 + 3] = 2; /* type count */
    char *body = header + 44;
    body[6] = 3;
    body[7] = (char)0xe8; /* 1000 */
    body[8] = 1;          /* the second type */
    body[9 + 2] = 0x0e;
    body[9 + 3] = 0x10; /* 3600 */
    body[15 + 2] = 0x1c;
    body[15 + 3] = 0x20; /* 7200 */
    return tt_str(out, (size_t)(body + 9 + 12 - out));
}

static void offset_changes_at_transition(void **state)
{
    char bytes[FILE_SIZE];
    struct tt_zone *zone = NULL;
    (void)state;
    assert_int_equal(tt_zone_parse(zone_file(bytes), &zone, NULL), TT_OK);
    assert_int_equal(tt_zone_offset(zone, 999), 3600);
    assert_int_equal(tt_zone_offset(zone, 1000), 7200);
    assert_int_equal(tt_zone_offset(zone, INT64_MAX), 7200);
    assert_int_equal(tt_zone_offset(NULL, 0), 0);
    tt_zone_free(zone);
}

static void truncated_file_is_rejected(void **state)
{
    char bytes[FILE_SIZE];
    struct tt_str whole = zone_file(bytes);
    struct tt_zone *zone = NULL;
    (void)state;
    for (size_t i = 0; i < whole.len; i++) {
        assert_int_equal(tt_zone_parse(tt_str_head(whole, i), &zone, NULL), TT_EBADREQUEST);
    }
    bytes[44 + 6 + 44 + 8] = 9; /* an undefined type */
    assert_int_equal(tt_zone_parse(whole, &zone, NULL), TT_EBADREQUEST);
    assert_int_equal(tt_zone_read(TT_STR("../../etc/passwd"), &zone, NULL), TT_EBADREQUEST);
    assert_null(zone);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(offset_changes_at_transition),
        cmocka_unit_test(truncated_file_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* A TZif file has a legacy block with 32-bit times and a block with 64-bit times; only the second
 * is read. After the last transition (2037 in Debian's files), the last offset continues to
 * apply. */
#include "base/zone.h"

#include <stdio.h>

#include "base/file.h"
#include "base/mem.h"

#define ZONE_FILES "/usr/share/zoneinfo/"

enum {
    HEADER_SIZE = 44,
    COUNTS_AT = 20,
    COUNTS = 6,
    TYPE_SIZE = 6,
    NAME_SIZE_MAX = 64,
    FILE_SIZE_MAX = 64 << 10
};
enum count { OF_UTC, OF_STANDARD, OF_LEAPS, OF_TIMES, OF_TYPES, OF_CHARS };

struct tt_zone {
    size_t count;     /* number of transitions */
    int64_t first;    /* offset before the first transition */
    int64_t *times;   /* owned; UTC, ascending; offsets[i] starts at times[i] */
    int64_t *offsets; /* owned; seconds */
};

static int64_t read_int(const char *at, size_t size)
{
    uint64_t value = (uint8_t)at[0] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < size; i++) {
        value = value << 8 | (uint8_t)at[i];
    }
    return (int64_t)value;
}

static int fail_invalid(struct tt_err *err)
{
    return TT_FAIL(err, TT_EBADREQUEST, "not a compiled time zone");
}

/* Reads and consumes a header. `time_size` is the size of a time in the block that follows. */
static bool read_header(struct tt_str *rest, size_t time_size, size_t counts[COUNTS],
                        size_t *ret_block_size)
{
    if (rest->len < HEADER_SIZE || !tt_str_starts(*rest, TT_STR("TZif"))) {
        return false;
    }
    for (size_t i = 0; i < COUNTS; i++) {
        int64_t count = read_int(rest->ptr + COUNTS_AT + 4 * i, 4);
        if (count < 0 || count > FILE_SIZE_MAX) {
            return false;
        }
        counts[i] = (size_t)count;
    }
    *ret_block_size = counts[OF_TIMES] * (time_size + 1) + counts[OF_TYPES] * TYPE_SIZE +
                      counts[OF_CHARS] + counts[OF_LEAPS] * (time_size + 4) + counts[OF_STANDARD] +
                      counts[OF_UTC];
    *rest = tt_str_skip(*rest, HEADER_SIZE);
    return *ret_block_size <= rest->len && counts[OF_TYPES] > 0;
}

int tt_zone_parse(struct tt_str bytes, struct tt_zone **ret_zone, struct tt_err *err)
{
    size_t counts[COUNTS];
    size_t size;
    struct tt_str rest = bytes;
    if (!read_header(&rest, 4, counts, &size)) {
        return fail_invalid(err);
    }
    rest = tt_str_skip(rest, size);
    if (!read_header(&rest, 8, counts, &size)) {
        return fail_invalid(err); /* pre-2005 format */
    }
    const char *kinds = rest.ptr + 8 * counts[OF_TIMES];
    const char *types = kinds + counts[OF_TIMES];
    struct tt_zone *zone = TT_NEW(struct tt_zone);
    zone->count = counts[OF_TIMES];
    zone->times = tt_xcalloc(zone->count + 1, sizeof *zone->times);
    zone->offsets = tt_xcalloc(zone->count + 1, sizeof *zone->offsets);
    zone->first = read_int(types, 4);
    for (size_t i = 0; i < zone->count; i++) {
        size_t type = (uint8_t)kinds[i];
        if (type >= counts[OF_TYPES]) {
            tt_zone_free(zone);
            return fail_invalid(err);
        }
        zone->times[i] = read_int(rest.ptr + 8 * i, 8);
        zone->offsets[i] = read_int(types + TYPE_SIZE * type, 4);
    }
    *ret_zone = zone;
    return TT_OK;
}

/* Reports whether `name` is a zone name that cannot escape the zoneinfo directory. */
static bool is_zone_name(struct tt_str name)
{
    bool is_valid = name.len > 0 && name.len < NAME_SIZE_MAX && name.ptr[0] != '/';
    for (size_t i = 0; is_valid && i < name.len; i++) {
        char c = name.ptr[i];
        is_valid = (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') ||
                   c == '_' || c == '-' || c == '+' || c == '/';
    }
    return is_valid;
}

int tt_zone_read(struct tt_str name, struct tt_zone **ret_zone, struct tt_err *err)
{
    char path[sizeof ZONE_FILES + NAME_SIZE_MAX];
    TT_AUTO_BUF struct tt_buf file = {0};
    if (!is_zone_name(name)) {
        return TT_FAIL(err, TT_EBADREQUEST, "unknown time zone %.*s",
                       TT_STR_ARG(tt_str_head(name, 64)));
    }
    (void)snprintf(path, sizeof path, ZONE_FILES "%.*s", TT_STR_ARG(name)); /* it fits */
    int r = tt_file_read(path, FILE_SIZE_MAX, &file, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "unknown time zone %.*s", TT_STR_ARG(name));
    }
    return tt_zone_parse(tt_buf_view(&file), ret_zone, err);
}

void tt_zone_free(struct tt_zone *zone)
{
    if (zone != NULL) {
        tt_free(zone->times);
        tt_free(zone->offsets);
        tt_free(zone);
    }
}

int64_t tt_zone_offset(const struct tt_zone *zone, int64_t utc)
{
    size_t low = 0;
    size_t high = zone != NULL ? zone->count : 0;
    if (zone == NULL) {
        return 0;
    }
    while (low < high) { /* count the transitions at or before utc */
        size_t middle = low + (high - low) / 2;
        if (zone->times[middle] <= utc) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low > 0 ? zone->offsets[low - 1] : zone->first;
}

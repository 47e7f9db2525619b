/* A name is accepted only if formatting the parsed entry reproduces it exactly. */
#include "server/backup/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/crc32c.h"
#include "base/mem.h"

void backup_catalog_init(struct backup_catalog *catalog, const char *server, const char *store_id)
{
    *catalog = (struct backup_catalog){.count = 0};
    (void)snprintf(catalog->prefix, sizeof catalog->prefix, "tutti-%.63s-%08" PRIx32 "-", server,
                   tt_crc32c(0, store_id, strlen(store_id)));
}

void backup_catalog_fini(struct backup_catalog *catalog)
{
    tt_free(catalog->entries);
}

void backup_catalog_name(const struct backup_catalog *catalog, const struct backup_entry *entry,
                         char out[BACKUP_NAME_SIZE])
{
    char t[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(entry->created_s * 1000, t);
    (void)snprintf(out, BACKUP_NAME_SIZE, "%s%.4s%.2s%.5s%.2s%.2sZ-r%" PRIu64 ".backup",
                   catalog->prefix, t, t + 5, t + 8, t + 14, t + 17, entry->revision);
}

static bool parse(const struct backup_catalog *catalog, struct tt_str name,
                  struct backup_entry *ret_entry)
{
    const size_t head_size = strlen("20260102T030405Z-r");
    struct tt_str rest = tt_str_skip(name, strlen(catalog->prefix));
    struct tt_str digits;
    char text[BACKUP_NAME_SIZE];
    uint64_t created_ms = 0;
    if (rest.len <= head_size) {
        return false;
    }
    const char *t = rest.ptr;
    (void)snprintf(text, sizeof text, "%.4s-%.2s-%.5s:%.2s:%.2sZ", t, t + 4, t + 6, t + 11, t + 13);
    rest = tt_str_skip(rest, head_size);
    if (!tt_time_parse(tt_str_c(text), &created_ms) || !tt_str_cut(&rest, '.', &digits) ||
        !tt_str_to_u64(digits, &ret_entry->revision)) {
        return false;
    }
    ret_entry->created_s = created_ms / 1000;
    backup_catalog_name(catalog, ret_entry, text);
    return tt_str_eq_c(name, text);
}

void backup_catalog_add(struct backup_catalog *catalog, struct tt_str name)
{
    struct backup_entry entry;
    if (catalog->count == BACKUP_ENTRIES_MAX || !parse(catalog, name, &entry)) {
        return;
    }
    if (catalog->count == catalog->capacity) {
        catalog->capacity = 2 * catalog->capacity + 16;
        catalog->entries = tt_xrealloc(catalog->entries, catalog->capacity * sizeof entry);
    }
    catalog->entries[catalog->count++] = entry;
}

static int newest_first(const void *a, const void *b)
{
    const struct backup_entry *x = a;
    const struct backup_entry *y = b;
    if (x->revision != y->revision) {
        return x->revision > y->revision ? -1 : 1;
    }
    return (x->created_s < y->created_s) - (x->created_s > y->created_s);
}

void backup_catalog_sort(struct backup_catalog *catalog)
{
    struct backup_entry *entries = catalog->entries;
    size_t count = 1;
    if (catalog->count == 0) {
        return;
    }
    qsort(entries, catalog->count, sizeof *entries, newest_first);
    /* Retention would delete a backup that a listing repeats, because it counts entries. */
    for (size_t i = 1; i < catalog->count; i++) {
        if (newest_first(&entries[count - 1], &entries[i]) != 0) {
            entries[count++] = entries[i];
        }
    }
    catalog->count = count;
}

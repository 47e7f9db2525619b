/* Names scheduled backups, and orders those of one server for retention. A name is
 *   tutti-SERVER-STORE-20260102T030405Z-rREVISION.backup
 * where STORE is a hash of the store's ID. The prefix is the part before the time.
 *
 * Ownership: the catalog owns its entries.
 * Thread: one at a time; no I/O.
 * Errors: none. */
#ifndef SERVER_BACKUP_CATALOG_H
#define SERVER_BACKUP_CATALOG_H

#include "base/str.h"

enum { BACKUP_PREFIX_SIZE = 96, BACKUP_NAME_SIZE = 160, BACKUP_ENTRIES_MAX = 100000 };

struct backup_entry {
    uint64_t revision;
    uint64_t created_s; /* Unix time */
};
struct backup_catalog {
    char prefix[BACKUP_PREFIX_SIZE];
    struct backup_entry *entries; /* owned */
    size_t count, capacity;
};
void backup_catalog_init(struct backup_catalog *catalog, const char *server, const char *store_id);
void backup_catalog_fini(struct backup_catalog *catalog);
void backup_catalog_name(const struct backup_catalog *catalog, const struct backup_entry *entry,
                         char out[BACKUP_NAME_SIZE]);
/* Adds the file `name` if backup_catalog_name could have produced it. Ignores any other name, and
 * all names beyond BACKUP_ENTRIES_MAX. */
void backup_catalog_add(struct backup_catalog *catalog, struct tt_str name);
/* Sorts the entries from newest to oldest by revision, which a wrong clock cannot affect, and
 * removes duplicates. */
void backup_catalog_sort(struct backup_catalog *catalog);

#endif

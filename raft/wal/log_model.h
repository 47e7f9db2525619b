/* The logical state of the log after each record: term, vote, snapshot and the location of every
 * retained entry. The engine and recovery share this code. Private to raft/wal.
 *
 * Ownership: plain struct that owns its index.
 * Thread: the log's.
 * Errors: a record that is invalid in the current state is rejected with a static reason, and the
 * model is unchanged. */
#ifndef RAFT_WAL_LOG_MODEL_H
#define RAFT_WAL_LOG_MODEL_H

#include "raft/wal/log_format.h"

/* The location and metadata of one retained entry. */
struct log_location {
    /* Virtual byte address of its record; with LOG_LOCATION_STAGED, the offset in the staged
     * batch. */
    uint64_t position;
    uint64_t term;
    uint32_t size; /* payload size */
    uint8_t type;  /* enum raft_entry_type */
};
#define LOG_LOCATION_STAGED (UINT64_C(1) << 63)

struct log_model {
    struct log_state state;         /* after the newest record */
    struct log_location *locations; /* not a ring, because trims are rare and large */
    size_t head;                    /* offset of the first retained location */
    size_t count;                   /* retained locations */
    size_t capacity;                /* allocated locations */
    uint64_t locations_first;       /* entry index of the first retained (or next) location */
};

void log_model_fini(struct log_model *model);
/* Resets the in-memory model of the log, which must be zeroed or in use, to `base`: the state
 * recorded at the start of a segment. The disk locations of earlier entries stay unknown. */
void log_model_begin(struct log_model *model, const struct log_state *base);
/* Updates the in-memory model of the log with a record whose data is `bytes` and whose byte address
 * in the log is `address`. Returns NULL on success, or the reason why the record is invalid. */
const char *log_model_apply(struct log_model *model, const struct log_record *record,
                            const uint8_t *bytes, uint64_t address);
/* Returns the position, term, size and type of entry `index`, or NULL if the entry is not retained
 * or its location is unknown. The result is borrowed until the next log_model_apply. */
struct log_location *log_model_locate(const struct log_model *model, uint64_t index);
/* Reports whether the disk location of every entry from state.first_index onwards is known. */
bool log_model_complete(const struct log_model *model);

#endif

/* Disk copies that are restored after they have become stale (sim_copy.c).
 *
 * Ownership: a server owns its copy until the copy is restored.
 * Thread: single-threaded.
 * Errors: reported through sim_fail. */
#ifndef TESTS_SIM_SIM_COPY_H
#define TESTS_SIM_SIM_COPY_H

#include "raft/node/marks.h"
#include "raft/storage/disk_memory.h"

struct sim_copy {
    struct tt_disk_memory *disk; /* owned; NULL = none */
    struct tt_mark mark;         /* upper bound of the copy's progress */
    bool just_restored;          /* restored, and not yet started */
    bool is_stale;               /* restored, whether or not started since */
    /* Last durable index before the restore; acknowledgements may still be in flight. */
    uint64_t acked_index;
};

struct sim;
void sim_copy_step(struct sim *sim);
/* A member with a stale disk is still undetected. */
bool sim_copy_is_undetected(const struct sim *sim);

#endif

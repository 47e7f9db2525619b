/* Copies of disks that are put back when they are out of date (sim_copy.c).
 *
 * Ownership: a server owns its copy until it is put back. Thread: one. Errors: sim_fail. */
#ifndef TESTS_SIM_SIM_COPY_H
#define TESTS_SIM_SIM_COPY_H

#include "raft/node/marks.h"
#include "raft/storage/disk_memory.h"

struct sim_copy {
    struct tt_disk_memory *disk; /* owned; NULL = none */
    struct tt_mark mark;         /* how far it goes at most */
    bool put_back;               /* it is the server's disk now, and was not started yet */
    bool forgetful;              /* likewise, and it may have been started */
    uint64_t confirmed; /* forgetful: last entry on the disk it had; answers may be on their way */
};

struct sim;
void sim_copy_step(struct sim *sim);
bool sim_copy_lives(const struct sim *sim); /* a member with an older disk, not refused */

#endif

/* Computes how far ahead of the old cluster a new one starts.
 *
 * How far the old cluster advanced after the backup, or after the surviving server fell behind, is
 * unknown. A fixed jump covers months of activity. The same backup may also be restored twice, and
 * the second cluster must not reuse the first one's values. Terms therefore start no lower than the
 * Unix time in seconds, and revisions no lower than the Unix time in microseconds; both advance
 * more slowly than that. A wrong clock defeats only this second safeguard. */
#include "server/offline.h"

#include <inttypes.h>

#include "audit/epochs.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/intmath.h"
#include "model/events/offsets.h"
#include "model/object/keys.h"
#include "raft/storage/datadir.h"

enum { TERM_JUMP = 1000000 };
#define REVISION_JUMP  UINT64_C(1000000000000)
#define REVISION_FLOOR (UINT64_C(1) << 52) /* cap: clients may parse revisions as doubles */

uint64_t offline_term(uint64_t last_term)
{
    return tt_u64_max(last_term + TERM_JUMP, tt_clock_wall_ms(tt_clock_real()) / 1000);
}

struct tt_bytes *offline_bump_command(void)
{
    TT_AUTO_BUF struct tt_buf tokens;
    tt_buf_init(&tokens, TT_KEY_SIZE_MAX);
    int r = tt_key_row(&tokens, TT_STR("tokens"), TT_STR(""), NULL);
    TT_ASSERT(r == TT_OK);
    uint64_t now_us = tt_clock_wall_ms(tt_clock_real()) * 1000;
    const struct tt_leap leap = {.by = REVISION_JUMP,
                                 .at_least = tt_u64_min(now_us, REVISION_FLOOR),
                                 .delete_prefix = tt_buf_view(&tokens)};
    return tt_command_leap(&leap);
}

int offline_epoch_command(const struct tt_version *version, uint64_t last_id,
                          struct tt_bytes **ret_command, struct tt_err *err)
{
    uint64_t revision = tt_version_revision(version), start_ms = tt_version_time_ms(version) + 1;
    TT_AUTO_FREE char *audit_key = tt_xasprintf(TT_AUDIT_EPOCH_PREFIX "%020" PRIu64, revision);
    TT_AUTO_FREE char *audit = tt_xasprintf("%" PRIu64, last_id);
    TT_AUTO_FREE char *offsets = tt_offset_add_epoch(version, start_ms, revision);
    const struct tt_txn_op ops[] = {
        {.kind = TT_OP_PUT,
         .key = tt_str_c(audit_key),
         .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(audit)}},
        {.kind = TT_OP_PUT,
         .key = TT_STR(TT_OFFSET_EPOCHS_KEY),
         .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(offsets)}},
    };
    const struct tt_txn txn = {.ops = ops, .op_count = 2, .verb = TT_STR("update")};
    int r = tt_txn_encode(&txn, ret_command, err);
    if (r == TT_OK) {
        /* Advances the store's clock into the epoch, even if the new leader's clock is behind. */
        r = tt_command_stamp((uint8_t *)(uintptr_t)(*ret_command)->ptr, (*ret_command)->size,
                             start_ms, err);
        TT_ASSERT(r == TT_OK);
    }
    return r;
}

int offline_check_name(const char *data_dir, const char *name, struct tt_err *err)
{
    struct tt_datadir *datadir = NULL;
    struct tt_datadir_identity identity;
    bool is_other = tt_path_exists(data_dir) &&
                    tt_datadir_open(tt_disk_system(), data_dir, true, &datadir, NULL) == TT_OK &&
                    tt_datadir_has_member(datadir) &&
                    tt_datadir_identity(datadir, &identity, NULL) == TT_OK &&
                    strcmp(identity.name, name) != 0;
    tt_datadir_free(datadir);
    return is_other ? TT_FAIL(err, TT_EBADREQUEST,
                              "%s holds the data of the server %s, not of %s: use that name and a "
                              "certificate for it, or restore again with --name %s",
                              data_dir, identity.name, name, name)
                    : TT_OK;
}

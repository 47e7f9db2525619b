/* tuttid recover: after quorum loss, makes the server that owns this data directory the only member
 * of a new cluster.
 *
 * It reads the member's identity and the last configuration (from the log, else the snapshot), and
 * assigns a new cluster ID. In a much later term, it then appends a configuration with this server
 * as the only voter, and a revision bump. All log entries are kept, committed or not, so every
 * acknowledged write that this server had survives. The ID is changed first: a crash in between
 * leaves a server that reaches no peer, and the command can be run again.
 *
 * A last entry starts new epochs of audit IDs and event offsets. It depends on the state at the end
 * of the log, so the snapshot and the log are first replayed in memory.
 *
 * --dry-run only prints the position of the log. The server to recover is the one with the highest
 * last term, then the highest last index. */
#include <inttypes.h>
#include <raft.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "audit/epochs.h"
#include "base/options.h"
#include "raft/node/membership.h"
#include "raft/node/node_store.h"
#include "raft/node/packing.h"
#include "raft/storage/datadir.h"
#include "raft/storage/fence.h"
#include "raft/storage/snapshot_file.h"
#include "server/offline.h"

enum { OPTION_COUNT = 5, WORDS_MAX = 64, REPLAY_SIZE_MAX = 4 << 20 };

struct recovery {
    const char *data_dir;     /* borrowed from argv */
    const char *peer_address; /* NULL: unchanged */
    bool is_dry_run;          /* --dry-run */
    bool help;
    struct tt_datadir *datadir;          /* owned; locked while open */
    struct tt_wal *wal;                  /* owned */
    struct tt_wal_recovered log;         /* state of the log when it was opened */
    struct tt_datadir_identity identity; /* cluster_id is the old one until it is replaced */
    struct tt_membership last;           /* the last configuration */
    uint64_t last_term;                  /* term of the last entry */
    struct tt_bytes *bump, *epochs;      /* owned; the first commands of the new cluster */
};

static int parse(struct recovery *recovery, int argc, char **argv, struct tt_err *err)
{
    const struct tt_option options[OPTION_COUNT] = {
        {"data-dir", 'd', TT_OPTION_STRING, &recovery->data_dir, "DIR",
         "Data directory of a stopped server (required)"},
        {"peer-address", 0, TT_OPTION_STRING, &recovery->peer_address, "HOST:PORT",
         "Address at which other servers reach this server (default: unchanged)"},
        {"dry-run", 0, TT_OPTION_FLAG, &recovery->is_dry_run, NULL,
         "Print the position of the server's log without changing anything"},
        TT_OPTION_ALIAS_OF("show", "dry-run"),
        {"help", 'h', TT_OPTION_FLAG, &recovery->help, NULL, "Show this help"},
    };
    const struct tt_option_set set = {options, OPTION_COUNT};
    const char *words[WORDS_MAX];
    size_t word_count = 0;
    int r = argc <= WORDS_MAX ? tt_options_parse(&set, argc, argv, words, &word_count, err)
                              : TT_FAIL(err, TT_EBADREQUEST, "too many arguments");
    if (r == TT_OK && recovery->help) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 64 << 10);
        tt_buf_c(&text,
                 "Usage: tuttid recover --data-dir DIR [--dry-run]\n\n"
                 "Recover from quorum loss: make this server the only member of a new cluster\n"
                 "that keeps its data.\n\n");
        tt_options_help(&set, &text);
        (void)fwrite(text.ptr, 1, text.len, stdout);
        return TT_OK;
    }
    if (r == TT_OK && (recovery->data_dir == NULL || word_count > 0)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--data-dir is required; see --help");
    }
    return r;
}

/* ---- reading ---- */

static int read_snapshot_config(struct recovery *recovery, struct tt_err *err)
{
    TT_AUTO(tt_snapshot_file) file = NULL;
    const struct tt_wal_snapshot *named = &recovery->log.snapshot;
    if (named->index == 0) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "the log has no configuration: this server never belonged to a cluster");
    }
    int r = tt_snapshot_file_open(tt_disk_system(), tt_datadir_snapshot_dir(recovery->datadir),
                                  named->index, named->term, &file, err);
    if (r == TT_OK) {
        r = tt_snapshot_file_verify(file, err);
    }
    return r == TT_OK ? tt_membership_decode(tt_snapshot_file_meta(file)->configuration,
                                             &recovery->last, err)
                      : r;
}

static int read_entry_config(struct recovery *recovery, uint64_t index, struct tt_err *err)
{
    struct tt_wal_plan plan;
    int r = tt_wal_plan(recovery->wal, index, 1, &plan, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_wal_entry *entries = tt_xcalloc(plan.count, sizeof *entries);
    r = tt_wal_read(&plan, entries, err);
    const struct tt_bytes *payload = r == TT_OK ? entries[0].payload : NULL;
    if (r == TT_OK && payload == NULL) {
        r = TT_FAIL(err, TT_ECORRUPT, "entry %" PRIu64 " is an empty configuration", index);
    } else if (r == TT_OK) {
        struct tt_str config = TT_STR_NONE;
        struct tt_str command; /* the command attached to the change; unused */
        r = tt_membership_split(tt_bytes_view(payload), &config, &command, err);
        if (r == TT_OK) {
            r = tt_membership_decode(config, &recovery->last, err);
        }
    }
    for (size_t i = 0; i < plan.count; i++) {
        tt_bytes_unref(entries[i].payload);
    }
    tt_free(entries);
    tt_wal_plan_fini(&plan);
    return r;
}

/* Reads the newest configuration from the log, or else from the snapshot. */
static int read_config(struct recovery *recovery, struct tt_err *err)
{
    uint8_t type = 0;
    uint64_t term = 0;
    for (uint64_t index = recovery->log.last_index; index >= recovery->log.first_index; index--) {
        if (tt_wal_entry_info(recovery->wal, index, &term, &type) && type == RAFT_CHANGE) {
            return read_entry_config(recovery, index, err);
        }
    }
    return read_snapshot_config(recovery, err);
}

static int open_all(struct recovery *recovery, struct tt_err *err)
{
    TT_AUTO_FREE char *member = tt_xasprintf("%s/member", recovery->data_dir);
    struct stat status;
    if (geteuid() == 0 && stat(member, &status) == 0 && status.st_uid != 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s belongs to the user ID %u, which could not read the new files: run the "
                       "command as that user, for example with \"runuser -u tutti --\"",
                       member, (unsigned)status.st_uid);
    }
    int r = tt_datadir_open(tt_disk_system(), recovery->data_dir, true, &recovery->datadir, err);
    if (r == TT_OK && !tt_datadir_has_member(recovery->datadir)) {
        r = TT_FAIL(err, TT_ENOTFOUND, "%s is not the data directory of a member",
                    recovery->data_dir);
    }
    if (r == TT_OK) {
        r = tt_datadir_identity(recovery->datadir, &recovery->identity, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct tt_wal_config config = {.disk = tt_disk_system(),
                                         .dir = tt_datadir_log_dir(recovery->datadir)};
    r = tt_wal_open(&config, &recovery->wal, &recovery->log, err);
    if (r == TT_OK) {
        r = read_config(recovery, err);
    }
    uint8_t type = 0;
    recovery->last_term = recovery->log.snapshot.term;
    if (r == TT_OK) {
        /* If no entries follow the snapshot, the call fails and the snapshot's term is kept. */
        (void)tt_wal_entry_info(recovery->wal, recovery->log.last_index, &recovery->last_term,
                                &type);
    }
    return r;
}

/* ---- replaying ---- */

static int load_snapshot(const struct recovery *recovery, struct tt_store *store,
                         struct tt_err *err)
{
    TT_AUTO(tt_snapshot_file) file = NULL;
    TT_AUTO(tt_snapshot_reader) reader = tt_snapshot_reader_new(store);
    const struct tt_wal_snapshot *named = &recovery->log.snapshot;
    struct tt_str chunk;
    int r = tt_snapshot_file_open(tt_disk_system(), tt_datadir_snapshot_dir(recovery->datadir),
                                  named->index, named->term, &file, err);
    while (r == TT_OK && (r = tt_snapshot_file_next(file, &chunk, err)) == TT_OK && chunk.len > 0) {
        r = tt_snapshot_reader_feed(reader, chunk, err);
    }
    return r == TT_OK ? tt_snapshot_reader_finish(reader, err) : r;
}

static int replay_entry(struct tt_store *store, const struct tt_wal_entry *entry,
                        struct tt_err *err)
{
    struct tt_str rest = entry->payload != NULL ? tt_bytes_view(entry->payload) : TT_STR("");
    uint64_t sequence = tt_node_store_sequence(entry->index, 0);
    struct packed_command packed = {.command = TT_STR("")};
    struct tt_apply_result result;
    int r = TT_OK;
    if (entry->type == RAFT_CHANGE) {
        r = tt_membership_split(rest, NULL, &packed.command, err);
        return r == TT_OK && packed.command.len > 0
                   ? tt_store_apply(store, sequence, packed.command, &result, err)
                   : r;
    }
    while (r == TT_OK && entry->type == RAFT_COMMAND && rest.len > 0) {
        r = packing_next(&rest, &packed) == 1
                ? tt_store_apply(store, sequence++, packed.command, &result, err)
                : TT_FAIL(err, TT_ECORRUPT, "entry %" PRIu64 " is malformed", entry->index);
    }
    return r;
}

/* Applies some entries from *index on, and advances *index past them. */
static int replay_batch(const struct recovery *recovery, struct tt_store *store, uint64_t *index,
                        struct tt_err *err)
{
    struct tt_wal_plan plan;
    int r = tt_wal_plan(recovery->wal, *index, REPLAY_SIZE_MAX, &plan, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_wal_entry *entries = tt_xcalloc(plan.count, sizeof *entries);
    r = tt_wal_read(&plan, entries, err);
    size_t count = r == TT_OK ? plan.count : 0;
    for (size_t i = 0; i < count; i++) {
        r = r == TT_OK ? replay_entry(store, &entries[i], err) : r;
        tt_store_publish(store);
        tt_bytes_unref(entries[i].payload);
    }
    *index += count;
    tt_free(entries);
    tt_wal_plan_fini(&plan);
    return r;
}

/* Sets recovery->bump and recovery->epochs. */
static int prepare_commands(struct recovery *recovery, struct tt_err *err)
{
    struct tt_store *store = tt_store_new();
    struct tt_apply_result result;
    uint64_t index = recovery->log.snapshot.index + 1;
    int r = index > 1 ? load_snapshot(recovery, store, err) : TT_OK;
    while (r == TT_OK && index <= recovery->log.last_index) {
        r = replay_batch(recovery, store, &index, err);
    }
    recovery->bump = offline_bump_command();
    if (r == TT_OK) {
        r = tt_store_apply(store, tt_node_store_sequence(index, 0), tt_bytes_view(recovery->bump),
                           &result, err);
    }
    if (r == TT_OK) {
        tt_store_publish(store);
        TT_AUTO(tt_version) version = tt_store_version(store);
        r = offline_epoch_command(version, tt_audit_last_id(version), &recovery->epochs, err);
    }
    tt_store_free(store);
    return r != TT_OK ? TT_WRAP(err, r, "replay the log (nothing was changed)") : TT_OK;
}

/* ---- writing ---- */

static int append_config(struct recovery *recovery, const struct tt_member *survivor,
                         struct tt_err *err)
{
    struct tt_membership_recovery plan;
    uint64_t term =
        recovery->log.term > recovery->last_term ? recovery->log.term : recovery->last_term;
    int r =
        tt_membership_recover(survivor, offline_term(term), recovery->log.last_index, &plan, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_bytes *bump = tt_node_store_entry(tt_bytes_view(recovery->bump));
    struct tt_bytes *epochs = tt_node_store_entry(tt_bytes_view(recovery->epochs));
    const struct tt_wal_entry entries[] = {
        {.index = plan.index, .term = plan.term, .type = RAFT_CHANGE, .payload = plan.config},
        {.index = plan.index + 1, .term = plan.term, .type = RAFT_COMMAND, .payload = bump},
        {.index = plan.index + 2, .term = plan.term, .type = RAFT_COMMAND, .payload = epochs},
    };
    r = tt_wal_stage_hard_state(recovery->wal, plan.term, survivor->id, err);
    for (size_t i = 0; r == TT_OK && i < sizeof entries / sizeof entries[0]; i++) {
        r = tt_wal_stage_entry(recovery->wal, &entries[i], err);
    }
    if (r == TT_OK) {
        r = tt_wal_stop(recovery->wal, err);
    }
    tt_bytes_unref(plan.config);
    tt_bytes_unref(epochs);
    tt_bytes_unref(bump);
    return r;
}

static int rewrite_membership(struct recovery *recovery, struct tt_err *err)
{
    const struct tt_member *self = tt_membership_get(&recovery->last, recovery->identity.member_id);
    if (self == NULL || self->role == TT_ROLE_SPARE) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s was not a voter: recover the voter with the most up-to-date log",
                       recovery->identity.name);
    }
    struct tt_member survivor = *self;
    if (recovery->peer_address != NULL) {
        int size = snprintf(survivor.peer_address, sizeof survivor.peer_address, "%s",
                            recovery->peer_address);
        if (size <= 0 || (size_t)size >= sizeof survivor.peer_address) {
            return TT_FAIL(err, TT_EBADREQUEST, "--peer-address is too long");
        }
    }
    int r = tt_fence_check(tt_disk_system(), tt_datadir_member_dir(recovery->datadir), err);
    r = r == TT_OK ? prepare_commands(recovery, err) : r;
    if (r != TT_OK) {
        return r;
    }
    tt_cluster_id_advance(recovery->identity.cluster_id);
    r = tt_datadir_set_identity(recovery->datadir, &recovery->identity, err);
    if (r == TT_OK) {
        r = append_config(recovery, &survivor, err);
    }
    return r != TT_OK ? TT_WRAP(err, r, "recovery is incomplete; run the command again") : TT_OK;
}

static void print_state(const struct recovery *recovery)
{
    (void)printf("%s: member %" PRIu64 " of cluster %s, last term %" PRIu64 ", last index %" PRIu64
                 "\n",
                 recovery->identity.name, recovery->identity.member_id,
                 recovery->identity.cluster_id, recovery->last_term, recovery->log.last_index);
    for (size_t i = 0; i < recovery->last.count; i++) {
        const struct tt_member *member = &recovery->last.members[i];
        (void)printf("  %s, id %" PRIu64 ", at %s\n", member->name, member->id,
                     member->peer_address);
    }
}

int offline_recover(int argc, char **argv, struct tt_err *err)
{
    struct recovery recovery = {.data_dir = NULL};
    int r = parse(&recovery, argc, argv, err);
    if (r != TT_OK || recovery.help) {
        return r;
    }
    r = open_all(&recovery, err);
    if (r == TT_OK) {
        print_state(&recovery);
    }
    if (r == TT_OK && !recovery.is_dry_run) {
        r = rewrite_membership(&recovery, err);
    }
    if (r == TT_OK && !recovery.is_dry_run) {
        (void)printf(
            "%s is now the only server of the new cluster %s\n"
            "next: start it as before; delete the data directories of the other servers and\n"
            "add them as new members (tuttictl cluster add, tuttid server --join)\n"
            "Old servers that cannot reach this one can still form a second cluster: fence\n"
            "them before you start it (docs/ops/recovery.md)\n",
            recovery.identity.name, recovery.identity.cluster_id);
    }
    tt_bytes_unref(recovery.bump);
    tt_bytes_unref(recovery.epochs);
    tt_wal_free(recovery.wal);
    tt_datadir_free(recovery.datadir);
    return r;
}

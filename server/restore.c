/* tuttid restore: creates the data directory of a new cluster's first server from a backup file.
 *
 * The whole file is verified (hash and frames) and then loaded into a store, which checks its
 * contents and completeness. DIR/.restoring then receives a member with a new cluster ID, a
 * snapshot of the store with this server as the only voter, and a log that starts after the
 * snapshot. Renaming that member to DIR/member commits the restore, so DIR can be a mount point.
 * Any earlier failure leaves DIR without a member, and the next attempt removes DIR/.restoring. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "audit/epochs.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/host_port.h"
#include "base/json.h"
#include "base/options.h"
#include "base/rng.h"
#include "ctl/cluster/backup_file.h"
#include "lib/json/json.h"
#include "raft/node/membership.h"
#include "raft/node/node_store.h"
#include "raft/storage/datadir.h"
#include "raft/storage/snapshot_file.h"
#include "server/audit.h"
#include "server/offline.h"
#include "store/pause.h"
#include "store/store.h"
#include "store/txn.h"

#define STAGING_NAME ".restoring"

enum { OPTION_COUNT = 7, CHUNK_SIZE = 256 << 10, WORDS_MAX = 64, HEADER_SIZE_MAX = 4096 };

struct restore {
    /* Options, borrowed from argv. */
    const char *from, *data_dir, *name, *peer_address, *audit_dir;
    uint64_t member_id; /* never 0 */
    bool help;
    uint64_t term;                       /* term of the new cluster's first snapshot */
    char created[TT_TIME_TEXT_SIZE];     /* creation time of the backup */
    char *staging_dir;                   /* DIR/.restoring */
    struct tt_store *store;              /* owned; loaded from the backup */
    struct tt_datadir_identity identity; /* identity of the new cluster's first server */
};

static int parse(struct restore *restore, int argc, char **argv, struct tt_err *err)
{
    const struct tt_option options[OPTION_COUNT] = {
        {"from", 0, TT_OPTION_STRING, &restore->from, "FILE", "Backup file (required)"},
        {"data-dir", 'd', TT_OPTION_STRING, &restore->data_dir, "DIR",
         "Data directory to create; must be empty or not exist (required)"},
        {"name", 'n', TT_OPTION_STRING, &restore->name, "NAME",
         "Name of the server, as in its certificate (required)"},
        {"peer-address", 0, TT_OPTION_STRING, &restore->peer_address, "HOST:PORT",
         "Address at which other servers reach this server (required)"},
        {"member-id", 0, TT_OPTION_U64, &restore->member_id, "ID",
         "Member ID of the server (default: 1)"},
        {"audit-dir", 0, TT_OPTION_STRING, &restore->audit_dir, "DIR",
         "Copy of an old server's " SERVER_AUDIT_DIR " directory, from which the audit log is "
         "restored (default: the log starts at the backup)"},
        {"help", 'h', TT_OPTION_FLAG, &restore->help, NULL, "Show this help"},
    };
    const struct tt_option_set set = {options, OPTION_COUNT};
    const char *words[WORDS_MAX];
    size_t word_count = 0;
    int r = argc <= WORDS_MAX ? tt_options_parse(&set, argc, argv, words, &word_count, err)
                              : TT_FAIL(err, TT_EBADREQUEST, "too many arguments");
    if (r == TT_OK && restore->help) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 64 << 10);
        tt_buf_c(&text,
                 "Usage: tuttid restore --from FILE --data-dir DIR --name NAME --peer-address "
                 "HOST:PORT\n\n"
                 "Restore a backup into the data directory of a new cluster's first server.\n\n");
        tt_options_help(&set, &text);
        (void)fwrite(text.ptr, 1, text.len, stdout);
        return TT_OK;
    }
    if (r == TT_OK &&
        (restore->from == NULL || restore->data_dir == NULL || restore->name == NULL ||
         restore->peer_address == NULL || restore->member_id == 0 || word_count > 0)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--from, --data-dir, --name and --peer-address are required; see --help");
    }
    return r;
}

/* ---- the backup ---- */

static int check_file(struct restore *restore, struct tt_err *err)
{
    struct ctl_stream_info info;
    TT_AUTO_BUF struct tt_buf header;
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    tt_buf_init(&header, HEADER_SIZE_MAX);
    int r = ctl_backup_verify(restore->from, &info, &header, err);
    if (r == TT_OK) {
        r = tt_json_read(arena, tt_buf_view(&header), &doc, err);
    }
    if (r != TT_OK) {
        return r;
    }
    int64_t term = tt_json_get_i64(yyjson_doc_get_root(doc), "term", 0);
    if (term <= 0 || term > INT64_MAX / 2) {
        return TT_FAIL(err, TT_ECORRUPT, "%s: the backup header has no valid term", restore->from);
    }
    struct tt_str created = tt_json_get_str(yyjson_doc_get_root(doc), "created");
    (void)snprintf(restore->created, sizeof restore->created, "%.*s", TT_STR_ARG(created));
    restore->term = offline_term((uint64_t)term);
    return TT_OK;
}

/* Feeds the snapshot stream, which is between the two header lines and the trailer, to `reader`. */
static int feed_stream(struct tt_snapshot_reader *reader, FILE *file, struct tt_err *err)
{
    int lines = 0;
    int c;
    while (lines < 2 && (c = fgetc(file)) != EOF) {
        lines += c == '\n';
    }
    long begin = ftell(file);
    if (begin < 0 || fseek(file, 0, SEEK_END) != 0) {
        return TT_FAIL_ERRNO(err, errno, "read the backup");
    }
    long left = ftell(file) - CTL_BACKUP_TRAILER_SIZE - begin;
    TT_AUTO_FREE char *chunk = tt_xmalloc(CHUNK_SIZE);
    int r = left > 0 && fseek(file, begin, SEEK_SET) == 0
                ? TT_OK
                : TT_FAIL(err, TT_ECORRUPT, "the backup is empty");
    while (r == TT_OK && left > 0) {
        size_t size = left < CHUNK_SIZE ? (size_t)left : CHUNK_SIZE;
        if (fread(chunk, 1, size, file) != size) {
            return TT_FAIL(err, TT_EIO, "cannot read the backup");
        }
        left -= (long)size;
        r = tt_snapshot_reader_feed(reader, tt_str(chunk, size), err);
    }
    return r == TT_OK ? tt_snapshot_reader_finish(reader, err) : r;
}

/* Applies `command`, which it takes, to the loaded store. */
static int apply(struct restore *restore, struct tt_bytes *command, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(restore->store);
    struct tt_apply_result result;
    int r = tt_store_apply(restore->store, tt_version_index(version) + 1,
                           tt_str((const char *)command->ptr, command->size), &result, err);
    tt_store_publish(restore->store);
    tt_bytes_unref(command);
    return r;
}

/* Starts the new epochs and pauses the cluster. `last_id` is the stored ID of the backup's last
 * audit record. The restoreID is random, so that no object in the backup can contain it. */
static int mark_restored(struct restore *restore, uint64_t last_id, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(restore->store);
    TT_AUTO_BUF struct tt_buf value;
    struct tt_json_writer w;
    char id[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(id);
    tt_buf_init(&value, HEADER_SIZE_MAX);
    tt_json_begin(&w, &value);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "backupTime", restore->created);
    tt_json_c(&w, "restoreID", id);
    tt_json_object_end(&w);
    const struct tt_txn_op op = {.kind = TT_OP_PUT,
                                 .key = TT_STR(TT_PAUSE_KEY),
                                 .value = {.codec = TT_CODEC_JSON, .bytes = tt_buf_view(&value)}};
    const struct tt_txn txn = {.ops = &op, .op_count = 1, .verb = TT_STR("restore")};
    struct tt_bytes *command = NULL;
    int r = tt_txn_encode(&txn, &command, err);
    r = r == TT_OK ? apply(restore, command, err) : r;
    r = r == TT_OK ? offline_epoch_command(version, last_id, &command, err) : r;
    return r == TT_OK ? apply(restore, command, err) : r;
}

static int load_store(struct restore *restore, struct tt_err *err)
{
    FILE *file = fopen(restore->from, "rbe");
    if (file == NULL) {
        return TT_FAIL_ERRNO(err, errno, "%s", restore->from);
    }
    TT_AUTO(tt_snapshot_reader) reader = tt_snapshot_reader_new(restore->store);
    int r = feed_stream(reader, file, err);
    (void)fclose(file); /* opened read-only */
    return r != TT_OK ? TT_WRAP(err, r, "%s", restore->from) : TT_OK;
}

/* ---- the audit log ---- */

static void audit_failed(void *ctx, const struct tt_err *err)
{
    (void)ctx;
    (void)fprintf(stderr, "%s\n", tt_err_cause(err));
    _exit(tt_err_exit_code(err->code));
}

/* Imports the records up to the backup from --audit-dir. Without that option, starts the chains
 * after them, so that they do not count as missing. */
static int import_records(struct restore *restore, struct tt_audit_log *log, struct tt_err *err)
{
    struct tt_audit_gap gaps[TT_AUDIT_CHAIN_COUNT];
    uint64_t starts[TT_AUDIT_CHAIN_COUNT] = {0};
    size_t count = tt_audit_log_gaps(log, gaps, TT_AUDIT_CHAIN_COUNT);
    for (size_t i = 0; restore->audit_dir != NULL && i < count; i++) {
        int r = tt_audit_log_import_dir(log, &gaps[i], restore->audit_dir, err);
        if (r == TT_ENOTFOUND && tt_path_exists(restore->audit_dir)) { /* expired since then */
            (void)fprintf(stderr, "warning: %s, so the chain starts after it\n", tt_err_cause(err));
            tt_err_init(err);
        } else if (r != TT_OK) {
            return TT_WRAP(err, r, "--audit-dir (try another server's copy, or omit the option)");
        }
    }
    count = tt_audit_log_gaps(log, gaps, TT_AUDIT_CHAIN_COUNT);
    for (size_t i = 0; i < count; i++) {
        starts[gaps[i].chain] = gaps[i].end.count + 1;
    }
    return count > 0 ? apply(restore, tt_audit_start_command(starts), err) : TT_OK;
}

/* Creates the audit log, which also records the restore itself. */
static int restore_with_audit(struct restore *restore, struct tt_err *err)
{
    TT_AUTO_FREE char *dir = tt_xasprintf("%s/" SERVER_AUDIT_DIR, restore->staging_dir);
    const struct tt_audit_config config = {
        .dir = dir, .store = restore->store, .size_max = UINT64_MAX, .fatal = audit_failed};
    TT_AUTO(tt_audit_log) log = NULL;
    TT_AUTO(tt_version) backup = tt_store_version(restore->store);
    int r = tt_audit_log_new(&config, &log, err);
    if (r == TT_OK) {
        r = import_records(restore, log, err);
    }
    if (r == TT_OK) {
        r = apply(restore, offline_bump_command(), err);
    }
    if (r == TT_OK) {
        r = mark_restored(restore, tt_audit_last_id(backup), err);
    }
    return r == TT_OK ? tt_audit_log_sync(log, err) : r;
}

/* ---- the member ---- */

static int write_stream(struct tt_version *version, struct tt_snapshot_file_writer *file,
                        struct tt_err *err)
{
    TT_AUTO(tt_snapshot_writer) writer = tt_snapshot_writer_new(version);
    TT_AUTO_BUF struct tt_buf chunk;
    bool done = false;
    int r = TT_OK;
    tt_buf_init(&chunk, 4 << 20);
    while (r == TT_OK && !done) {
        tt_buf_reset(&chunk);
        r = tt_snapshot_writer_next(writer, CHUNK_SIZE, &chunk, &done, err);
        if (r == TT_OK) {
            r = tt_snapshot_file_append(file, tt_buf_view(&chunk), err);
        }
    }
    return r;
}

static int write_snapshot(struct restore *restore, const struct tt_datadir *datadir,
                          struct tt_snapshot_handle *ret, struct tt_err *err)
{
    struct tt_membership membership = {.count = 1};
    struct tt_member *self = &membership.members[0];
    *self = (struct tt_member){.id = restore->member_id, .role = TT_ROLE_VOTER};
    (void)snprintf(self->name, sizeof self->name, "%s", restore->name);
    (void)snprintf(self->peer_address, sizeof self->peer_address, "%s", restore->peer_address);
    struct tt_bytes *config = NULL;
    int r = tt_membership_encode(&membership, &config, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_version) version = tt_store_version(restore->store);
    uint64_t index = tt_node_store_index(tt_version_index(version)) + 1;
    const struct tt_snapshot_meta meta = {.index = index,
                                          .term = restore->term,
                                          .configuration_index = index,
                                          .revision = tt_version_revision(version),
                                          .feature_level = tt_store_feature_level(restore->store),
                                          .configuration =
                                              tt_str((const char *)config->ptr, config->size)};
    TT_AUTO(tt_snapshot_file_writer) file = NULL;
    r = tt_snapshot_file_create(tt_disk_system(), tt_datadir_snapshot_dir(datadir), &meta, &file,
                                err);
    if (r == TT_OK) {
        r = write_stream(version, file, err);
    }
    if (r == TT_OK) {
        r = tt_snapshot_file_commit(file, ret, err);
    }
    tt_bytes_unref(config);
    return r;
}

/* Writes a log that contains only the term and the snapshot. */
static int write_log(const struct tt_datadir *datadir, const struct tt_snapshot_handle *handle,
                     struct tt_err *err)
{
    TT_AUTO(tt_wal) wal = NULL;
    struct tt_wal_recovered recovered;
    const struct tt_wal_config config = {.disk = tt_disk_system(),
                                         .dir = tt_datadir_log_dir(datadir)};
    struct tt_wal_snapshot snapshot = {
        .index = handle->index, .term = handle->term, .handle_size = TT_SNAPSHOT_HANDLE_SIZE};
    tt_snapshot_handle_encode(handle, snapshot.handle);
    int r = tt_wal_open(&config, &wal, &recovered, err);
    if (r == TT_OK) {
        r = tt_wal_stage_hard_state(wal, handle->term, 0, err);
    }
    if (r == TT_OK) {
        r = tt_wal_stage_install(wal, &snapshot, err);
    }
    return r == TT_OK ? tt_wal_stop(wal, err) : r;
}

static int build(struct restore *restore, struct tt_err *err)
{
    TT_AUTO(tt_datadir) datadir = NULL;
    struct tt_snapshot_handle handle;
    struct tt_datadir_bootstrap bootstrap = {.identity = restore->identity};
    int r = tt_datadir_open(tt_disk_system(), restore->staging_dir, true, &datadir, err);
    if (r == TT_OK) {
        r = tt_datadir_bootstrap(datadir, &bootstrap, err);
    }
    if (r == TT_OK) {
        r = restore_with_audit(restore, err);
    }
    if (r == TT_OK) {
        r = write_snapshot(restore, datadir, &handle, err);
    }
    return r == TT_OK ? write_log(datadir, &handle, err) : r;
}

/* Sets the bool at `arg` unless `name` belongs to a new file system or to an earlier attempt. */
static void detect_data(void *arg, const char *name)
{
    bool *has_data = arg;
    *has_data |= strcmp(name, "lost+found") != 0 && strcmp(name, "lock") != 0 &&
                 strcmp(name, STAGING_NAME) != 0;
}

/* Creates DIR if necessary and locks it. Returns TT_EEXISTS if it contains data. */
static int open_target(const struct restore *restore, struct tt_datadir **ret, struct tt_err *err)
{
    bool has_data = false;
    if (tt_path_exists(restore->data_dir)) {
        int r = tt_disk_list(tt_disk_system(), restore->data_dir, detect_data, &has_data, err);
        if (r != TT_OK) {
            return r;
        }
    }
    if (has_data) {
        return TT_FAIL(err, TT_EEXISTS, "%s is not empty: restore does not overwrite existing data",
                       restore->data_dir);
    }
    return tt_datadir_open(tt_disk_system(), restore->data_dir, true, ret, err);
}

/* Moves the staged member into DIR. The rename cannot replace a member, which is never empty. */
static int commit_member(const struct restore *restore, const struct tt_datadir *target,
                         struct tt_err *err)
{
    TT_AUTO_FREE char *staged = tt_xasprintf("%s/member", restore->staging_dir);
    TT_AUTO_FREE char *parent = tt_xasprintf("%s/..", restore->data_dir);
    int r = tt_dir_sync(parent, err);
    if (r == TT_OK) {
        r = tt_disk_rename(tt_disk_system(), staged, tt_datadir_member_dir(target), err);
    }
    if (r == TT_OK) {
        r = tt_dir_sync(restore->data_dir, err);
    }
    return r == TT_OK ? tt_dir_remove_tree(restore->staging_dir, err) : r;
}

static int init_identity(struct restore *restore, struct tt_err *err)
{
    struct tt_datadir_identity *identity = &restore->identity;
    char uuid[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(uuid);
    int size = snprintf(identity->name, sizeof identity->name, "%s", restore->name);
    (void)snprintf(identity->cluster_id, sizeof identity->cluster_id, "%s", uuid);
    identity->member_id = restore->member_id;
    bool fits = size > 0 && size < TT_NAME_SIZE && strlen(restore->peer_address) < TT_ADDRESS_SIZE;
    return fits ? tt_host_port_check(restore->peer_address, err)
                : TT_FAIL(err, TT_EBADREQUEST, "--name or --peer-address is too long");
}

static int run_restore(struct restore *restore, struct tt_err *err)
{
    TT_AUTO(tt_datadir) target = NULL;
    int r = init_identity(restore, err);
    if (r == TT_OK) {
        r = check_file(restore, err);
    }
    if (r == TT_OK) {
        r = load_store(restore, err);
    }
    if (r == TT_OK) {
        r = open_target(restore, &target, err);
    }
    if (r == TT_OK) {
        r = tt_dir_remove_tree(restore->staging_dir, err);
    }
    if (r == TT_OK) {
        r = build(restore, err);
    }
    return r == TT_OK ? commit_member(restore, target, err) : r;
}

int offline_restore(int argc, char **argv, struct tt_err *err)
{
    struct restore restore = {.member_id = 1};
    int r = parse(&restore, argc, argv, err);
    if (r != TT_OK || restore.help) {
        return r;
    }
    restore.staging_dir = tt_xasprintf("%s/" STAGING_NAME, restore.data_dir);
    restore.store = tt_store_new();
    r = run_restore(&restore, err);
    if (r == TT_OK) {
        TT_AUTO(tt_version) version = tt_store_version(restore.store);
        (void)printf(
            "%s: restored %s as the first server of the new cluster %s, at revision %" PRIu64 "\n"
            "next: start it as before, without --bootstrap and --join, with the old cluster's\n"
            "encryption key; then add more servers (tuttictl cluster add)\n"
            "External effects, executions and site deliveries are paused. Review them with\n"
            "\"tuttictl cluster plan\", then run \"tuttictl cluster resume\".\n"
            "Existing join tokens are invalid. Revocations after %s, when the backup was\n"
            "created, are lost: repeat them (tuttictl pki revoke) before clients can reach\n"
            "the server (docs/ops/backup.md)\n",
            restore.data_dir, restore.name, restore.identity.cluster_id,
            tt_version_revision(version), restore.created);
    }
    tt_store_free(restore.store);
    tt_free(restore.staging_dir);
    return r;
}

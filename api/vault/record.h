/* Represents a secret of Vault's key/value engine, version 2, as one Secret.
 *
 * The keys of the Secret's data are those of the current version, so pods and other clients use it
 * like any Secret. One more key, TT_SECRET_VERSIONS_KEY, holds the metadata and all versions as
 * JSON, in the shape of Vault's metadata response with a member "data" in each version. If the
 * other keys differ from the current version, another client has changed them, and they count as a
 * new version. Anyone who may write the Secret can write the JSON, so it is untrusted input.
 *
 * Ownership: everything lives in the arena.
 * Thread: one per arena.
 * Errors: TT_EBADREQUEST for unreadable versions; TT_ETOOLARGE if they do not fit. */
#ifndef API_VAULT_RECORD_H
#define API_VAULT_RECORD_H

#include "lib/json/build.h"

#define VAULT_PATH_ANNOTATION "tutti.dev/vault-path"

struct vault_record {
    struct tt_arena *arena;
    yyjson_mut_doc *doc;      /* allocates new values */
    yyjson_mut_val *secret;   /* the Secret */
    yyjson_mut_val *metadata; /* an object */
    yyjson_mut_val *versions; /* its member of that name: objects by version number */
    int64_t current;          /* 0 if no version was written */
};

/* Returns the name of the Secret for a path: the path with dots for slashes if that is a valid name
 * and the path has no dots, and otherwise "kv-" and a digest. Returns "" if the arena is full. */
struct tt_str vault_secret_name(struct tt_arena *arena, struct tt_str path);
/* Returns the Vault path of a Secret: its VAULT_PATH_ANNOTATION if vault_secret_name maps that to
 * the Secret's name, and otherwise the name with slashes for dots. Returns "" if the arena is
 * full. */
struct tt_str vault_secret_path(struct tt_arena *arena, yyjson_mut_val *secret);

/* Reads the versions of record->secret. The caller sets arena, doc and secret. A Secret without a
 * uid is new and has no versions. If another client has changed the Secret's data, appends that
 * data as a new version. Removes TT_SECRET_VERSIONS_KEY from record->secret. */
int vault_record_load(struct vault_record *record, struct tt_err *err) TT_MUST_USE;
/* Returns the version with this number, even if it is deleted or destroyed, or NULL if it does not
 * exist. 0 does not select the current version. */
yyjson_mut_val *vault_record_version(const struct vault_record *record, int64_t number);
/* Returns the data of a version, or NULL if the version is NULL, deleted or destroyed. */
yyjson_mut_val *vault_version_data(yyjson_mut_val *version);
/* Adds a new current version, created at `time` (RFC 3339), that holds `data` without copying it.
 * Keeps only the newest max_versions (default 10) versions. Does not update record->secret; call
 * vault_record_store for that. */
int vault_record_append(struct vault_record *record, yyjson_mut_val *data, struct tt_str time,
                        struct tt_err *err) TT_MUST_USE;
/* Replaces the data of record->secret, in memory only, with TT_SECRET_VERSIONS_KEY and the keys of
 * the current version, unless it is deleted. Keys that are invalid in a Secret appear only in the
 * versions. Returns TT_ETOOLARGE above 1000 KiB of base64, and TT_EBADREQUEST if the data is nested
 * too deeply. */
int vault_record_store(struct vault_record *record, struct tt_err *err) TT_MUST_USE;

#endif

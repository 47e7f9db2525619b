/* Encodes cluster configurations, validates membership changes and builds the configuration for
 * recovery after quorum loss. All functions are pure; membership_op.h executes the changes.
 * libraft encodes a configuration as {id, address, role} per server, with "name@host:port" as the
 * address. In the log, a command may follow the configuration and is applied with it, so that
 * removing a member revokes its certificate in the same entry (docs/adr/0051). Each step changes
 * one server: add as spare, spare to standby, standby to voter, or remove. Servers are never
 * demoted (rule 9).
 *
 * Ownership: plain structs and arrays; encoded bytes are returned with one reference.
 * Thread: any.
 * Errors: TT_EPROTO for a malformed configuration; TT_EBADREQUEST, TT_ECONFLICT or TT_ENOTFOUND for
 * an invalid change. */
#ifndef RAFT_NODE_MEMBERSHIP_H
#define RAFT_NODE_MEMBERSHIP_H

#include <raft.h>

#include "base/buf.h"
#include "store/proposer.h"

enum {
    TT_MEMBERSHIP_SIZE_MAX = 4096, /* encoded size, in bytes */
    TT_MEMBER_ID_BASE = 1000,      /* a leader assigns this + the index of the adding entry */
};

/* A configuration. Only the id, name, peer_address and role of each member are used. */
struct tt_membership {
    /* [0, count); IDs, names and peer addresses are unique. */
    struct tt_member members[TT_MEMBERS_MAX];
    size_t count; /* at most TT_MEMBERS_MAX */
};

int tt_membership_encode(const struct tt_membership *membership, struct tt_bytes **ret,
                         struct tt_err *err) TT_MUST_USE;
/* Decodes a Raft configuration (the list of members) into *ret and fully validates it, because
 * libraft's decoder trusts its input. Rejects trailing bytes, so pass a log entry's payload through
 * tt_membership_split first. */
int tt_membership_decode(struct tt_str bytes, struct tt_membership *ret,
                         struct tt_err *err) TT_MUST_USE;
/* Validates the payload of a RAFT_CHANGE entry and splits it into two views: the padded
 * configuration and the command that follows (empty if there is none). `ret_config` may be NULL. */
int tt_membership_split(struct tt_str payload, struct tt_str *ret_config,
                        struct tt_str *ret_command, struct tt_err *err) TT_MUST_USE;
/* Validates and decodes a configuration into libraft's struct. On success the caller releases it
 * with raft_configuration_close or passes its ownership to libraft. */
int tt_membership_to_raft(struct tt_str bytes, struct raft_configuration *ret,
                          struct tt_err *err) TT_MUST_USE;

const struct tt_member *tt_membership_get(const struct tt_membership *membership, uint64_t id);
size_t tt_membership_voter_count(const struct tt_membership *membership);
bool tt_membership_is_voter(const struct tt_membership *membership, uint64_t id);
bool tt_membership_sole_voter(const struct tt_membership *membership, uint64_t id);

/* Reports whether the configuration committed at `index` proves that member `id` was removed: it
 * lacks the member and is newer than the entry that added it. The ID encodes that entry's index;
 * IDs up to TT_MEMBER_ID_BASE belong to the initial configuration at index 1. IDs are never reused,
 * so a true result is permanent. */
bool tt_membership_proves_removed(const struct tt_membership *committed, uint64_t index,
                                  uint64_t id);

/* Adds a copy of the ID, name and peer address of `spare` to the configuration, with the role
 * TT_ROLE_SPARE. Returns TT_EBADREQUEST if its ID is 0, its name is not valid in a certificate or
 * its address is not usable by peers, TT_EEXISTS if its ID, name or address is in use, and
 * TT_ECONFLICT if there are already TT_MEMBERS_MAX members. */
int tt_membership_add(struct tt_membership *membership, const struct tt_member *spare,
                      struct tt_err *err) TT_MUST_USE;
/* Promotes member `id` by one step, to `role`: from spare to standby, or from standby to voter.
 * Returns TT_ECONFLICT for any other change and TT_ENOTFOUND for an unknown ID. */
int tt_membership_promote(struct tt_membership *membership, uint64_t id, enum tt_member_role role,
                          struct tt_err *err) TT_MUST_USE;
/* Removes a member. `reachable_voters` is the number of remaining voters that are reachable.
 * Returns TT_ECONFLICT if no voter would remain, or if a voter is removed and `reachable_voters` is
 * not a quorum of the rest. Returns TT_ENOTFOUND for an unknown ID. */
int tt_membership_remove(struct tt_membership *membership, uint64_t id, size_t reachable_voters,
                         struct tt_err *err) TT_MUST_USE;

/* Offline recovery after quorum loss: the entry to append to the log of the one surviving server.
 * tt_membership_recover takes that log's `term` and `last_index`. The server then starts as the
 * sole voter, and others are added as new members. The old members must never return, so the caller
 * must give the cluster a new ID. */
struct tt_membership_recovery {
    uint64_t term;           /* persist this term, with a vote for the survivor */
    uint64_t index;          /* index of the new RAFT_CHANGE entry, in `term` */
    struct tt_bytes *config; /* the entry's payload; one reference */
};
int tt_membership_recover(const struct tt_member *survivor, uint64_t term, uint64_t last_index,
                          struct tt_membership_recovery *ret, struct tt_err *err) TT_MUST_USE;

#endif

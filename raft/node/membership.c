/* Configurations and the valid steps between them. All functions are pure.
 * The encoding is libraft's version 1, little-endian: u8 version, u64 count, then per server a u64
 * ID, a NUL-terminated address and a u8 role. Zero padding to a multiple of 8 follows and, in the
 * log, an optional command. libraft's decoder reads past the end of malformed input, so it receives
 * only what config_parse has accepted. It ignores the bytes after the last server.
 * Changing one server at a time ensures that any quorums of the old and the new configuration
 * overlap, so two leaders cannot be elected concurrently (Raft dissertation, 4.1). Demotion to
 * spare is forbidden because it leaves libraft's leader timer in the past (rule 9). */
#include "raft/node/membership.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/host_port.h"
#include "base/intmath.h"
#include "base/mem.h"
#include "lib/tls/identity.h"

enum { CONFIG_VERSION = 1, CONFIG_ID_SIZE = 8, CONFIG_ALIGN = 8 };

/* Converts a role to libraft's numbering, which unlike tutti's is not in promotion order. */
static int role_to_raft(enum tt_member_role role)
{
    switch (role) {
    case TT_ROLE_SPARE:
        return RAFT_SPARE;
    case TT_ROLE_STANDBY:
        return RAFT_STANDBY;
    case TT_ROLE_VOTER:
        return RAFT_VOTER;
    }
    return -1;
}

static bool role_from_raft(uint8_t raft_role, enum tt_member_role *ret)
{
    switch (raft_role) {
    case RAFT_SPARE:
        *ret = TT_ROLE_SPARE;
        return true;
    case RAFT_STANDBY:
        *ret = TT_ROLE_STANDBY;
        return true;
    case RAFT_VOTER:
        *ret = TT_ROLE_VOTER;
        return true;
    default:
        return false;
    }
}

/* Reports whether a text field is non-empty, terminated within its array, printable and free of
 * '@'. */
static bool text_valid(const char *text, size_t size)
{
    size_t length = strnlen(text, size);
    if (length == 0 || length == size) {
        return false;
    }
    for (size_t i = 0; i < length; i++) {
        if (text[i] <= ' ' || text[i] > '~' || text[i] == '@') {
            return false;
        }
    }
    return true;
}

static int member_check(const struct tt_member *member, struct tt_err *err)
{
    if (member->id == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "a server ID must be greater than 0");
    }
    if (!text_valid(member->name, sizeof member->name)) {
        return TT_FAIL(err, TT_EBADREQUEST, "server %" PRIu64 ": invalid name", member->id);
    }
    if (!text_valid(member->peer_address, sizeof member->peer_address)) {
        return TT_FAIL(err, TT_EBADREQUEST, "server %s: invalid peer address", member->name);
    }
    return 0;
}

int tt_membership_encode(const struct tt_membership *membership, struct tt_bytes **ret,
                         struct tt_err *err)
{
    TT_ASSERT(membership->count <= TT_MEMBERS_MAX);
    if (membership->count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "a configuration must have at least one server");
    }
    struct raft_configuration raft;
    raft_configuration_init(&raft);
    int r = 0;
    for (size_t i = 0; i < membership->count && r == 0; i++) {
        const struct tt_member *member = &membership->members[i];
        char address[TT_NAME_SIZE + TT_ADDRESS_SIZE];
        r = member_check(member, err);
        if (r == 0) {
            (void)snprintf(address, sizeof address, "%s@%s", member->name, member->peer_address);
            if (raft_configuration_add(&raft, member->id, address, role_to_raft(member->role))) {
                r = TT_FAIL(err, TT_EEXISTS, "duplicate server %s", member->name);
            }
        }
    }
    struct raft_buffer buffer = {NULL, 0};
    if (r == 0 && raft_configuration_encode(&raft, &buffer) != 0) {
        r = TT_FAIL(err, TT_ENOMEM, "encode configuration");
    }
    raft_configuration_close(&raft);
    if (r == 0) {
        TT_ASSERT(buffer.len <= TT_MEMBERSHIP_SIZE_MAX);
        *ret = tt_bytes_new(buffer.base, buffer.len);
        raft_free(buffer.base);
    }
    return r;
}

/* Parses "name@host:port" into the member's fields. */
static bool address_split(struct tt_str address, struct tt_member *ret)
{
    ptrdiff_t at = tt_str_find(address, '@');
    if (at <= 0 || (size_t)at >= sizeof ret->name) {
        return false;
    }
    struct tt_str host = tt_str_skip(address, (size_t)at + 1);
    if (host.len == 0 || host.len >= sizeof ret->peer_address) {
        return false;
    }
    memcpy(ret->name, address.ptr, (size_t)at);
    memcpy(ret->peer_address, host.ptr, host.len);
    return text_valid(ret->name, sizeof ret->name) &&
           text_valid(ret->peer_address, sizeof ret->peer_address);
}

/* Consumes one server from the front of *bytes. */
static bool config_parse_member(struct tt_str *bytes, struct tt_member *ret)
{
    if (bytes->len < CONFIG_ID_SIZE) {
        return false;
    }
    memset(ret, 0, sizeof *ret);
    ret->id = tt_le64_get((const uint8_t *)bytes->ptr);
    *bytes = tt_str_skip(*bytes, CONFIG_ID_SIZE);
    ptrdiff_t end = tt_str_find(*bytes, '\0');
    if (end < 0 || ret->id == 0 || !address_split(tt_str_head(*bytes, (size_t)end), ret)) {
        return false;
    }
    *bytes = tt_str_skip(*bytes, (size_t)end + 1);
    if (bytes->len < 1 || !role_from_raft((uint8_t)bytes->ptr[0], &ret->role)) {
        return false;
    }
    *bytes = tt_str_skip(*bytes, 1);
    return true;
}

/* Consumes a configuration and its padding from the front of *rest. */
static int config_parse(struct tt_str *rest, struct tt_membership *ret, struct tt_err *err)
{
    struct tt_str bytes = *rest;
    if (bytes.len < 1 + CONFIG_ID_SIZE || bytes.ptr[0] != CONFIG_VERSION) {
        return TT_FAIL(err, TT_EPROTO, "configuration of %zu bytes: invalid header", bytes.len);
    }
    uint64_t count = tt_le64_get((const uint8_t *)bytes.ptr + 1);
    if (count == 0 || count > TT_MEMBERS_MAX) {
        return TT_FAIL(err, TT_EPROTO, "configuration: %" PRIu64 " is an invalid server count",
                       count);
    }
    struct tt_membership found = {.count = 0};
    bytes = tt_str_skip(bytes, 1 + CONFIG_ID_SIZE);
    for (; found.count < count; found.count++) {
        struct tt_member *member = &found.members[found.count];
        if (!config_parse_member(&bytes, member)) {
            return TT_FAIL(err, TT_EPROTO, "configuration: invalid server %zu", found.count);
        }
        for (size_t i = 0; i < found.count; i++) {
            if (found.members[i].id == member->id ||
                strcmp(found.members[i].name, member->name) == 0 ||
                strcmp(found.members[i].peer_address, member->peer_address) == 0) {
                return TT_FAIL(err, TT_EPROTO, "configuration: duplicate server %s", member->name);
            }
        }
    }
    size_t size = rest->len - bytes.len;
    size_t padded = (size + CONFIG_ALIGN - 1) / CONFIG_ALIGN * CONFIG_ALIGN;
    if (padded > TT_MEMBERSHIP_SIZE_MAX || padded > rest->len) {
        return TT_FAIL(err, TT_EPROTO, "configuration of %zu bytes: invalid size", size);
    }
    *rest = tt_str_skip(*rest, padded);
    *ret = found;
    return 0;
}

int tt_membership_decode(struct tt_str bytes, struct tt_membership *ret, struct tt_err *err)
{
    struct tt_membership found;
    int r = config_parse(&bytes, &found, err);
    if (r < 0) {
        return r;
    }
    if (bytes.len > 0) {
        return TT_FAIL(err, TT_EPROTO, "configuration: %zu trailing bytes", bytes.len);
    }
    *ret = found;
    return 0;
}

int tt_membership_split(struct tt_str payload, struct tt_str *ret_config,
                        struct tt_str *ret_command, struct tt_err *err)
{
    struct tt_membership found;
    struct tt_str rest = payload;
    int r = config_parse(&rest, &found, err);
    if (r < 0) {
        return r;
    }
    *ret_command = rest;
    if (ret_config) {
        *ret_config = tt_str_head(payload, payload.len - rest.len);
    }
    return 0;
}

int tt_membership_to_raft(struct tt_str bytes, struct raft_configuration *ret, struct tt_err *err)
{
    struct tt_membership checked = {.count = 0};
    int r = tt_membership_decode(bytes, &checked, err);
    if (r < 0) {
        return r;
    }
    struct raft_buffer buffer = {.base = (void *)(uintptr_t)bytes.ptr, .len = bytes.len};
    raft_configuration_init(ret);
    if (raft_configuration_decode(&buffer, ret) != 0) {
        return TT_FAIL(err, TT_EPROTO, "configuration rejected by libraft");
    }
    TT_ASSERT(ret->n == checked.count);
    return 0;
}

const struct tt_member *tt_membership_get(const struct tt_membership *membership, uint64_t id)
{
    for (size_t i = 0; i < membership->count; i++) {
        if (membership->members[i].id == id) {
            return &membership->members[i];
        }
    }
    return NULL;
}

size_t tt_membership_voter_count(const struct tt_membership *membership)
{
    size_t count = 0;
    for (size_t i = 0; i < membership->count; i++) {
        count += membership->members[i].role == TT_ROLE_VOTER;
    }
    return count;
}

bool tt_membership_is_voter(const struct tt_membership *membership, uint64_t id)
{
    const struct tt_member *member = tt_membership_get(membership, id);
    return member && member->role == TT_ROLE_VOTER;
}

bool tt_membership_sole_voter(const struct tt_membership *membership, uint64_t id)
{
    return tt_membership_is_voter(membership, id) && tt_membership_voter_count(membership) == 1;
}

bool tt_membership_proves_removed(const struct tt_membership *committed, uint64_t index,
                                  uint64_t id)
{
    uint64_t added_at = id > TT_MEMBER_ID_BASE ? id - TT_MEMBER_ID_BASE : 1;
    return committed->count > 0 && index > added_at && tt_membership_get(committed, id) == NULL;
}

/* Applies the stricter checks for a new member. Members already in the log are exempt, so that an
 * invalid address cannot prevent their removal. */
static int new_member_check(const struct tt_member *member, struct tt_err *err)
{
    char uri[sizeof((struct tt_peer_identity *)NULL)->uri];
    int r = member_check(member, err);
    if (r == 0 && tt_identity_format("any", TT_IDENTITY_SERVER, tt_str_c(member->name), uri,
                                     sizeof uri, NULL) != 0) {
        r = TT_FAIL(err, TT_EBADREQUEST, "server %s: the name may contain only [A-Za-z0-9._-]",
                    member->name);
    }
    return r == 0 ? tt_host_port_check(member->peer_address, err) : r;
}

int tt_membership_add(struct tt_membership *membership, const struct tt_member *spare,
                      struct tt_err *err)
{
    int r = new_member_check(spare, err);
    if (r < 0) {
        return r;
    }
    if (membership->count == TT_MEMBERS_MAX) {
        return TT_FAIL(err, TT_ECONFLICT, "a cluster can have at most %d servers",
                       (int)TT_MEMBERS_MAX);
    }
    for (size_t i = 0; i < membership->count; i++) {
        const struct tt_member *member = &membership->members[i];
        if (member->id == spare->id || strcmp(member->name, spare->name) == 0 ||
            strcmp(member->peer_address, spare->peer_address) == 0) {
            return TT_FAIL(err, TT_EEXISTS, "server %s (id %" PRIu64 ") is already a member",
                           member->name, member->id);
        }
    }
    struct tt_member *added = &membership->members[membership->count++];
    memset(added, 0, sizeof *added);
    added->id = spare->id;
    (void)snprintf(added->name, sizeof added->name, "%s", spare->name);
    (void)snprintf(added->peer_address, sizeof added->peer_address, "%s", spare->peer_address);
    added->role = TT_ROLE_SPARE;
    return 0;
}

static struct tt_member *find(struct tt_membership *membership, uint64_t id)
{
    for (size_t i = 0; i < membership->count; i++) {
        if (membership->members[i].id == id) {
            return &membership->members[i];
        }
    }
    return NULL;
}

int tt_membership_promote(struct tt_membership *membership, uint64_t id, enum tt_member_role role,
                          struct tt_err *err)
{
    struct tt_member *member = find(membership, id);
    if (!member) {
        return TT_FAIL(err, TT_ENOTFOUND, "no server has the id %" PRIu64, id);
    }
    bool legal = (member->role == TT_ROLE_SPARE && role == TT_ROLE_STANDBY) ||
                 (member->role == TT_ROLE_STANDBY && role == TT_ROLE_VOTER);
    if (!legal) {
        return TT_FAIL(err, TT_ECONFLICT, "server %s cannot change from role %d to %d",
                       member->name, (int)member->role, (int)role);
    }
    member->role = role;
    return 0;
}

int tt_membership_remove(struct tt_membership *membership, uint64_t id, size_t reachable_voters,
                         struct tt_err *err)
{
    struct tt_member *member = find(membership, id);
    if (!member) {
        return TT_FAIL(err, TT_ENOTFOUND, "no server has the id %" PRIu64, id);
    }
    size_t voters = tt_membership_voter_count(membership) - (member->role == TT_ROLE_VOTER);
    if (voters == 0) {
        return TT_FAIL(err, TT_ECONFLICT, "server %s is the last voter", member->name);
    }
    if (member->role == TT_ROLE_VOTER && reachable_voters <= voters / 2) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "without server %s only %zu of %zu voters would be reachable", member->name,
                       reachable_voters, voters);
    }
    size_t position = (size_t)(member - membership->members);
    memmove(member, member + 1, (membership->count - position - 1) * sizeof *member);
    membership->count--;
    return 0;
}

int tt_membership_recover(const struct tt_member *survivor, uint64_t term, uint64_t last_index,
                          struct tt_membership_recovery *ret, struct tt_err *err)
{
    struct tt_membership alone = {.count = 1};
    alone.members[0] = *survivor;
    alone.members[0].role = TT_ROLE_VOTER;
    struct tt_bytes *config;
    int r = new_member_check(survivor, err);
    if (r == 0) {
        r = tt_membership_encode(&alone, &config, err);
    }
    if (r < 0) {
        return TT_WRAP(err, r, "recover as the sole voter");
    }
    /* Use a new term, so that any entry that the lost quorum has at this index is older. */
    *ret = (struct tt_membership_recovery){
        .term = term + 1, .index = last_index + 1, .config = config};
    return 0;
}

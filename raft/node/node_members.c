/* Decides which peers may send which messages. A certificate proves identity, not membership, so
 * every frame is checked against the members known when it arrives (docs/adr/0050).
 * The known members are those of:
 * - the newest committed configuration, from the local log or reported by a member (MemberInfo). A
 *   server that was offline thus accepts members that joined in the meantime, because a member that
 *   it knows vouches for them;
 * - the newest configuration in the local log, committed or not, if it is newer than that;
 * - the configuration from the --join response (tt_node_introduce), until a committed one at least
 *   as new is known.
 * A leader or candidate is a voter according to its own log. The local log may lack that promotion,
 * and with two voters the local vote may be the one needed. A standby is therefore treated like a
 * voter, except that its votes do not count. A spare has no log and may only forward its clients'
 * requests.
 * Failure modes: a rejected frame is dropped and counted, as if it had been lost. */
#include "raft/node/node_parts.h"

#include "base/log.h"

enum { SOURCES_MAX = 3 };
_Static_assert(SOURCES_MAX *TT_MEMBERS_MAX < TT_MARKS_MAX,
               "a watermark for each known member, and one spare slot");

/* Collects the configurations that currently apply, the committed one first. */
static size_t sources(const struct tt_node *node, const struct tt_membership *out[SOURCES_MAX])
{
    size_t count = 0;
    out[count++] = &node->known;
    if (node->config_index > node->known_index) {
        out[count++] = &node->membership;
    }
    if (node->introduced_index > node->known_index) {
        out[count++] = &node->introduced;
    }
    return count;
}

/* Returns the member with the highest role in any source, because members are never demoted. If a
 * rolled-back addition left its ID to another server, the committed configuration wins. */
const struct tt_member *node_member(const struct tt_node *node, uint64_t id)
{
    const struct tt_membership *from[SOURCES_MAX];
    const struct tt_member *best = NULL;
    size_t count = sources(node, from);
    for (size_t i = 0; i < count; i++) {
        const struct tt_member *member = tt_membership_get(from[i], id);
        if (member &&
            (!best || (member->role > best->role && strcmp(member->name, best->name) == 0))) {
            best = member;
        }
    }
    return best;
}

bool tt_node_is_member(const struct tt_node *node, uint64_t id, const char *name)
{
    const struct tt_member *member = node_member(node, id);
    return member != NULL && strcmp(member->name, name) == 0;
}

bool node_may_send(const struct tt_node *node, uint64_t id, const Tt__Peer__Message *message)
{
    const struct tt_member *member = node_member(node, id);
    if (!member) {
        return false;
    }
    switch ((int)message->body_case) {
    case TT__PEER__MESSAGE__BODY_FORWARD:
    case TT__PEER__MESSAGE__BODY_CHANGE:
    case TT__PEER__MESSAGE__BODY_READ_INDEX:
    case TT__PEER__MESSAGE__BODY_MEMBER_INFO:
        return true;
    case TT__PEER__MESSAGE__BODY_REQUEST_VOTE_RESULT:
        /* Votes count by the local configuration, and a non-voter must not end this server's
         * term. */
        return tt_membership_is_voter(&node->membership, id);
    default:
        return member->role != TT_ROLE_SPARE;
    }
}

void node_members_changed(struct tt_node *node)
{
    const struct tt_membership *from[SOURCES_MAX];
    struct tt_member *members = tt_xcalloc(NODE_PEERS_MAX, sizeof *members);
    size_t count = 0;
    size_t source_count = sources(node, from);
    for (size_t i = 0; i < source_count; i++) {
        for (size_t m = 0; m < from[i]->count && count < NODE_PEERS_MAX; m++) {
            uint64_t id = from[i]->members[m].id;
            size_t at = 0;
            while (at < count && members[at].id != id) {
                at++;
            }
            if (at == count) {
                members[count++] = *node_member(node, id);
                (void)node_peer(node, id);
            }
        }
    }
    node->config.io.peers_changed(node->config.io.ctx, members, count);
    tt_free(members);
}

bool node_members_committed(struct tt_node *node, uint64_t index, struct tt_str config)
{
    struct tt_membership membership = {.count = 0};
    if (index < node->known_index || tt_membership_decode(config, &membership, NULL) != 0) {
        return false;
    }
    node->known = membership;
    node->known_index = index;
    if (node->config.io.committed != NULL) {
        node->config.io.committed(node->config.io.ctx, index, &node->known);
    }
    return true;
}

void node_members_read_info(struct tt_node *node, struct node_peer *peer,
                            const Tt__Peer__MemberInfo *info)
{
    const struct tt_member *sender = node_member(node, peer->id);
    peer->known_index = info->known_index;
    if (!sender || sender->role == TT_ROLE_SPARE || info->known.len == 0 ||
        info->known_index <= node->known_index) {
        return;
    }
    struct tt_str config = tt_str((const char *)info->known.data, info->known.len);
    if (node_members_committed(node, info->known_index, config)) {
        TT_LOG(TT_LOG_INFO, "raft", "a member reported a newer configuration",
               TT_F_U64("peer", peer->id), TT_F_U64("index", info->known_index));
        node_members_changed(node);
    }
}

struct tt_bytes *node_members_fill_info(struct tt_node *node, uint64_t peer_id,
                                        Tt__Peer__MemberInfo *info)
{
    const struct node_peer *peer = node_peer_find(node, peer_id);
    struct tt_bytes *config = NULL;
    info->known_index = node->known_index;
    bool behind = node->known.count > 0 && peer && peer->known_index < node->known_index;
    if (behind && tt_membership_encode(&node->known, &config, NULL) == 0) {
        info->known.data = (uint8_t *)(uintptr_t)config->ptr;
        info->known.len = config->size;
    }
    return config;
}

void tt_node_introduce(struct tt_node *node, uint64_t index, const struct tt_member *members,
                       size_t count)
{
    TT_ASSERT(count <= TT_MEMBERS_MAX);
    if (index <= node->known_index || !node_live(node)) {
        return;
    }
    memcpy(node->introduced.members, members, count * sizeof members[0]);
    node->introduced.count = count;
    node->introduced_index = index;
    node_members_changed(node);
}

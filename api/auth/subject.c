/* Maps certificates to subjects, using the user and group names of Kubernetes. */
#include "api/auth/subject.h"

static const struct tt_str anonymous_groups[] = {{"system:unauthenticated", 22}};
static const struct tt_str agent_groups[] = {{"system:nodes", 12}, {"system:authenticated", 20}};
static const struct tt_str site_groups[] = {{"system:sites", 12}, {"system:authenticated", 20}};
static const struct tt_str server_groups[] = {{"system:servers", 14}, {"system:authenticated", 20}};

/* Returns a name such as "system:node:n1", or TT_STR_NONE if the arena is full. */
static struct tt_str prefixed(struct tt_arena *arena, const char *prefix, const char *name)
{
    char *text = tt_arena_printf(arena, "%s%s", prefix, name);
    return text ? tt_str_c(text) : TT_STR_NONE;
}

static bool set_user(struct tt_arena *arena, const struct tt_peer_identity *peer,
                     struct tt_subject *subject)
{
    uint32_t own = peer->group_count < TT_GROUPS_MAX ? peer->group_count : TT_GROUPS_MAX;
    struct tt_str *groups = tt_arena_alloc(arena, (own + 1) * sizeof *groups);
    if (!groups) {
        return false;
    }
    for (uint32_t i = 0; i < own; i++) {
        groups[i] = tt_str_c(peer->groups[i]);
    }
    groups[own] = TT_STR("system:authenticated");
    subject->kind = TT_SUBJECT_USER;
    subject->user = tt_str_c(peer->name);
    subject->groups = groups;
    subject->group_count = own + 1;
    return true;
}

static bool set_node_owner(struct tt_arena *arena, const struct tt_peer_identity *peer,
                           struct tt_subject *subject)
{
    struct tt_subject_extra *extra = tt_arena_alloc(arena, sizeof *extra);
    struct tt_str *value = tt_arena_alloc(arena, sizeof *value);
    if (extra == NULL || value == NULL) {
        return false;
    }
    *value = tt_str_c(peer->owner);
    *extra = (struct tt_subject_extra){TT_STR(TT_SUBJECT_NODE_OWNER), value, 1};
    subject->extra = extra;
    subject->extra_count = 1;
    subject->owner = *value;
    subject->owner_revision = peer->owner_revision;
    subject->issued_revision = peer->issued_revision;
    return true;
}

bool tt_subject_from_peer(struct tt_arena *arena, const struct tt_peer_identity *peer,
                          struct tt_subject *ret_subject)
{
    struct tt_subject subject = {.kind = TT_SUBJECT_ANONYMOUS,
                                 .user = TT_STR("system:anonymous"),
                                 .uid = TT_STR(""),
                                 .groups = anonymous_groups,
                                 .group_count = 1,
                                 .node = TT_STR(""),
                                 .site = TT_STR(""),
                                 .actor = TT_STR(""),
                                 .impersonator = TT_STR(""),
                                 .expires_ms = UINT64_MAX};
    if (peer && peer->role != TT_IDENTITY_NONE) {
        subject.uid = tt_str_c(peer->uri);
        subject.actor = subject.uid;
        subject.expires_ms = peer->not_after_ms;
    }
    switch (peer ? peer->role : TT_IDENTITY_NONE) {
    case TT_IDENTITY_SERVER:
        subject.kind = TT_SUBJECT_SERVER;
        subject.user = prefixed(arena, "system:server:", peer->name);
        subject.groups = server_groups;
        subject.group_count = 2;
        break;
    case TT_IDENTITY_AGENT:
        subject.kind = TT_SUBJECT_AGENT;
        subject.user = prefixed(arena, "system:node:", peer->name);
        subject.groups = agent_groups;
        subject.group_count = 2;
        subject.node = tt_str_c(peer->name);
        if (peer->owner[0] != '\0' && !set_node_owner(arena, peer, &subject)) {
            return false;
        }
        break;
    case TT_IDENTITY_SITE:
        subject.kind = TT_SUBJECT_SITE;
        subject.user = prefixed(arena, "system:site:", peer->name);
        subject.groups = site_groups;
        subject.group_count = 2;
        subject.site = tt_str_c(peer->name);
        break;
    case TT_IDENTITY_USER:
        if (!set_user(arena, peer, &subject)) {
            return false;
        }
        break;
    case TT_IDENTITY_NONE:
    default:
        break;
    }
    *ret_subject = subject;
    return subject.user.ptr != NULL;
}

void tt_subject_from_names(struct tt_str user, const struct tt_str *groups, uint32_t group_count,
                           struct tt_subject *ret_subject)
{
    const struct tt_str node = TT_STR("system:node:"), server = TT_STR("system:server:"),
                        site = TT_STR("system:site:");
    struct tt_subject subject = {.kind = TT_SUBJECT_USER,
                                 .user = user,
                                 .uid = TT_STR(""),
                                 .groups = groups,
                                 .group_count = group_count,
                                 .node = TT_STR(""),
                                 .site = TT_STR(""),
                                 .actor = user,
                                 .impersonator = TT_STR(""),
                                 .expires_ms = UINT64_MAX};
    if (tt_str_eq_c(user, "system:anonymous")) {
        subject.kind = TT_SUBJECT_ANONYMOUS;
    } else if (tt_str_starts(user, node) && user.len > node.len &&
               tt_subject_in_group(&subject, agent_groups[0])) {
        subject.kind = TT_SUBJECT_AGENT;
        subject.node = tt_str_skip(user, node.len);
    } else if (tt_str_starts(user, server) && tt_subject_in_group(&subject, server_groups[0])) {
        subject.kind = TT_SUBJECT_SERVER;
    } else if (tt_str_starts(user, site) && user.len > site.len &&
               tt_subject_in_group(&subject, site_groups[0])) {
        subject.kind = TT_SUBJECT_SITE;
        subject.site = tt_str_skip(user, site.len);
    }
    *ret_subject = subject;
}

bool tt_subject_in_group(const struct tt_subject *subject, struct tt_str group)
{
    for (uint32_t i = 0; i < subject->group_count; i++) {
        if (tt_str_eq(subject->groups[i], group)) {
            return true;
        }
    }
    return false;
}

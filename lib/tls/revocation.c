#include "lib/tls/revocation.h"

#include <stdio.h>

#include "base/mem.h"

/* Happy path: a certificate's serial or "<role>.<name>" equals the ID of a revocation. For an
 * identity, the order of issue and revocation decides, compared by revisions of the same store.
 * Failure modes: a certificate whose order is unknown is treated as revoked. Anything issued or
 * revoked under the current store is later than anything under a former store. The order of two
 * former stores is unknown.
 * A caller that does not know the current store compares revisions, because a restored store
 * continues above every revision of its predecessor (docs/adr/0085). A recreated store starts at 1.
 */

void tt_revocation_id(enum tt_role role, const char *name, char out[TT_REVOCATION_ID_SIZE])
{
    const char *prefix = tt_role_name(role);
    size_t prefix_size = strlen(prefix), name_size = strlen(name);
    /* Names have at most 127 characters. */
    TT_ASSERT(prefix_size + 1 + name_size < TT_REVOCATION_ID_SIZE);
    memcpy(out, prefix, prefix_size);
    out[prefix_size] = '.';
    memcpy(out + prefix_size + 1, name, name_size + 1);
}

bool tt_revocation_is_identity(struct tt_str id)
{
    return tt_str_find(id, '.') >= 0;
}

static enum tt_role role_parse(struct tt_str text)
{
    for (enum tt_role role = TT_IDENTITY_SERVER; role <= TT_IDENTITY_USER; role++) {
        if (tt_str_eq_c(text, tt_role_name(role))) {
            return role;
        }
    }
    return TT_IDENTITY_NONE;
}

int tt_revocation_id_parse(struct tt_str text, const char *cluster, char out[TT_REVOCATION_ID_SIZE],
                           struct tt_err *err)
{
    static const char scheme[] = "spiffe://";
    char uri[sizeof((struct tt_peer_identity *)NULL)->uri];
    struct tt_str rest = text;
    struct tt_str part = TT_STR_NONE;
    if (tt_str_starts(rest, tt_str_c(scheme))) {
        rest = tt_str_skip(rest, sizeof scheme - 1);
        if (!tt_str_cut(&rest, '/', &part) || !tt_str_eq_c(part, cluster)) {
            return TT_FAIL(err, TT_EBADREQUEST, "\"%.*s\" is not an identity of the cluster %s",
                           TT_STR_ARG(text), cluster);
        }
    }
    enum tt_role role = tt_str_cut(&rest, '/', &part) ? role_parse(part) : TT_IDENTITY_NONE;
    if (role == TT_IDENTITY_NONE ||
        tt_identity_format(cluster, role, rest, uri, sizeof uri, err) != TT_OK) {
        if (err != NULL) {
            tt_err_init(err);
        }
        return TT_FAIL(err, TT_EBADREQUEST,
                       "\"%.*s\" is not an identity: specify user/NAME, agent/NAME, server/NAME, "
                       "site/NAME or the full spiffe:// URI",
                       TT_STR_ARG(text));
    }
    int size =
        snprintf(out, TT_REVOCATION_ID_SIZE, "%s.%.*s", tt_role_name(role), TT_STR_ARG(rest));
    TT_ASSERT(size > 0 && size < TT_REVOCATION_ID_SIZE);
    return TT_OK;
}

/* Also matches certificates that predate store IDs and carry the full cluster ID. */
static bool is_same_store(struct tt_str issued_in, struct tt_str store)
{
    enum { CLUSTER_ID_SIZE = 36 };
    return tt_str_eq(issued_in, store) ||
           (issued_in.len == CLUSTER_ID_SIZE && store.len > TT_STORE_ID_HALF &&
            tt_str_starts(store, tt_str_head(issued_in, TT_STORE_ID_HALF)));
}

/* Reports whether one store descends from the other through recoveries and restores. */
static bool are_related(struct tt_str store, struct tt_str other)
{
    struct tt_str origin = tt_str_skip(store, TT_STORE_ID_HALF + 1);
    return origin.len > 0 && tt_str_eq(origin, tt_str_skip(other, TT_STORE_ID_HALF + 1));
}

bool tt_revocation_covers(const struct tt_revocation *revocation, const char *store_id,
                          const struct tt_peer_identity *identity)
{
    if (!tt_revocation_is_identity(revocation->id)) {
        return tt_str_eq_c(revocation->id, identity->serial) ||
               (revocation->id.len > 0 &&
                tt_str_eq_c(revocation->id, identity->intermediate_serial));
    }
    char id[TT_REVOCATION_ID_SIZE];
    tt_revocation_id(identity->role, identity->name, id);
    if (!tt_str_eq_c(revocation->id, id)) {
        return false;
    }
    struct tt_str issued_in = tt_str_c(identity->issued_store_id);
    struct tt_str current = tt_str_c(store_id);
    struct tt_str revoked_in = revocation->store_id.len > 0 ? revocation->store_id : current;
    if (identity->issued_revision == 0 || issued_in.len == 0) {
        return true;
    }
    if (is_same_store(issued_in, revoked_in) ||
        (current.len == 0 && are_related(issued_in, revoked_in))) {
        return identity->issued_revision < revocation->revision;
    }
    return !is_same_store(issued_in, current);
}

void tt_revocation_format(uint64_t wall_ms, struct tt_str actor, const char *store_id,
                          char out[TT_REVOCATION_TEXT_SIZE])
{
    int size = snprintf(out, TT_REVOCATION_TEXT_SIZE, "%llu %.*s %s", (unsigned long long)wall_ms,
                        TT_STR_ARG(tt_utf8_head(actor, 255)), store_id); /* user names are longer */
    TT_ASSERT(size > 0 && size < TT_REVOCATION_TEXT_SIZE);
}

struct tt_revocation tt_revocation_read(struct tt_str id, uint64_t revision, struct tt_str text)
{
    struct tt_str part = TT_STR_NONE;
    bool has_actor = tt_str_cut(&text, ' ', &part) && tt_str_cut(&text, ' ', &part);
    while (tt_str_find(text, ' ') >= 0) { /* an impersonated user's name can contain spaces */
        (void)tt_str_cut(&text, ' ', &part);
    }
    return (struct tt_revocation){
        .id = id, .revision = revision, .store_id = has_actor ? text : TT_STR_NONE};
}

/* Names are parsed from the last label. This server is authoritative for cluster.local: an unknown
 * name in that domain yields NXDOMAIN and is never forwarded. */
#include "agent/network/dns/dns_reply.h"

#include <arpa/inet.h>

#include "agent/network/dns/checkpoint.h"
#include "agent/network/proxy/table.h"
#include "base/cidr.h"
#include "base/intmath.h"
#include "lib/dns/parse.h"
#include "model/kinds/core/service_range.h"

enum {
    TTL_S = 5,
    ADDRESSES_MAX = 4000, /* about as many as a TCP message holds */
    TARGETS_MAX = 900,
    HOSTS_MAX = 16,
    TCP_SIZE_MAX = 65535,
    RECORD_SIZE_MIN = 12,
    LABELS_MAX = 8,
    ALIASES_MAX = 8, /* maximum CNAME chain length */
    UDP_SIZE_MAX = 1232,
    COMPRESSION_COST_MAX = 1 << 17, /* admits a TCP message of addresses for five labels */
    NAME_SIZE = 256
};
#define DOMAIN  "cluster.local"
#define REVERSE ".in-addr.arpa"

struct reply {
    const struct services *services; /* borrowed */
    ldns_pkt *packet;                /* owned by dns_reply */
    const ldns_rr *question;         /* borrowed */
    const ldns_rdf *owner;           /* record owner: the queried name or a CNAME target */
    const char *cname;               /* CNAME target of owner; NULL = none */
    size_t count_max;                /* more records cannot fit in the response */
    bool name_exists;                /* the name exists */
    bool needs_endpoints;            /* the response depends on ports or endpoints */
    bool is_partial;                 /* the checkpoint omits Services of the namespace */
    size_t count;                    /* records in the answer section */
};

/* ---- records ---- */

static void push(struct reply *reply, ldns_rr_type type, ldns_rdf *data)
{
    ldns_rr *record = data != NULL ? ldns_rr_new() : NULL;
    if (record == NULL) {
        return; /* out of memory; the client retries */
    }
    ldns_rr_set_owner(record, ldns_rdf_clone(reply->owner));
    ldns_rr_set_type(record, type);
    ldns_rr_set_class(record, LDNS_RR_CLASS_IN);
    ldns_rr_set_ttl(record, TTL_S);
    (void)ldns_rr_push_rdf(record, data); /* these fail only when out of memory */
    (void)ldns_pkt_push_rr(reply->packet, LDNS_SECTION_ANSWER, record);
    reply->count++;
}

static void push_address(struct reply *reply, uint32_t address)
{
    const uint32_t bytes = htonl(address);
    ldns_rr_type type = ldns_rr_get_type(reply->question);
    reply->name_exists = true;
    if (type == LDNS_RR_TYPE_A || type == LDNS_RR_TYPE_ANY) {
        push(reply, LDNS_RR_TYPE_A, ldns_rdf_new_frm_data(LDNS_RDF_TYPE_A, sizeof bytes, &bytes));
    }
}

/* Adds a record of the type named `type`. `data` is its RDATA in zone file syntax. */
static void push_text(struct reply *reply, const char *type, const char *data)
{
    char text[4 * NAME_SIZE];
    char *owner = ldns_rdf2str(reply->owner);
    ldns_rr *record = NULL;
    int size = snprintf(text, sizeof text, "%s %d IN %s %s", owner != NULL ? owner : ".", TTL_S,
                        type, data);
    LDNS_FREE(owner);
    if (size > 0 && (size_t)size < sizeof text &&
        ldns_rr_new_frm_str(&record, text, TTL_S, NULL, NULL) == LDNS_STATUS_OK) {
        (void)ldns_pkt_push_rr(reply->packet, LDNS_SECTION_ANSWER, record); /* fails only on OOM */
        reply->count++;
    }
}

static bool is_query_for(const struct reply *reply, ldns_rr_type type)
{
    ldns_rr_type query_type = ldns_rr_get_type(reply->question);
    return query_type == type || query_type == LDNS_RR_TYPE_ANY;
}

/* ---- names ---- */

/* Adds the SRV records of a port, or of all ports if `port` is NULL, if the query asks for them.
 * Returns whether there are any. */
static bool push_targets(struct reply *reply, struct tt_str ns, struct tt_str name,
                         const struct services_port *port)
{
    struct services_target targets[TARGETS_MAX];
    struct services_name found;
    if (!services_find(reply->services, ns, name, &found)) {
        return false;
    }
    reply->needs_endpoints = true;
    size_t count = services_targets(reply->services, ns, name, port, targets, TARGETS_MAX);
    for (size_t i = 0; i < count && i < reply->count_max && is_query_for(reply, LDNS_RR_TYPE_SRV);
         i++) {
        char own[TT_IPV4_TEXT_SIZE];
        char data[2 * NAME_SIZE];
        services_label(targets[i].address, own);
        const char *host = targets[i].host != NULL ? targets[i].host : own;
        (void)snprintf(data, sizeof data, "0 %zu %u %s%s%.*s.%.*s.svc." DOMAIN ".",
                       count < 100 ? 100 / count : 1, targets[i].port,
                       found.address != 0 ? "" : host, found.address != 0 ? "" : ".",
                       TT_STR_ARG(name), TT_STR_ARG(ns));
        push_text(reply, "SRV", data);
    }
    return count > 0;
}

static void resolve_service(struct reply *reply, struct tt_str ns, struct tt_str name,
                            struct tt_str host)
{
    uint32_t addresses[ADDRESSES_MAX];
    struct services_name found;
    if (!services_find(reply->services, ns, name, &found)) {
        if (tt_str_eq_c(ns, "default") && tt_str_eq_c(name, "kubernetes") && host.len == 0) {
            push_address(reply, TT_SERVICE_API);
        }
        return;
    }
    if (found.external_name != NULL && host.len == 0) {
        push(reply, LDNS_RR_TYPE_CNAME, ldns_dname_new_frm_str(found.external_name));
        reply->cname = found.external_name;
        reply->name_exists = true;
        return;
    }
    if (host.len == 0 && ldns_rr_get_type(reply->question) == LDNS_RR_TYPE_SRV) {
        (void)push_targets(reply, ns, name, NULL); /* its addresses decide whether it exists */
    }
    if (found.address != 0 && host.len == 0) {
        push_address(reply, found.address);
        return;
    }
    /* A search domain turns SERVICE.NAMESPACE into such a name, and musl stops at SERVFAIL. */
    reply->needs_endpoints |= found.address == 0;
    size_t count = services_endpoints(reply->services, ns, name, host, addresses, ADDRESSES_MAX);
    size_t start = count > 0 ? ldns_pkt_id(reply->packet) % count : 0; /* rotates the order */
    for (size_t i = 0; i < count && i < reply->count_max; i++) {
        push_address(reply, addresses[(start + i) % count]);
    }
}

static void resolve_pod(struct reply *reply, struct tt_str dashed)
{
    char text[TT_IPV4_TEXT_SIZE];
    uint32_t address;
    if (dashed.len == 0 || dashed.len >= sizeof text) {
        return;
    }
    for (size_t i = 0; i < dashed.len; i++) {
        text[i] = dashed.ptr[i] == '-' ? '.' : dashed.ptr[i];
    }
    if (tt_ipv4_parse(tt_str(text, dashed.len), &address)) {
        push_address(reply, address);
    }
}

/* Resolves an SRV name. `labels` holds _PORT, _PROTOCOL, the Service name and its namespace. */
static void resolve_srv(struct reply *reply, const struct tt_str labels[4])
{
    const struct services_port port = {tt_str_skip(labels[0], 1), tt_str_skip(labels[1], 1)};
    if (labels[0].len > 1 && labels[0].ptr[0] == '_' && labels[1].len > 1 &&
        labels[1].ptr[0] == '_') {
        reply->name_exists = push_targets(reply, labels[3], labels[2], &port);
    }
}

/* Adds a PTR record for the Service `key` (namespace/name), or for its endpoint `host`. */
static void push_pointer(struct reply *reply, const char *key, const char *host)
{
    struct tt_str ns = TT_STR(""), name = tt_str_c(key);
    char data[2 * NAME_SIZE];
    TT_IGNORE(tt_str_cut(&name, '/', &ns)); /* every key has a slash */
    reply->name_exists = true;
    if (is_query_for(reply, LDNS_RR_TYPE_PTR)) {
        (void)snprintf(data, sizeof data, "%s%s%.*s.%.*s.svc." DOMAIN ".", host,
                       host[0] != '\0' ? "." : "", TT_STR_ARG(name), TT_STR_ARG(ns));
        push_text(reply, "PTR", data);
    }
}

static void resolve_ptr(struct reply *reply, uint32_t address)
{
    struct services_host hosts[HOSTS_MAX];
    char label[TT_IPV4_TEXT_SIZE];
    if (tt_cidr_has(tt_service_range(), address)) {
        const char *key = services_owner(reply->services, address);
        if (key != NULL) {
            push_pointer(reply, key, "");
        }
        return;
    }
    size_t count = services_hosts(reply->services, address, hosts, HOSTS_MAX);
    services_label(address, label);
    for (size_t i = 0; i < count; i++) {
        push_pointer(reply, hosts[i].service, hosts[i].host != NULL ? hosts[i].host : label);
    }
}

static bool is_partial(const struct services *services, struct tt_str ns)
{
    struct services_name found;
    return services->lacks_endpoints &&
           services_find(services, ns, TT_STR(DNS_CHECKPOINT_OMITTED), &found);
}

/* Resolves a cluster name. `name` excludes the cluster domain. */
static void resolve_name(struct reply *reply, struct tt_str name)
{
    struct tt_str labels[LABELS_MAX];
    size_t count = 0;
    reply->name_exists = name.ptr == NULL; /* the domain itself */
    while (count < LABELS_MAX && tt_str_cut(&name, '.', &labels[count])) {
        count++;
    }
    if (name.ptr != NULL || count == 0) {
        return; /* too many labels for a cluster name */
    }
    struct tt_str kind = labels[count - 1];
    if (tt_str_eq_c(kind, "svc")) {
        reply->name_exists = count < 3; /* empty non-terminal */
        if (count == 3 || count == 4) {
            reply->is_partial = is_partial(reply->services, labels[count - 2]);
            resolve_service(reply, labels[count - 2], labels[count - 3],
                            count == 4 ? labels[0] : TT_STR(""));
        } else if (count == 5) {
            reply->is_partial = is_partial(reply->services, labels[count - 2]);
            resolve_srv(reply, labels);
        }
    } else if (tt_str_eq_c(kind, "pod") && count == 3) {
        resolve_pod(reply, labels[0]);
    } else if (tt_str_eq_c(kind, "dns-version") && count == 1) {
        reply->name_exists = true;
        if (is_query_for(reply, LDNS_RR_TYPE_TXT)) {
            push_text(reply, "TXT", "\"1.1.0\"");
        }
    }
}

/* ---- messages ---- */

static void finish(struct reply *reply)
{
    ldns_rr *authority = NULL;
    if ((reply->needs_endpoints && reply->services->lacks_endpoints) ||
        (!reply->name_exists && (reply->services->lacks_names || reply->is_partial))) {
        ldns_pkt_set_aa(reply->packet, false);
        ldns_pkt_set_rcode(reply->packet, LDNS_RCODE_SERVFAIL);
        return;
    }
    if (!reply->name_exists) {
        ldns_pkt_set_rcode(reply->packet, LDNS_RCODE_NXDOMAIN);
    }
    if (reply->count == 0 &&
        ldns_rr_new_frm_str(&authority,
                            DOMAIN ". 5 IN SOA ns.dns." DOMAIN ". hostmaster." DOMAIN
                                   ". 1 7200 1800 86400 5",
                            TTL_S, NULL, NULL) == LDNS_STATUS_OK) {
        /* Fails only on OOM. */
        (void)ldns_pkt_push_rr(reply->packet, LDNS_SECTION_AUTHORITY, authority);
    }
}

/* Appends `packet` to `out` if it has at most `size_max` bytes. Returns its size, or 0. */
static size_t write_packet(ldns_pkt *packet, size_t size_max, struct tt_buf *out)
{
    uint8_t *bytes = NULL;
    size_t size = 0;
    if (ldns_pkt2wire(&bytes, packet, &size) != LDNS_STATUS_OK) {
        return 0;
    }
    if (size <= size_max) {
        tt_buf_append(out, bytes, size);
    }
    LDNS_FREE(bytes);
    return size;
}

static ldns_pkt *begin(const ldns_pkt *query, const ldns_rr *question)
{
    ldns_pkt *packet = ldns_pkt_new();
    if (packet != NULL) {
        ldns_pkt_set_id(packet, ldns_pkt_id(query));
        ldns_pkt_set_qr(packet, true);
        ldns_pkt_set_aa(packet, true);
        ldns_pkt_set_rd(packet, ldns_pkt_rd(query));
        ldns_pkt_set_ra(packet, true);
        /* Fails only on OOM. */
        (void)ldns_pkt_push_rr(packet, LDNS_SECTION_QUESTION, ldns_rr_clone(question));
    }
    return packet;
}

/* The subject of a query: a name in the cluster domain, or an address. */
struct subject {
    struct tt_str name; /* without the domain; NONE = the domain itself */
    uint32_t address;   /* 0 for a name query */
};

static size_t size_limit(const ldns_pkt *query, size_t size_max)
{
    size_t edns_size = ldns_pkt_edns_udp_size(query);
    if (size_max == 0) {
        return TCP_SIZE_MAX;
    }
    return edns_size > size_max ? tt_size_min(edns_size, UDP_SIZE_MAX) : size_max;
}

/* Serializes and frees `packet`. A response that is too long keeps the records that fit, because
 * some resolvers do not repeat the query over TCP. */
static enum dns_outcome write_response(const ldns_pkt *query, ldns_pkt *packet, size_t size_max,
                                       struct tt_buf *out)
{
    ldns_rr_list *answer = ldns_pkt_answer(packet);
    size_max = size_limit(query, size_max);
    size_t size = write_packet(packet, size_max, out);
    while (size > size_max && ldns_rr_list_rr_count(answer) > 0) {
        size_t kept = ldns_rr_list_rr_count(answer) * size_max / size;
        while (ldns_rr_list_rr_count(answer) > kept) {
            ldns_rr_free(ldns_rr_list_pop_rr(answer));
        }
        ldns_pkt_set_ancount(packet, (uint16_t)kept);
        ldns_pkt_set_tc(packet, true);
        size = write_packet(packet, size_max, out);
    }
    ldns_pkt_free(packet);
    return size > 0 && size <= size_max ? DNS_RESOLVED : DNS_IGNORED;
}

/* Parses a reverse name ("4.3.2.1.in-addr.arpa"). Returns false for any other name. */
static bool parse_reverse_name(struct tt_str name, uint32_t *ret_address)
{
    struct tt_str part;
    uint64_t byte;
    uint32_t address = 0;
    if (!tt_str_ends(name, TT_STR(REVERSE))) {
        return false;
    }
    name = tt_str_head(name, name.len - (sizeof REVERSE - 1));
    for (unsigned i = 0; i < 4; i++) {
        if (!tt_str_cut(&name, '.', &part) || !tt_str_to_u64(part, &byte) || byte > 255) {
            return false;
        }
        address |= (uint32_t)byte << 8 * i;
    }
    *ret_address = address;
    return name.ptr == NULL && address != 0;
}

/* Reports whether `owner` is a cluster name. Writes it to `out` in lower case; *ret_subject points
 * into `out` and omits the trailing dot. */
static bool is_cluster_name(const ldns_rdf *owner, char out[NAME_SIZE], struct subject *ret_subject)
{
    char *text = ldns_rdf2str(owner);
    size_t size = text != NULL ? strlen(text) : 0;
    bool fits = size > 1 && size < NAME_SIZE;
    for (size_t i = 0; fits && i < size; i++) {
        out[i] = (char)(text[i] >= 'A' && text[i] <= 'Z' ? text[i] + ('a' - 'A') : text[i]);
    }
    LDNS_FREE(text);
    struct tt_str name = fits ? tt_str(out, size - 1) : TT_STR("");
    bool is_domain = tt_str_eq_c(name, DOMAIN);
    *ret_subject = (struct subject){.name = TT_STR_NONE};
    if (!is_domain && !tt_str_ends(name, TT_STR("." DOMAIN))) {
        return parse_reverse_name(name, &ret_subject->address);
    }
    ret_subject->name = is_domain ? TT_STR_NONE : tt_str_head(name, name.len - sizeof DOMAIN);
    return true;
}

/* ---- aliases ---- */

/* Writes a copy of `query` for `name` to `out`. */
static enum dns_outcome write_alias_query(const ldns_pkt *query, const ldns_rdf *name,
                                          struct tt_buf *out)
{
    const ldns_rr *question = ldns_rr_list_rr(ldns_pkt_question(query), 0);
    ldns_pkt *packet = ldns_pkt_query_new(ldns_rdf_clone(name), ldns_rr_get_type(question),
                                          LDNS_RR_CLASS_IN, LDNS_RD);
    if (packet == NULL) {
        return DNS_IGNORED;
    }
    ldns_pkt_set_id(packet, ldns_pkt_id(query));
    ldns_pkt_set_edns_udp_size(packet, ldns_pkt_edns_udp_size(query));
    bool is_written = write_packet(packet, TCP_SIZE_MAX, out) > 0;
    ldns_pkt_free(packet);
    return is_written ? DNS_ALIAS : DNS_IGNORED;
}

/* Follows CNAMEs within the cluster. Returns DNS_ALIAS if the chain leads to an external name. */
static enum dns_outcome follow_cnames(struct reply *reply, const ldns_pkt *query,
                                      struct tt_buf *out)
{
    enum dns_outcome outcome = DNS_RESOLVED;
    bool is_cname_query = ldns_rr_get_type(reply->question) == LDNS_RR_TYPE_CNAME;
    for (unsigned i = 0; reply->cname != NULL && !is_cname_query && i < ALIASES_MAX; i++) {
        char text[NAME_SIZE];
        struct subject subject;
        ldns_rdf *name = ldns_dname_new_frm_str(reply->cname);
        reply->cname = NULL;
        reply->owner = name;
        if (name != NULL && is_cluster_name(name, text, &subject) && subject.address == 0) {
            reply->name_exists = false;
            resolve_name(reply, subject.name);
        } else if (name != NULL) {
            outcome = write_alias_query(query, name, out);
        }
        reply->owner = ldns_rr_owner(reply->question);
        ldns_rdf_deep_free(name);
    }
    return outcome;
}

static enum dns_outcome reply_to(const struct services *services, const ldns_pkt *query,
                                 const struct subject *subject, size_t size_max, struct tt_buf *out)
{
    const ldns_rr *question = ldns_rr_list_rr(ldns_pkt_question(query), 0);
    struct reply reply = {.services = services,
                          .question = question,
                          .owner = ldns_rr_owner(question),
                          .count_max = size_limit(query, size_max) / RECORD_SIZE_MIN,
                          .packet = begin(query, question)};
    if (reply.packet == NULL) {
        return DNS_IGNORED;
    }
    if (subject->address != 0) {
        resolve_ptr(&reply, subject->address);
    } else {
        resolve_name(&reply, subject->name);
    }
    bool is_foreign = subject->address != 0 && !reply.name_exists &&
                      !tt_cidr_has(tt_service_range(), subject->address);
    enum dns_outcome outcome = is_foreign ? DNS_EXTERNAL : follow_cnames(&reply, query, out);
    if (outcome != DNS_RESOLVED) {
        ldns_pkt_free(reply.packet);
        return outcome;
    }
    finish(&reply);
    return write_response(query, reply.packet, size_max, out);
}

static bool has_question(const ldns_pkt *packet)
{
    return ldns_rr_list_rr_count(ldns_pkt_question(packet)) == 1;
}

/* Returns the relative time that libldns needs to compress a name, or 0 for other data. */
static size_t name_cost(const ldns_rdf *data)
{
    size_t labels =
        ldns_rdf_get_type(data) == LDNS_RDF_TYPE_DNAME ? ldns_dname_label_count(data) : 0;
    return labels * labels;
}

/* Copies the records of an upstream response, whose zone a tenant may control. Truncates them if
 * their names would block the thread, which can otherwise take seconds. */
static void copy_answer(const ldns_rr_list *answer, ldns_pkt *packet)
{
    size_t cost = 0;
    for (size_t i = 0; i < ldns_rr_list_rr_count(answer); i++) {
        const ldns_rr *record = ldns_rr_list_rr(answer, i);
        cost += name_cost(ldns_rr_owner(record));
        for (size_t k = 0; k < ldns_rr_rd_count(record); k++) {
            cost += name_cost(ldns_rr_rdf(record, k));
        }
        if (cost > COMPRESSION_COST_MAX) {
            ldns_pkt_set_tc(packet, true);
            return;
        }
        /* Fails only on OOM. */
        (void)ldns_pkt_push_rr(packet, LDNS_SECTION_ANSWER, ldns_rr_clone(record));
    }
}

static enum dns_outcome merge_response(const ldns_pkt *query, const ldns_pkt *response,
                                       size_t size_max, struct tt_buf *out)
{
    const ldns_rr *question = ldns_rr_list_rr(ldns_pkt_question(query), 0);
    const ldns_rr *target = ldns_rr_list_rr(ldns_pkt_question(response), 0);
    struct reply reply = {
        .question = question, .owner = ldns_rr_owner(question), .packet = begin(query, question)};
    if (reply.packet == NULL) {
        return DNS_IGNORED;
    }
    ldns_pkt_set_aa(reply.packet, false);
    ldns_pkt_set_tc(reply.packet, ldns_pkt_tc(response));
    ldns_pkt_set_rcode(reply.packet, (uint8_t)ldns_pkt_get_rcode(response));
    push(&reply, LDNS_RR_TYPE_CNAME, ldns_rdf_clone(ldns_rr_owner(target)));
    copy_answer(ldns_pkt_answer(response), reply.packet);
    return write_response(query, reply.packet, size_max, out);
}

static enum dns_outcome write_failure(const ldns_pkt *query, size_t size_max, struct tt_buf *out)
{
    ldns_pkt *packet = begin(query, ldns_rr_list_rr(ldns_pkt_question(query), 0));
    if (packet == NULL) {
        return DNS_IGNORED;
    }
    ldns_pkt_set_aa(packet, false);
    ldns_pkt_set_rcode(packet, LDNS_RCODE_SERVFAIL);
    return write_response(query, packet, size_max, out);
}

enum dns_outcome dns_reply_alias(struct tt_str query, struct tt_str response, size_t size_max,
                                 struct tt_buf *out)
{
    ldns_pkt *query_packet = NULL;
    ldns_pkt *response_packet = NULL;
    enum dns_outcome outcome = DNS_IGNORED;
    tt_buf_reset(out);
    if (tt_dns_parse(query, &query_packet) && has_question(query_packet)) {
        outcome = tt_dns_parse(response, &response_packet) && has_question(response_packet)
                      ? merge_response(query_packet, response_packet, size_max, out)
                      : write_failure(query_packet, size_max, out);
    }
    ldns_pkt_free(query_packet);
    ldns_pkt_free(response_packet);
    return outcome;
}

enum dns_outcome dns_reply(const struct services *services, struct tt_str query, size_t size_max,
                           struct tt_buf *out)
{
    char text[NAME_SIZE];
    struct subject subject;
    ldns_pkt *packet = NULL;
    enum dns_outcome outcome = DNS_IGNORED;
    tt_buf_reset(out);
    if (!tt_dns_parse(query, &packet)) {
        return DNS_IGNORED;
    }
    if (!ldns_pkt_qr(packet) && ldns_pkt_get_opcode(packet) == LDNS_PACKET_QUERY &&
        has_question(packet)) {
        const ldns_rr *question = ldns_rr_list_rr(ldns_pkt_question(packet), 0);
        outcome = DNS_EXTERNAL;
        if (is_cluster_name(ldns_rr_owner(question), text, &subject)) {
            services_read_lock(services);
            outcome = reply_to(services, packet, &subject, size_max, out);
            services_read_unlock(services);
        }
    }
    ldns_pkt_free(packet);
    return outcome;
}

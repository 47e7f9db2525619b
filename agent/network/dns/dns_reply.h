/* Builds the response to a single DNS query for a cluster name, without any I/O.
 *
 *   NAME.NAMESPACE.svc.cluster.local       the cluster IP; if headless, the ready pods' IPs
 *   HOST.NAME.NAMESPACE.svc.cluster.local  one of those pods, by its hostname or as 1-2-3-4
 *   1-2-3-4.NAMESPACE.pod.cluster.local    1.2.3.4
 *   _PORT._tcp.NAME.NAMESPACE.svc...       SRV: the targets of the named port
 *   NAME.NAMESPACE.svc.cluster.local       SRV: the targets of all ports
 *   dns-version.cluster.local              TXT: the version of the specification
 *   4.3.2.1.in-addr.arpa                   PTR: the Service or endpoint with that address
 *
 * Stub resolvers do not follow CNAMEs, so the response for an ExternalName includes the records of
 * its target. Source: Kubernetes DNS-Based Service Discovery; RFC 1035, RFC 2308.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; dns_reply takes the Service table's read lock.
 * Errors: reported in the DNS response. */
#ifndef AGENT_NETWORK_DNS_DNS_REPLY_H
#define AGENT_NETWORK_DNS_DNS_REPLY_H

#include "agent/network/services.h"

enum dns_outcome {
    DNS_RESOLVED, /* out holds the response */
    DNS_EXTERNAL, /* not a cluster name; forward the query */
    DNS_ALIAS,    /* CNAME to an external name; forward the query in out */
    DNS_IGNORED,  /* not a valid query */
};
/* Resets `out` and writes the response to the DNS message `query` there. The result specifies
 * whether to send `out` to the client, forward `query` upstream or ignore it; for DNS_ALIAS, `out`
 * instead holds a query for the CNAME target, to send upstream. `size_max` is the UDP size limit,
 * which the query's EDNS size can raise to 1232, or 0 for none; a longer response is truncated
 * and has the TC bit set. */
enum dns_outcome dns_reply(const struct services *services, struct tt_str query, size_t size_max,
                           struct tt_buf *out);
/* Builds in `out` the DNS response to a client's `query` for an ExternalName Service, from the
 * upstream server's `response` for the CNAME target. `size_max` is the UDP size limit, or 0.
 * Builds SERVFAIL if tt_dns_parse rejects `response`. Returns DNS_IGNORED for an invalid query. */
enum dns_outcome dns_reply_alias(struct tt_str query, struct tt_str response, size_t size_max,
                                 struct tt_buf *out);

#endif

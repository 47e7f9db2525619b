/* Builds DNS messages for one record set and parses the responses: a query, and an update (RFC
 * 2136) that is conditional on the observed records. Messages are signed with TSIG (RFC 8945).
 * libldns handles the format of each record type.
 *
 * Ownership: a message owns its bytes until dns_message_free; everything else is borrowed.
 * Thread: any.
 * Errors: TT_EINVALID, naming the value, if it is invalid for its type; TT_EPROTO if a response is
 * malformed or not signed with the key. */
#ifndef RECONCILER_PROVIDER_DNS_MESSAGE_H
#define RECONCILER_PROVIDER_DNS_MESSAGE_H

#include "base/buf.h"
#include "base/mem.h"

enum { DNS_VALUES_MAX = 256, DNS_MESSAGE_SIZE_MAX = 65535, DNS_NAME_SIZE = 300 };

struct dns_record_set {
    const char *zone;            /* "example.com" */
    const char *name;            /* "www", "@", or an FQDN with a trailing dot */
    const char *type;            /* "A" */
    uint32_t ttl;                /* seconds */
    const struct tt_str *values; /* in zone file syntax; TXT without quotes */
    size_t value_count;
};
struct dns_key {
    const char *name;      /* NULL: messages are not signed */
    const char *algorithm; /* "hmac-sha256" */
    const char *secret;    /* base64 */
};
struct dns_message {
    const struct dns_record_set *set; /* borrowed; also used to parse the response */
    const struct dns_key *key;        /* borrowed; also verifies the response */
    uint8_t *bytes;                   /* owned */
    size_t size;
    bool is_update;
    uint16_t id; /* the response must match it */
    void *mac;   /* TSIG MAC, covered by the response's; from libldns */
};
void dns_message_free(struct dns_message *message);

/* Builds a query for the set's name and type. The message borrows `set` and `key`; the caller frees
 * it with dns_message_free. */
int dns_query(const struct dns_record_set *set, const struct dns_key *key,
              struct dns_message *ret_message, struct tt_err *err) TT_MUST_USE;
/* Builds an update that replaces the set, or removes it if `set` has no values. The server applies
 * it only if its records are exactly `expected`, whose values are a response's `rdata`; no values
 * means that no records of this name and type exist. The message borrows `set` and `key`; the
 * caller frees it with dns_message_free. */
int dns_update(const struct dns_record_set *set, const struct dns_record_set *expected,
               const struct dns_key *key, struct dns_message *ret_message,
               struct tt_err *err) TT_MUST_USE;

enum dns_outcome {
    DNS_DONE,     /* includes NXDOMAIN for a query */
    DNS_CHANGED,  /* the prerequisites failed */
    DNS_REJECTED, /* see `message` */
};
struct dns_response {
    enum dns_outcome outcome;
    const char *message;   /* the reason for a rejection; in the arena */
    uint32_t ttl;          /* for a query */
    struct tt_str *values; /* for a query: sorted, canonical; in the arena */
    size_t value_count;
    /* The exact record data in hex, sorted; in the arena. Unlike `values`, it preserves TXT string
     * boundaries and letter case, which servers compare too. */
    struct tt_str *rdata;
    size_t rdata_count; /* exceeds value_count if records differ only that way */
};
/* Parses `bytes`, the name server's response to `request`, into the arena. Verifies its ID and, if
 * the request was signed, its TSIG signature; an error response may be unsigned. A rejected request
 * yields TT_OK too; check ret_response->outcome. */
int dns_response(const struct dns_message *request, struct tt_str bytes, struct tt_arena *arena,
                 struct dns_response *ret_response, struct tt_err *err) TT_MUST_USE;
/* Fills *ret, in the arena, with the set's values as a name server would return them: canonical,
 * sorted and without duplicates. Returns TT_EINVALID if a value is invalid for the type. */
int dns_values(const struct dns_record_set *set, struct tt_arena *arena, struct dns_response *ret,
               struct tt_err *err) TT_MUST_USE;
/* Writes the set's fully qualified name, with a trailing dot, to `out`. Returns TT_EINVALID if it
 * does not fit. */
int dns_full_name(const struct dns_record_set *set, char out[DNS_NAME_SIZE],
                  struct tt_err *err) TT_MUST_USE;
/* Appends a TXT value in zone file syntax: quoted, escaped and split into strings of at most 255
 * bytes. The escape \ddd has the given `base`: 10 in a zone file, and 8 for Route 53. */
void dns_quote_text(struct tt_str value, unsigned base, struct tt_buf *line);

#endif

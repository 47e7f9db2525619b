/* DNS messages about one record set: a question for it, an update of it (RFC 2136) that holds only
 * if the server still has what was seen, and reading the answer. Signed with TSIG (RFC 8945).
 *
 * Built on libldns, which knows the form of every record type.
 * Ownership: a message owns its bytes until dns_message_free; the rest borrows. Thread: any.
 * Errors: TT_EINVALID for values that are none of their type, with the value; TT_EPROTO for an
 * answer that is none, or not signed with the key. */
#ifndef RECONCILER_PROVIDER_DNS_MESSAGE_H
#define RECONCILER_PROVIDER_DNS_MESSAGE_H

#include "base/buf.h"
#include "base/mem.h"

enum { DNS_VALUES_MAX = 256, DNS_MESSAGE_SIZE_MAX = 65535, DNS_NAME_SIZE = 300 };

struct dns_record_set {
    const char *zone;            /* "example.com" */
    const char *name;            /* "www", "@", or whole with a dot at its end */
    const char *type;            /* "A" */
    uint32_t ttl;                /* seconds */
    const struct tt_str *values; /* as zone files write them; of TXT without quotes */
    size_t value_count;          /* of values */
};
struct dns_key {
    const char *name;      /* NULL: messages are not signed */
    const char *algorithm; /* "hmac-sha256" */
    const char *secret;    /* base64 */
};
struct dns_message {
    const struct dns_record_set *about; /* borrowed; what the answer is about, too */
    const struct dns_key *key;          /* borrowed; what the answer is signed with, too */
    uint8_t *bytes;                     /* libldns's */
    size_t size;                        /* of bytes */
    uint16_t id;                        /* the answer has the same */
    void *mac;                          /* of its signature, which the answer's covers; libldns's */
};
void dns_message_free(struct dns_message *message);

int dns_query(const struct dns_record_set *about, const struct dns_key *key,
              struct dns_message *ret_message, struct tt_err *err) TT_MUST_USE;
/* expected: what the server must have now, else it changes nothing. Its values are the `rdata` of
 * an answer; none: no records of this name and type. Without values of its own the set is removed.
 */
int dns_update(const struct dns_record_set *set, const struct dns_record_set *expected,
               const struct dns_key *key, struct dns_message *ret_message,
               struct tt_err *err) TT_MUST_USE;

enum dns_outcome {
    DNS_DONE,    /* also of a question for a name that does not exist */
    DNS_CHANGED, /* the server does not have what was expected */
    DNS_REFUSED, /* `message` says why */
};
struct dns_answer {
    enum dns_outcome outcome; /* whether the rest counts */
    const char *message;      /* refused: for people; in the arena */
    uint32_t ttl;             /* of a question */
    struct tt_str *values;    /* of a question: sorted, written as ours; in the arena */
    size_t value_count;       /* of values */
    /* The same records byte for byte, in hex, sorted; in the arena. Values do not say where a text
     * is cut or which letters are capitals, and servers compare that too. */
    struct tt_str *rdata;
    size_t rdata_count; /* of rdata; more than of values where two differ only so */
};
int dns_answer(const struct dns_message *asked, struct tt_str bytes, struct tt_arena *arena,
               struct dns_answer *ret_answer, struct tt_err *err) TT_MUST_USE;
/* The values of a set as answers write them, sorted: to be compared with one. */
int dns_values(const struct dns_record_set *set, struct tt_arena *arena, struct dns_answer *ret,
               struct tt_err *err) TT_MUST_USE;
/* The whole name of a set, with a dot at its end. */
int dns_full_name(const struct dns_record_set *set, char out[DNS_NAME_SIZE],
                  struct tt_err *err) TT_MUST_USE;
/* A value of TXT as zone files write it: "a b" → "\"a b\"", in parts that a string of the wire can
 * hold. */
void dns_quote_text(struct tt_str value, struct tt_buf *line);

#endif

/* Each record is parsed from a zone file line, so that libldns validates it. Records in responses
 * are formatted the same way, in lower case where DNS is case-insensitive. TXT values are split
 * into 255-byte strings for the wire and joined again. That is lossy, so an update's prerequisites
 * always use the observed bytes.
 *
 * An update (RFC 2136) consists of the prerequisites (class IN with data, or class NONE for no such
 * set), the deletion of the whole set (class ANY), and the new records. */
#include "reconciler/provider/dns_message.h"

#include <ldns/ldns.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/elided.h"
#include "lib/dns/parse.h"
#include "reconciler/provider/dns_wire.h"

enum { LINE_SIZE_MAX = 16 << 10, TXT_PART_MAX = 255 };
/* libldns copies a message, the request's MAC and the key's name into a buffer of 64 KiB to verify
 * a signature, and aborts the process if they do not fit. A request needs the room for its own. */
enum { SIGNED_SIZE_MAX = DNS_MESSAGE_SIZE_MAX - 512 };

void dns_message_free(struct dns_message *message)
{
    tt_free(message->bytes);
    ldns_rdf_deep_free(message->mac);
    *message = (struct dns_message){.bytes = NULL};
}

/* ---- names and records ---- */

int dns_full_name(const struct dns_record_set *set, char out[DNS_NAME_SIZE], struct tt_err *err)
{
    size_t zone_size = strlen(set->zone), name_size = strlen(set->name);
    const char *dot = zone_size > 0 && set->zone[zone_size - 1] == '.' ? "" : ".";
    int size;
    if (name_size > 0 && set->name[name_size - 1] == '.') {
        size = snprintf(out, DNS_NAME_SIZE, "%s", set->name);
    } else if (strcmp(set->name, "@") == 0) {
        size = snprintf(out, DNS_NAME_SIZE, "%s%s", set->zone, dot);
    } else {
        size = snprintf(out, DNS_NAME_SIZE, "%s.%s%s", set->name, set->zone, dot);
    }
    return size > 0 && size < LDNS_MAX_DOMAINLEN /* the wire format takes one more byte */
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "the name %s is too long", set->name);
}

void dns_quote_text(struct tt_str value, unsigned base, struct tt_buf *line)
{
    for (size_t i = 0; i == 0 || i < value.len; i++) {
        if (i % TXT_PART_MAX == 0) {
            tt_buf_c(line, i == 0 ? "\"" : "\" \"");
        }
        if (i < value.len) {
            unsigned char c = (unsigned char)value.ptr[i];
            if (c == '"' || c == '\\') {
                tt_buf_printf(line, "\\%c", c);
            } else if (c < ' ' || c > '~') {
                tt_buf_printf(line, "\\%u%u%u", c / base / base, c / base % base, c % base);
            } else {
                tt_buf_char(line, (char)c);
            }
        }
    }
    tt_buf_char(line, '"');
}

static int parse_record(const struct dns_record_set *set, const char *name, struct tt_str value,
                        ldns_rr **ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf line;
    tt_buf_init(&line, LINE_SIZE_MAX);
    tt_buf_printf(&line, "%s %u IN %s ", name, (unsigned)set->ttl, set->type);
    if (strcmp(set->type, "TXT") == 0) {
        dns_quote_text(value, 10, &line);
    } else {
        tt_buf_str(&line, value);
    }
    ldns_rdf *origin = ldns_dname_new_frm_str(set->zone); /* origin for relative names in values */
    ldns_status status = tt_buf_ok(&line)
                             ? ldns_rr_new_frm_str(ret, line.ptr, set->ttl, origin, NULL)
                             : LDNS_STATUS_ERR;
    ldns_rdf_deep_free(origin);
    if (status != LDNS_STATUS_OK) {
        return TT_FAIL(err, TT_EINVALID, "\"%.*s\" is not a valid %s value: %s",
                       TT_STR_ARG(TT_ELIDED(value, 128)), set->type,
                       ldns_get_errorstr_by_id(status));
    }
    return TT_OK;
}

/* Creates a record without data. */
static ldns_rr *bare_record(const char *name, ldns_rr_type type, ldns_rr_class class)
{
    ldns_rr *rr = ldns_rr_new();
    ldns_rr_set_owner(rr, ldns_dname_new_frm_str(name));
    ldns_rr_set_type(rr, type);
    ldns_rr_set_class(rr, class);
    ldns_rr_set_ttl(rr, 0);
    return rr;
}

static int push_records(ldns_rr_list *list, const struct dns_record_set *set, const char *name,
                        struct tt_err *err)
{
    for (size_t i = 0; i < set->value_count; i++) {
        ldns_rr *rr = NULL;
        int r = parse_record(set, name, set->values[i], &rr, err);
        if (r != TT_OK) {
            return r;
        }
        ldns_rr_list_push_rr(list, rr);
    }
    return TT_OK;
}

static int push_conditions(ldns_rr_list *list, const struct dns_record_set *expected,
                           const char *name, ldns_rr_type type, struct tt_err *err)
{
    if (expected->value_count == 0) {
        ldns_rr_list_push_rr(list, bare_record(name, type, LDNS_RR_CLASS_NONE));
    }
    for (size_t i = 0; i < expected->value_count; i++) {
        TT_AUTO_FREE char *hex = tt_str_xdup(expected->values[i]);
        ldns_rdf *rdata = ldns_rdf_new_frm_str(LDNS_RDF_TYPE_HEX, hex);
        if (rdata == NULL) {
            return TT_FAIL(err, TT_EINVALID, "the expected record data is not valid hex");
        }
        ldns_rr *rr = bare_record(name, type, LDNS_RR_CLASS_IN);
        ldns_rr_push_rdf(rr, rdata);
        ldns_rr_list_push_rr(list, rr);
    }
    return TT_OK;
}

/* ---- writing ---- */

static int check_type(const struct dns_record_set *set, ldns_rr_type *ret, struct tt_err *err)
{
    *ret = ldns_get_rr_type_by_name(set->type);
    return *ret != 0 ? TT_OK : TT_FAIL(err, TT_EINVALID, "%s is not a record type", set->type);
}

/* Serializes and signs the packet. Always frees it. */
static int finish(ldns_pkt *packet, const struct dns_record_set *set, const struct dns_key *key,
                  struct dns_message *ret_message, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf wire;
    tt_buf_init(&wire, DNS_MESSAGE_SIZE_MAX);
    ldns_pkt_set_random_id(packet);
    struct dns_message message = {.set = set,
                                  .key = key,
                                  .id = ldns_pkt_id(packet),
                                  .is_update = ldns_pkt_get_opcode(packet) == LDNS_PACKET_UPDATE};
    dns_wire_write(packet, &wire);
    ldns_pkt_free(packet);
    if (!tt_buf_ok(&wire) || wire.len > SIGNED_SIZE_MAX) {
        return TT_FAIL(err, TT_EINVALID,
                       "the old and new records of %s do not fit in one DNS message: use fewer or "
                       "shorter values",
                       set->name);
    }
    if (key->name != NULL && (message.mac = dns_wire_sign(key, &wire)) == NULL) {
        return TT_FAIL(err, TT_EINVALID,
                       "cannot build the DNS message (check the key's secret and algorithm)");
    }
    message.bytes = memcpy(tt_xmalloc(wire.len), wire.ptr, wire.len);
    message.size = wire.len;
    *ret_message = message;
    return TT_OK;
}

int dns_query(const struct dns_record_set *set, const struct dns_key *key,
              struct dns_message *ret_message, struct tt_err *err)
{
    char name[DNS_NAME_SIZE];
    ldns_rr_type type;
    int r = dns_full_name(set, name, err);
    if (r == TT_OK) {
        r = check_type(set, &type, err);
    }
    if (r != TT_OK) {
        return r;
    }
    ldns_rdf *owner = ldns_dname_new_frm_str(name);
    if (owner == NULL) {
        return TT_FAIL(err, TT_EINVALID, "%s is not a valid name", name);
    }
    /* Takes ownership of the name. */
    ldns_pkt *packet = ldns_pkt_query_new(owner, type, LDNS_RR_CLASS_IN, 0);
    return packet != NULL ? finish(packet, set, key, ret_message, err)
                          : TT_FAIL(err, TT_EINVALID, "cannot build a query for %s", name);
}

int dns_update(const struct dns_record_set *set, const struct dns_record_set *expected,
               const struct dns_key *key, struct dns_message *ret_message, struct tt_err *err)
{
    char name[DNS_NAME_SIZE];
    ldns_rr_type type;
    int r = dns_full_name(set, name, err);
    if (r == TT_OK) {
        r = check_type(set, &type, err);
    }
    if (r != TT_OK) {
        return r;
    }
    ldns_rr_list *conditions = ldns_rr_list_new(), *changes = ldns_rr_list_new();
    r = push_conditions(conditions, expected, name, type, err);
    ldns_rr_list_push_rr(changes, bare_record(name, type, LDNS_RR_CLASS_ANY));
    if (r == TT_OK) {
        r = push_records(changes, set, name, err);
    }
    ldns_rdf *zone = r == TT_OK ? ldns_dname_new_frm_str(set->zone) : NULL;
    /* Takes ownership of the zone; copies the lists. */
    ldns_pkt *packet = zone != NULL
                           ? ldns_update_pkt_new(zone, LDNS_RR_CLASS_IN, conditions, changes, NULL)
                           : NULL;
    ldns_rr_list_deep_free(conditions);
    ldns_rr_list_deep_free(changes);
    if (r != TT_OK) {
        return r;
    }
    return packet != NULL ? finish(packet, set, key, ret_message, err)
                          : TT_FAIL(err, TT_EINVALID, "%s is not a valid zone", set->zone);
}

/* ---- reading ---- */

/* Joins a TXT record's strings: "v=spf1" "-all" becomes v=spf1-all. Objects cannot contain NUL, so
 * it becomes U+FFFD, like invalid UTF-8. */
static void join_texts(const ldns_rr *rr, struct tt_buf *out)
{
    for (size_t i = 0; i < ldns_rr_rd_count(rr); i++) {
        const ldns_rdf *part = ldns_rr_rdf(rr, i);
        const uint8_t *data = ldns_rdf_data(part); /* a length byte, then the data */
        size_t size = ldns_rdf_size(part) > 0 ? data[0] : 0;
        for (size_t k = 1; k <= size && k < ldns_rdf_size(part); k++) {
            tt_buf_str(out,
                       data[k] != 0 ? tt_str((const char *)data + k, 1) : TT_STR("\xef\xbf\xbd"));
        }
    }
}

static bool keep_text(const struct tt_buf *text, struct tt_arena *arena, struct tt_str *ret)
{
    char *copy =
        tt_buf_ok(text) ? tt_arena_strndup(arena, text->ptr ? text->ptr : "", text->len) : NULL;
    *ret = tt_str(copy, text->len);
    return copy != NULL;
}

static bool write_value(const ldns_rr *rr, struct tt_arena *arena, struct tt_str *ret)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, DNS_MESSAGE_SIZE_MAX);
    if (ldns_rr_get_type(rr) == LDNS_RR_TYPE_TXT) {
        join_texts(rr, &text);
    } else {
        ldns_rr *plain = ldns_rr_clone(rr);
        ldns_rr2canonical(plain); /* lower-cases names */
        for (size_t i = 0; i < ldns_rr_rd_count(plain); i++) {
            char *part = ldns_rdf2str(ldns_rr_rdf(plain, i));
            tt_buf_printf(&text, "%s%s", i > 0 ? " " : "", part != NULL ? part : "");
            LDNS_FREE(part);
        }
        ldns_rr_free(plain);
    }
    return keep_text(&text, arena, ret);
}

static bool write_rdata(const ldns_rr *rr, struct tt_arena *arena, struct tt_str *ret)
{
    TT_AUTO_BUF struct tt_buf hex;
    tt_buf_init(&hex, 2 * (size_t)DNS_MESSAGE_SIZE_MAX);
    for (size_t i = 0; i < ldns_rr_rd_count(rr); i++) {
        const ldns_rdf *part = ldns_rr_rdf(rr, i);
        for (size_t k = 0; k < ldns_rdf_size(part); k++) {
            tt_buf_printf(&hex, "%02x", ldns_rdf_data(part)[k]);
        }
    }
    return keep_text(&hex, arena, ret);
}

static int by_text(const void *a, const void *b)
{
    const struct tt_str *first = a, *second = b;
    return tt_str_cmp(*first, *second);
}

/* Sorts and deduplicates the strings, because a spec may repeat a value. Returns the new count. */
static size_t sort_unique(struct tt_str *texts, size_t count)
{
    size_t kept = 0;
    qsort(texts, count, sizeof *texts, by_text);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !tt_str_eq(texts[i], texts[kept - 1])) {
            texts[kept++] = texts[i];
        }
    }
    return kept;
}

/* Compares names in linear time; ldns_dname_compare is quadratic in the number of labels. */
static bool is_same_name(const ldns_rdf *a, const ldns_rdf *b)
{
    return tt_str_eq_nocase(tt_str((const char *)ldns_rdf_data(a), ldns_rdf_size(a)),
                            tt_str((const char *)ldns_rdf_data(b), ldns_rdf_size(b)));
}

/* Reads the values of the records in `list` that have this name and type. */
static int read_values(const ldns_rr_list *list, const char *name, ldns_rr_type type,
                       struct tt_arena *arena, struct dns_response *response, struct tt_err *err)
{
    size_t count = list != NULL ? ldns_rr_list_rr_count(list) : 0;
    ldns_rdf *owner = ldns_dname_new_frm_str(name);
    response->values = tt_arena_alloc(arena, (count + 1) * sizeof(struct tt_str));
    response->rdata = tt_arena_alloc(arena, (count + 1) * sizeof(struct tt_str));
    bool fits = response->values != NULL && response->rdata != NULL && owner != NULL;
    size_t found = 0;
    for (size_t i = 0; fits && i < count; i++) {
        const ldns_rr *rr = ldns_rr_list_rr(list, i);
        if (ldns_rr_get_type(rr) == type && is_same_name(ldns_rr_owner(rr), owner)) {
            fits = found < DNS_VALUES_MAX && write_value(rr, arena, &response->values[found]) &&
                   write_rdata(rr, arena, &response->rdata[found]);
            found++;
            response->ttl = ldns_rr_ttl(rr);
        }
    }
    ldns_rdf_deep_free(owner);
    if (!fits) {
        return TT_FAIL(err, TT_ETOOLARGE, "the records exceed the size limit");
    }
    response->value_count = sort_unique(response->values, found);
    response->rdata_count = sort_unique(response->rdata, found);
    return TT_OK;
}

int dns_values(const struct dns_record_set *set, struct tt_arena *arena, struct dns_response *ret,
               struct tt_err *err)
{
    char name[DNS_NAME_SIZE];
    ldns_rr_type type;
    struct dns_response response = {.value_count = 0};
    int r = dns_full_name(set, name, err);
    if (r == TT_OK) {
        r = check_type(set, &type, err);
    }
    if (r != TT_OK) {
        return r;
    }
    ldns_rr_list *list = ldns_rr_list_new();
    r = push_records(list, set, name, err);
    if (r == TT_OK) {
        r = read_values(list, name, type, arena, &response, err);
    }
    ldns_rr_list_deep_free(list);
    *ret = response;
    return r;
}

static void read_code(ldns_pkt_rcode code, const struct dns_message *request,
                      struct tt_arena *arena, struct dns_response *response)
{
    const char *hint = "";
    switch (code) {
    case LDNS_RCODE_NOERROR:
        return;
    case LDNS_RCODE_NXDOMAIN:
        if (!request->is_update) {
            return;
        }
        break; /* the update was not applied */
    case LDNS_RCODE_YXDOMAIN:
    case LDNS_RCODE_YXRRSET:
    case LDNS_RCODE_NXRRSET:
        response->outcome = DNS_CHANGED;
        return;
    case LDNS_RCODE_REFUSED:
    case LDNS_RCODE_NOTAUTH:
        hint = request->key->name != NULL
                   ? ": check that this key may update the zone and that both clocks are correct"
                   : ": updates may need a key, see spec.tsigSecretRef";
        break;
    case LDNS_RCODE_FORMERR:
    case LDNS_RCODE_SERVFAIL:
    case LDNS_RCODE_NOTIMPL:
    case LDNS_RCODE_NOTZONE:
    default:
        break;
    }
    char *name = ldns_pkt_rcode2str(code);
    response->outcome = DNS_REJECTED;
    response->message = tt_arena_printf(arena, "the name server returned %s for the zone %s%s",
                                        name != NULL ? name : "an error", request->set->zone, hint);
    response->message =
        response->message != NULL ? response->message : "the name server rejected the request";
    LDNS_FREE(name);
}

static bool verify(const struct dns_message *request, struct tt_str bytes, ldns_pkt *packet)
{
    ldns_rr *signature = ldns_pkt_tsig(packet);
    bool is_valid = bytes.len <= SIGNED_SIZE_MAX &&
                    ldns_pkt_tsig_verify(packet, (const uint8_t *)bytes.ptr, bytes.len,
                                         request->key->name, request->key->secret, request->mac);
    ldns_pkt_set_tsig(packet, signature); /* libldns leaks it if the algorithm is unknown */
    return is_valid;
}

static int check_response(const struct dns_message *request, struct tt_str bytes, ldns_pkt *packet,
                          struct tt_err *err)
{
    const struct dns_key *key = request->key;
    if (ldns_pkt_id(packet) != request->id || !ldns_pkt_qr(packet) ||
        (ldns_pkt_get_rcode(packet) == LDNS_RCODE_NOERROR &&
         (ldns_pkt_get_opcode(packet) == LDNS_PACKET_UPDATE) != request->is_update)) {
        return TT_FAIL(err, TT_EPROTO, "the name server's response does not match the request");
    }
    /* An error response may be unsigned, because the server may have rejected the signature.
     * NXDOMAIN is a normal response and must be signed. */
    ldns_pkt_rcode code = ldns_pkt_get_rcode(packet);
    bool is_error = code != LDNS_RCODE_NOERROR && code != LDNS_RCODE_NXDOMAIN;
    bool is_signed = ldns_pkt_tsig(packet) != NULL;
    if (key->name == NULL || (is_error && !is_signed) || verify(request, bytes, packet)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EPROTO, "the response is not signed with the key %s", key->name);
}

/* Returns the section that holds the records. For a delegated name the server returns a referral,
 * with the NS records in the authority section and their glue in the additional section (RFC 1034,
 * 4.3.2). */
static const ldns_rr_list *section_of(const ldns_pkt *packet, ldns_rr_type type)
{
    if (ldns_pkt_aa(packet) || ldns_pkt_ancount(packet) > 0) {
        return ldns_pkt_answer(packet);
    }
    return type == LDNS_RR_TYPE_NS ? ldns_pkt_authority(packet) : ldns_pkt_additional(packet);
}

int dns_response(const struct dns_message *request, struct tt_str bytes, struct tt_arena *arena,
                 struct dns_response *ret_response, struct tt_err *err)
{
    const struct dns_record_set *set = request->set;
    ldns_pkt *packet = NULL;
    char name[DNS_NAME_SIZE];
    struct dns_response response = {.outcome = DNS_DONE};
    if (!tt_dns_parse(bytes, &packet)) {
        return TT_FAIL(err, TT_EPROTO,
                       "cannot parse the name server's response: it is malformed or too complex");
    }
    int r = check_response(request, bytes, packet, err);
    if (r == TT_OK) {
        read_code(ldns_pkt_get_rcode(packet), request, arena, &response);
        r = dns_full_name(set, name, err);
    }
    if (r == TT_OK) {
        ldns_rr_type type = ldns_get_rr_type_by_name(set->type);
        r = read_values(section_of(packet, type), name, type, arena, &response, err);
    }
    ldns_pkt_free(packet);
    *ret_response = response;
    return r;
}

/* Manages record sets in Route 53, with the same requests and results as dns.c.
 *
 *   refresh: list the set → report        write: list the set → change → done
 *
 * A change deletes the observed records and creates the desired ones in one batch, which Route 53
 * accepts only if the observed records are still exactly the same. Foreign records are therefore
 * never overwritten, even by a delayed request. */
#include "lib/curl/url.h"
#include "reconciler/provider/aws/aws.h"
#include "reconciler/provider/record_set.h"

#define XMLNS " xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\">"
enum { XML_SIZE_MAX = 100 << 10, PATH_SIZE_MAX = 2 << 10 };

struct records {
    char name[DNS_NAME_SIZE];       /* fully qualified, with a trailing dot */
    struct dns_record_set desired;  /* from the request; no values for a removal */
    struct dns_record_set expected; /* a write's prerequisite */
    bool is_write;                  /* otherwise a refresh */
};

static struct records *records_of(struct aws_work *work)
{
    return *aws_state(work);
}

static bool is_text(const struct dns_record_set *set)
{
    return strcmp(set->type, "TXT") == 0;
}

/* ---- observed state ---- */

/* Unquotes and joins a TXT value's strings, decoding the escapes \c and \ddd, which is octal. */
static struct tt_str unquote(struct tt_arena *arena, struct tt_str text)
{
    char *out = tt_arena_alloc(arena, text.len + 1);
    size_t size = 0;
    bool is_inside = false;
    for (size_t i = 0; out != NULL && i < text.len; i++) {
        char c = text.ptr[i];
        uint64_t code; /* the digits of \ddd, read as a decimal number */
        if (c == '"') {
            is_inside = !is_inside;
        } else if (c == '\\' && i + 3 < text.len &&
                   tt_str_to_u64(tt_str(text.ptr + i + 1, 3), &code) && code <= 377) {
            out[size++] = (char)(code / 100 * 64 + code / 10 % 10 * 8 + code % 10);
            i += 3;
        } else if (c == '\\' && i + 1 < text.len) {
            out[size++] = text.ptr[++i];
        } else if (is_inside) {
            out[size++] = c;
        }
    }
    return tt_str(out, size);
}

/* Returns the requested set from the listing, or NULL. The listing starts at or after the requested
 * name and type, and escapes a wildcard as \052. */
static const struct xml_node *find(const struct records *records, const struct xml_node *root)
{
    const struct xml_node *set = xml_first(root, "ResourceRecordSets");
    struct tt_str name = xml_text(set, "Name"), desired = tt_str_c(records->name);
    if (tt_str_starts(name, TT_STR("\\052")) && tt_str_starts(desired, TT_STR("*"))) {
        name = tt_str_skip(name, sizeof "\\052" - 1);
        desired = tt_str_skip(desired, 1);
    }
    return tt_str_eq_nocase(name, desired) &&
                   tt_str_eq_c(xml_text(set, "Type"), records->desired.type)
               ? set
               : NULL;
}

/* Converts the set to sorted canonical values, as in a DNS response. An alias record is an error,
 * because it exists but has no values. */
static int read_observed(struct aws_work *work, const struct xml_node *set,
                         struct dns_response *ret, struct tt_err *err)
{
    struct tt_arena *arena = aws_call(work)->arena;
    const struct records *records = records_of(work);
    struct dns_record_set observed = records->desired;
    struct tt_str *values = tt_arena_alloc(arena, DNS_VALUES_MAX * sizeof *values);
    uint64_t ttl = 0;
    *ret = (struct dns_response){.value_count = 0};
    if (set == NULL) {
        return TT_OK;
    }
    if (values == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the records exceed the size limit");
    }
    if (xml_get(set, "AliasTarget") != NULL) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "a Route 53 alias record has this name: delete it manually");
    }
    observed.values = values;
    observed.value_count = 0;
    for (const struct xml_node *one = xml_first(set, "ResourceRecords");
         one != NULL && observed.value_count < DNS_VALUES_MAX; one = one->next) {
        struct tt_str value = xml_text(one, "Value");
        values[observed.value_count++] = is_text(&observed) ? unquote(arena, value) : value;
    }
    (void)tt_str_to_u64(xml_text(set, "TTL"), &ttl); /* 0 never matches a desired TTL */
    int r = dns_values(&observed, arena, ret, err);
    ret->ttl = (uint32_t)ttl;
    return r;
}

static bool is_expected(struct aws_work *work, const struct dns_response *observed)
{
    const struct dns_record_set *expected = &records_of(work)->expected;
    bool is_same = expected->value_count == observed->rdata_count;
    for (size_t i = 0; is_same && i < observed->rdata_count; i++) {
        is_same = tt_str_eq(expected->values[i], observed->rdata[i]);
    }
    return is_same;
}

/* ---- changes ---- */

/* Writes the path of the zone's record sets; for a query, it selects the set's name and type. */
static void put_path(struct aws_work *work, bool is_query, struct tt_buf *path)
{
    const struct records *records = records_of(work);
    tt_buf_c(path, "/2013-04-01/hostedzone/");
    url_escape(path, tt_json_get_str(aws_call(work)->request, "hostedZoneId"));
    tt_buf_c(path, "/rrset");
    if (is_query) {
        tt_buf_c(path, "?maxitems=1&name=");
        url_escape(path, tt_str_c(records->name));
        tt_buf_printf(path, "&type=%s", records->desired.type);
    }
}

static void on_changed(struct aws_work *work, const struct aws_response *response)
{
    if (response->error.len == 0) {
        aws_done(work, TT_STR("{}"));
    } else if (tt_str_find_str(response->message, TT_STR("but it already exists")) >= 0 ||
               tt_str_find_str(response->message, TT_STR("but it was not found")) >= 0 ||
               tt_str_find_str(response->message, TT_STR("do not match the current values")) >= 0) {
        aws_fail(work, TT_ECONFLICT, "the records were changed concurrently");
    } else {
        aws_fail(work, TT_EFORBIDDEN, "Route 53 rejected the records: %.*s",
                 TT_STR_ARG(response->message));
    }
}

static void begin_change(struct aws_work *work, const char *action, struct tt_buf *xml)
{
    const struct records *records = records_of(work);
    tt_buf_printf(xml, "<Change><Action>%s</Action><ResourceRecordSet><Name>", action);
    xml_escape(xml, tt_str_c(records->name));
    tt_buf_printf(xml, "</Name><Type>%s</Type><TTL>", records->desired.type);
}

static void end_change(struct tt_buf *xml)
{
    tt_buf_c(xml, "</ResourceRecords></ResourceRecordSet></Change>");
}

static void put_value(struct tt_buf *xml, struct tt_str value)
{
    tt_buf_c(xml, "<ResourceRecord><Value>");
    xml_escape(xml, value);
    tt_buf_c(xml, "</Value></ResourceRecord>");
}

/* Sends the change batch. `set` is the existing set as Route 53 returned it, or NULL. */
static void change(struct aws_work *work, const struct xml_node *set)
{
    const struct dns_record_set *desired = &records_of(work)->desired;
    TT_AUTO_BUF struct tt_buf xml;
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    put_path(work, false, &path);
    tt_buf_init(&xml, XML_SIZE_MAX);
    tt_buf_init(&text, XML_SIZE_MAX);
    tt_buf_c(&xml, "<ChangeResourceRecordSetsRequest" XMLNS "<ChangeBatch><Changes>");
    if (set != NULL) {
        begin_change(work, "DELETE", &xml);
        xml_escape(&xml, xml_text(set, "TTL"));
        tt_buf_c(&xml, "</TTL><ResourceRecords>");
        for (const struct xml_node *one = xml_first(set, "ResourceRecords"); one != NULL;
             one = one->next) {
            put_value(&xml, xml_text(one, "Value"));
        }
        end_change(&xml);
    }
    if (desired->value_count > 0) {
        begin_change(work, "CREATE", &xml);
        tt_buf_printf(&xml, "%u</TTL><ResourceRecords>", desired->ttl);
        for (size_t i = 0; i < desired->value_count; i++) {
            tt_buf_reset(&text);
            if (is_text(desired)) {
                dns_quote_text(desired->values[i], 8, &text);
            } else {
                tt_buf_str(&text, desired->values[i]);
            }
            put_value(&xml, tt_buf_view(&text));
        }
        end_change(&xml);
    }
    tt_buf_c(&xml, "</Changes></ChangeBatch></ChangeResourceRecordSetsRequest>");
    if (!tt_buf_ok(&xml) || !tt_buf_ok(&text)) {
        aws_fail(work, TT_ETOOLARGE, "the records exceed the size limit");
        return;
    }
    const struct aws_rest rest = {.service = "route53",
                                  .method = "POST",
                                  .action = "ChangeResourceRecordSets",
                                  .path = tt_buf_view(&path),
                                  .body = tt_buf_view(&xml)};
    aws_send_rest(work, &rest, "InvalidChangeBatch", on_changed);
}

/* ---- the chain ---- */

static void on_listed(struct aws_work *work, const struct aws_response *response)
{
    struct records *records = records_of(work);
    struct tt_arena *arena = aws_call(work)->arena;
    const struct xml_node *set = find(records, response->root);
    bool was_there = yyjson_is_true(yyjson_obj_get(aws_call(work)->request, "wasThere"));
    struct dns_response observed;
    struct tt_err err;
    tt_err_init(&err);
    int r = read_observed(work, set, &observed, &err);
    if (r != TT_OK) {
        aws_fail(work, r, "%s", tt_err_cause(&err));
    } else if (!records->is_write) {
        TT_AUTO_BUF struct tt_buf json;
        tt_buf_init(&json, TT_EFFECT_RESULT_SIZE_MAX);
        record_set_write_result(&records->desired, &observed, arena, &json);
        aws_done(work, tt_buf_view(&json));
    } else if ((observed.value_count == 0 || (aws_has_changed(work) && !was_there)) &&
               record_set_matches(&records->desired, &observed, arena)) {
        aws_done(work, TT_STR("{}")); /* already absent, or an earlier attempt succeeded */
    } else if (!is_expected(work, &observed)) {
        aws_fail(work, TT_ECONFLICT, "the records were changed concurrently");
    } else {
        change(work, set);
    }
}

void aws_records(struct aws_work *work)
{
    struct tt_effect_call *call = aws_call(work);
    struct records *records = tt_arena_alloc(call->arena, sizeof *records);
    struct tt_str verb = tt_json_get_str(call->request, "do");
    TT_AUTO_BUF struct tt_buf path;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&path, PATH_SIZE_MAX);
    if (records == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the records exceed the size limit");
        return;
    }
    *records = (struct records){.is_write = !tt_str_starts(verb, TT_STR("look"))};
    *aws_state(work) = records;
    int r = record_set_read(call, "values", &records->desired, &err);
    if (r == TT_OK) {
        r = record_set_read(call, "expected", &records->expected, &err);
    }
    if (r == TT_OK) {
        r = dns_full_name(&records->desired, records->name, &err);
    }
    if (r != TT_OK) {
        aws_fail(work, r, "%s", tt_err_cause(&err));
        return;
    }
    if (tt_str_starts(verb, TT_STR("remove"))) {
        records->desired.value_count = 0;
    }
    put_path(work, true, &path);
    const struct aws_rest rest = {.service = "route53",
                                  .method = "GET",
                                  .action = "ListResourceRecordSets",
                                  .path = tt_buf_view(&path)};
    aws_send_rest(work, &rest, "", on_listed);
}

/* Serves the results of the compliance scan: GET /tutti/v1/compliance, and the Reports and
 * ClusterReports of openreports.io. A response includes every write that was committed before
 * the request, so the request waits for the scan. A message can quote the object, so it is shown
 * only to a caller who may list the object's kind in its namespace.
 *
 * * Failure: 403 without permission to list reports, 503 if the scan fails or takes too long. */
#include "api/compliance/baseline.h"
#include "api/compliance/scanner.h"
#include "api/routes/features.h"
#include "api/routes/objects/list_token.h"
#include "api/serve/dialect.h"
#include "api/serve/selection.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "base/map.h"
#include "lib/http/uri.h"
#include "model/render/table.h"

#define GROUP "openreports.io"
enum {
    OUTPUT_SIZE_MAX = 60 << 20,
    WAIT_MS = 25000,
    LIMIT_DEFAULT = 1000,        /* listed violations */
    OWNERS_MAX = 10000,          /* further owners are not summarized */
    NAMESPACE_OWNERS_MAX = 1000, /* that one namespace adds to the summary of the cluster */
    PAGE_SIZE_MAX = 4 << 20,     /* of findings; JSON escapes can take six times as much */
    RESULT_SIZE = 1024,          /* of a result in a Report, without the texts of its finding */
};

struct reader {
    struct api_request *rq;
    uint64_t revision; /* that the report must include */
    int (*respond)(struct reader *reader, struct tt_err *err);
    struct tt_str ns, policy, owner; /* filters; empty: all */
    uint64_t limit;
    /* Valid while `respond` runs. */
    struct tt_version *version;
    const struct tt_compliance_report *report;
    struct tt_str checked; /* key prefix of the collection that may_read applies to */
    bool may_read;
};

/* ---- common ---- */

static bool may_list(const struct reader *reader, const struct tt_object_ref *ref)
{
    const struct tt_auth_basis basis = {reader->version, api_rbac_index(reader->rq->worker)};
    const struct tt_rbac_request request = {.verb = TT_STR("list"),
                                            .group = ref->group,
                                            .resource = ref->resource,
                                            .subresource = TT_STR(""),
                                            .ns = ref->ns,
                                            .name = TT_STR("")};
    struct tt_rbac_grant rows = {0};
    return tt_auth_allows(&reader->rq->subject, &request, &basis, &rows);
}

static struct tt_object_ref ref_of(const struct tt_compliance_finding *finding)
{
    struct tt_object_ref ref;
    (void)tt_key_parse(finding->key, &ref); /* the scan has parsed it */
    return ref;
}

static struct tt_str message_of(struct reader *reader, const struct tt_compliance_finding *finding,
                                size_t index)
{
    const struct tt_object_ref ref = ref_of(finding);
    struct tt_str collection = tt_str_head(finding->key, finding->key.len - ref.name.len);
    if (!tt_str_eq(collection, reader->checked)) {
        reader->checked = collection;
        reader->may_read = may_list(reader, &ref);
    }
    return reader->may_read ? finding->violations[index].message
                            : TT_STR("(hidden: you may not list objects of this kind)");
}

static void write_text(struct tt_json_writer *w, const char *key, struct tt_str text)
{
    if (text.len > 0) {
        tt_json_str(w, key, text);
    }
}

static void write_counts(struct tt_json_writer *w, const uint64_t *counts)
{
    for (enum tt_compliance_result i = 0; i < TT_COMPLIANCE_RESULTS; i++) {
        tt_json_u64(w, tt_compliance_result_name(i), counts[i]);
    }
}

static void write_reference(struct tt_json_writer *w, const char *key,
                            const struct tt_compliance_finding *finding)
{
    const struct tt_object_ref ref = ref_of(finding);
    tt_json_object(w, key);
    tt_json_str(w, "apiVersion", finding->api_version);
    tt_json_str(w, "kind", finding->kind);
    write_text(w, "namespace", ref.ns);
    tt_json_str(w, "name", ref.name);
    tt_json_str(w, "uid", finding->uid);
    tt_json_object_end(w);
}

/* Writes the members that a violation has in both formats. */
static void write_result(struct tt_json_writer *w, struct reader *reader,
                         const struct tt_compliance_finding *finding, size_t index)
{
    const struct tt_compliance_violation *violation = &finding->violations[index];
    const struct tt_compliance_binding *binding = &reader->report->bindings[violation->binding];
    tt_json_str(w, "policy", binding->policy);
    tt_json_c(w, "result", tt_compliance_result_name(violation->result));
    write_text(w, "severity", binding->severity);
    tt_json_str(w, "message", message_of(reader, finding, index));
}

static void write_properties(struct tt_json_writer *w, const struct reader *reader,
                             const struct tt_compliance_finding *finding, size_t index)
{
    const struct tt_compliance_violation *violation = &finding->violations[index];
    tt_json_str(w, "binding", reader->report->bindings[violation->binding].name);
    tt_json_c(w, "state", violation->is_observed ? "Observed" : "Desired");
    write_text(w, "owner", finding->owner);
    write_text(w, "stack", finding->stack);
}

static int respond_buffer(struct api_request *rq, const struct tt_buf *out, struct tt_err *err)
{
    if (!tt_buf_ok(out)) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the report is too large: select a namespace or set a limit");
    }
    api_respond_json(rq, 200, tt_buf_view(out));
    return TT_OK;
}

/* Responds if the scan has reached the reader's revision, and otherwise tries again at the worker's
 * next tick. */
static int await_scan(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct reader *reader = rq->op;
    struct tt_scanner *scanner = rq->worker->api->config.scanner;
    TT_AUTO(tt_compliance_report) report = NULL;
    reader->revision = reader->revision > 0 ? reader->revision : tt_version_revision(version);
    int r = scanner != NULL ? tt_scanner_report(scanner, reader->revision, &report, err)
                            : TT_FAIL(err, TT_EUNAVAILABLE, "this server does not scan");
    if (r != TT_OK) {
        return r;
    }
    if (report != NULL) {
        reader->version = version;
        reader->report = report;
        return reader->respond(reader, err);
    }
    if (api_now_ms(rq->worker) > rq->start_ns / 1000000 + WAIT_MS) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the compliance scan is still running: retry later");
    }
    api_wait(rq, UINT64_MAX - 1, 0, await_scan);
    return TT_OK;
}

static int begin(const struct reader *initial, api_resume_fn *resume, struct tt_err *err)
{
    struct api_request *rq = initial->rq;
    rq->op = tt_arena_alloc(rq->arena, sizeof *initial);
    if (rq->op == NULL) {
        return api_no_memory(err);
    }
    memcpy(rq->op, initial, sizeof *initial);
    api_barrier(rq, resume);
    return TT_OK;
}

/* ---- the summary ---- */

struct totals {
    uint64_t all[TT_COMPLIANCE_RESULTS];
    uint64_t (*bindings)[TT_COMPLIANCE_RESULTS]; /* parallel to the report's */
    struct tt_map *owners;                       /* name → TT_COMPLIANCE_RESULTS counts */
    struct tt_map *added; /* namespace → number of owners that it has added; NULL: no limit */
    uint64_t count;
};

/* Reserves a place for the finding's owner, so that one namespace cannot take all of them. */
static bool reserve_owner(struct totals *totals, const struct tt_compliance_finding *finding)
{
    if (tt_map_count(totals->owners) == OWNERS_MAX) {
        return false;
    }
    if (totals->added == NULL) {
        return true;
    }
    struct tt_str ns = ref_of(finding).ns;
    size_t *added = tt_map_get(totals->added, ns);
    if (added == NULL) {
        added = tt_xcalloc(1, sizeof *added);
        int r = tt_map_set(totals->added, ns, added, NULL);
        TT_ASSERT(r == TT_OK); /* each entry has added an owner */
    }
    return ++*added <= NAMESPACE_OWNERS_MAX;
}

static void count_violation(struct totals *totals, const struct tt_compliance_finding *finding,
                            const struct tt_compliance_violation *violation)
{
    uint64_t *counts = tt_map_get(totals->owners, finding->owner);
    if (counts == NULL && reserve_owner(totals, finding)) {
        counts = tt_xcalloc(TT_COMPLIANCE_RESULTS, sizeof *counts);
        int r = tt_map_set(totals->owners, finding->owner, counts, NULL);
        TT_ASSERT(r == TT_OK);
    }
    if (counts != NULL) {
        counts[violation->result]++;
    }
    totals->bindings[violation->binding][violation->result]++;
    totals->all[violation->result]++;
    totals->count++;
}

static bool passes(struct tt_str filter, struct tt_str value)
{
    return filter.len == 0 || tt_str_eq(filter, value);
}

static void write_violations(struct tt_json_writer *w, struct reader *reader, struct totals *totals)
{
    const struct tt_compliance_report *report = reader->report;
    tt_json_array(w, "violations");
    for (size_t i = 0; i < report->count; i++) {
        const struct tt_compliance_finding *finding = report->findings[i];
        bool is_selected = passes(reader->owner, finding->owner) &&
                           (reader->ns.len == 0 || tt_str_eq(reader->ns, ref_of(finding).ns));
        for (size_t k = 0; is_selected && k < finding->count; k++) {
            if (!passes(reader->policy, report->bindings[finding->violations[k].binding].policy)) {
                continue;
            }
            count_violation(totals, finding, &finding->violations[k]);
            if (totals->count <= reader->limit) {
                tt_json_object(w, NULL);
                write_reference(w, "object", finding);
                write_result(w, reader, finding, k);
                write_properties(w, reader, finding, k);
                tt_json_object_end(w);
            }
        }
    }
    tt_json_array_end(w);
    tt_json_u64(w, "omitted", totals->count > reader->limit ? totals->count - reader->limit : 0);
}

/* Writes the counts of the selected bindings, and returns the number of those bindings. */
static size_t write_policies(struct tt_json_writer *w, const struct reader *reader,
                             const struct totals *totals)
{
    size_t count = 0;
    tt_json_array(w, "policies");
    for (size_t i = 0; i < reader->report->binding_count; i++) {
        const struct tt_compliance_binding *binding = &reader->report->bindings[i];
        if (passes(reader->policy, binding->policy)) {
            tt_json_object(w, NULL);
            tt_json_str(w, "policy", binding->policy);
            tt_json_str(w, "binding", binding->name);
            tt_json_bool(w, "enforced", binding->is_enforced);
            write_text(w, "severity", binding->severity);
            write_text(w, "notScanned", binding->skip_reason);
            write_counts(w, totals->bindings[i]);
            tt_json_object_end(w);
            count++;
        }
    }
    tt_json_array_end(w);
    return count;
}

static int compare_names(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

static void write_owners(struct tt_json_writer *w, const struct tt_map *owners)
{
    TT_AUTO_FREE struct tt_str *names = tt_xcalloc(tt_map_count(owners) + 1, sizeof *names);
    size_t count = 0, cursor = 0;
    for (void *counts; tt_map_next(owners, &cursor, &names[count], &counts);) {
        count++;
    }
    qsort(names, count, sizeof *names, compare_names);
    tt_json_array(w, "owners");
    for (size_t i = 0; i < count; i++) {
        tt_json_object(w, NULL);
        tt_json_str(w, "owner", names[i]);
        write_counts(w, tt_map_get(owners, names[i]));
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

static int respond_summary(struct reader *reader, struct tt_err *err)
{
    struct totals totals = {
        .bindings = tt_xcalloc(reader->report->binding_count + 1, sizeof *totals.bindings),
        .owners = tt_map_new(OWNERS_MAX, tt_free),
        .added = reader->ns.len == 0 ? tt_map_new(OWNERS_MAX, tt_free) : NULL};
    TT_AUTO_BUF struct tt_buf out;
    struct tt_json_writer w;
    tt_buf_init(&out, OUTPUT_SIZE_MAX);
    tt_json_begin(&w, &out);
    tt_json_object(&w, NULL);
    tt_json_u64(&w, "revision", reader->report->revision);
    write_violations(&w, reader, &totals);
    size_t policy_count = write_policies(&w, reader, &totals);
    write_owners(&w, totals.owners);
    tt_json_object(&w, "summary");
    write_counts(&w, totals.all);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_free(totals.bindings);
    tt_map_free(totals.owners);
    tt_map_free(totals.added);
    if (policy_count == 0 && reader->policy.len > 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "no bound ValidatingAdmissionPolicy is named \"%.*s\"",
                       TT_STR_ARG(tt_utf8_head(reader->policy, 253)));
    }
    return respond_buffer(reader->rq, &out, err);
}

static int authorize_summary(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct reader *reader = rq->op;
    struct tt_str ns = reader->ns;
    reader->version = version;
    if (!may_list(reader, &(struct tt_object_ref){TT_STR(GROUP), TT_STR("reports"), ns, ns}) ||
        (ns.len == 0 && !may_list(reader, &(struct tt_object_ref){
                                              TT_STR(GROUP), TT_STR("clusterreports"), ns, ns}))) {
        return TT_FAIL(err, TT_EFORBIDDEN, "you need permission to list %s%.*s",
                       ns.len > 0 ? "reports." GROUP " in the namespace "
                                  : "reports and clusterreports of " GROUP " in all namespaces",
                       TT_STR_ARG(ns));
    }
    /* A misspelled namespace must not pass a check in CI. */
    const char *key = tt_arena_printf(rq->arena, "o/core/namespaces//%.*s", TT_STR_ARG(ns));
    if (ns.len > 0 && (key == NULL || tt_version_get(version, tt_str_c(key)) == NULL)) {
        return TT_FAIL(err, TT_ENOTFOUND, "namespaces \"%.*s\" not found", TT_STR_ARG(ns));
    }
    return await_scan(rq, version, err);
}

static struct tt_str parameter(const struct tt_query *parameters, const char *name)
{
    const struct tt_str *value = tt_query_get(parameters, name);
    return value != NULL ? *value : TT_STR("");
}

static int handle_summary(struct api_request *rq, struct tt_err *err)
{
    struct tt_query parameters;
    int r = tt_query_parse(rq->http->query, rq->arena, &parameters, err);
    if (r != TT_OK) {
        return r;
    }
    const struct reader reader = {.rq = rq,
                                  .respond = respond_summary,
                                  .ns = parameter(&parameters, "namespace"),
                                  .policy = parameter(&parameters, "policy"),
                                  .owner = parameter(&parameters, "owner"),
                                  .limit = rq->query.limit > 0 ? rq->query.limit : LIMIT_DEFAULT};
    rq->uses_rbac = true;
    return begin(&reader, authorize_summary, err);
}

static int handle_baseline(struct api_request *rq, struct tt_err *err)
{
    yyjson_mut_val *list = NULL;
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, OUTPUT_SIZE_MAX);
    int r = tt_baseline_read(rq->arena, &list, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_c(&out, "{\"apiVersion\":\"v1\",\"kind\":\"List\",\"items\":");
    tt_json_mut_write(&out, list);
    tt_buf_char(&out, '}');
    return respond_buffer(rq, &out, err);
}

/* ---- Reports ---- */

/* Replaces `out` with the finding as a Report or ClusterReport. Returns the offset of the first
 * member of its metadata. */
static uint32_t write_report(struct tt_buf *out, struct reader *reader,
                             const struct tt_compliance_finding *finding)
{
    uint64_t counts[TT_COMPLIANCE_RESULTS] = {0};
    struct tt_json_writer w;
    tt_buf_reset(out);
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "kind", reader->rq->kind->kind);
    tt_json_str(&w, "apiVersion", reader->rq->kind->api_version);
    tt_json_object(&w, "metadata");
    uint32_t splice = (uint32_t)out->len;
    tt_json_str(&w, "name", finding->uid);
    write_text(&w, "namespace", ref_of(finding).ns);
    write_text(&w, "creationTimestamp", finding->created);
    tt_json_object_end(&w);
    tt_json_c(&w, "source", "tutti");
    write_reference(&w, "scope", finding);
    tt_json_array(&w, "results");
    for (size_t i = 0; i < finding->count; i++) {
        counts[finding->violations[i].result]++;
        tt_json_object(&w, NULL);
        tt_json_c(&w, "source", "tutti");
        write_result(&w, reader, finding, i);
        tt_json_object(&w, "properties");
        write_properties(&w, reader, finding, i);
        tt_json_object_end(&w);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object(&w, "summary");
    tt_json_u64(&w, "pass", 0);
    write_counts(&w, counts);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    return splice;
}

/* A continue token names a finding in scope, so a list of one name must exclude the others here. */
static bool is_in_scope(const struct api_request *rq, const struct tt_compliance_finding *finding)
{
    struct tt_str ns = ref_of(finding).ns;
    return rq->kind->namespaced == (ns.len > 0) && passes(rq->path.ns, ns) &&
           passes(api_selectors_exact(rq, "metadata.name"), finding->uid);
}

static int respond_report(struct reader *reader, struct tt_err *err)
{
    struct api_request *rq = reader->rq;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, OUTPUT_SIZE_MAX);
    for (size_t i = 0; i < reader->report->count; i++) {
        const struct tt_compliance_finding *finding = reader->report->findings[i];
        if (tt_str_eq(finding->uid, rq->path.name) && is_in_scope(rq, finding)) {
            struct api_view view = {.splice = write_report(&text, reader, finding)};
            view.text = tt_str(tt_arena_strndup(rq->arena, text.ptr, text.len), text.len);
            return view.text.ptr != NULL ? api_respond_object(rq, 200, &view, err)
                                         : api_no_memory(err);
        }
    }
    return api_not_found(rq, rq->path.name, err);
}

/* Appends the rendered report in `row` to the list in the requested format, if it is selected. */
static int append_report(struct api_request *rq, struct tt_table_row *row, struct tt_buf *list,
                         struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    struct tt_table_style style = {rq->kind, TT_INCLUDE_METADATA,
                                   tt_clock_wall_ms(rq->worker->api->config.clock)};
    yyjson_doc *doc = NULL;
    tt_arena_reset(scratch);
    int r = api_selectors_all(rq) ? TT_OK : tt_json_read(scratch, row->stored, &doc, err);
    if (r != TT_OK || (doc != NULL && !api_selectors_match(rq, yyjson_doc_get_root(doc)))) {
        return r;
    }
    tt_buf_c(list, row->first || rq->format == API_FORMAT_TABLE ? "" : ",");
    if (rq->format == API_FORMAT_TABLE) {
        (void)tt_table_include_parse(rq->query.include_object, &style.include); /* validated */
        r = tt_table_row(list, scratch, &style, row, err);
    } else if (rq->format == API_FORMAT_METADATA) {
        r = tt_object_write_metadata(list, scratch, row, err);
    } else {
        tt_buf_str(list, row->stored);
    }
    row->first = false;
    return r;
}

/* The findings of one response to a list request. */
struct page {
    size_t first, end;   /* indexes in the report */
    struct tt_str token; /* continues at `end`; empty on the last page */
};

/* Selects the page that `limit` and `continue` request. Each page is from the newest scan. */
static int find_page(const struct reader *reader, struct page *ret_page, struct tt_err *err)
{
    const struct api_request *rq = reader->rq;
    const struct tt_compliance_report *report = reader->report;
    struct api_list_token token = {.key = TT_STR("o/")};
    int r = rq->query.continue_token.len > 0
                ? api_list_token_decode(rq->arena, rq->query.continue_token, token.key, &token, err)
                : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    *ret_page = (struct page){tt_compliance_report_seek(report, token.key), report->count, {0}};
    uint64_t count = 0, size = 0;
    for (size_t i = ret_page->first; rq->query.limit > 0 && i < report->count; i++) {
        const struct tt_compliance_finding *finding = report->findings[i];
        if (!is_in_scope(rq, finding)) {
            continue;
        }
        if (count++ == rq->query.limit || size > PAGE_SIZE_MAX) {
            ret_page->end = i;
            return api_list_token_encode(rq->arena, &(struct api_list_token){.key = finding->key},
                                         TT_STR("o/"), &ret_page->token, err);
        }
        size += finding->size +
                finding->count * (RESULT_SIZE + finding->owner.len + finding->stack.len);
    }
    return TT_OK;
}

static void begin_list(const struct api_request *rq, struct tt_str token, struct tt_buf *list)
{
    if (rq->format == API_FORMAT_TABLE) {
        const struct tt_table_list_meta meta = {.continue_token = token,
                                                .is_beta = rq->is_beta_table};
        tt_table_begin(list, rq->kind, &meta, true);
        return;
    }
    bool is_metadata = rq->format == API_FORMAT_METADATA;
    struct tt_str kind = is_metadata ? TT_STR("PartialObjectMetadata") : rq->kind->kind;
    tt_buf_printf(list, "{\"kind\":\"%.*sList\",\"apiVersion\":\"%s\",\"metadata\":{",
                  TT_STR_ARG(kind), is_metadata ? "meta.k8s.io/v1" : GROUP "/v1alpha1");
    if (token.len > 0) {
        tt_buf_printf(list, "\"continue\":\"%.*s\"", TT_STR_ARG(token)); /* base64url */
    }
    tt_buf_c(list, "},\"items\":[");
}

static int respond_list(struct reader *reader, struct tt_err *err)
{
    struct api_request *rq = reader->rq;
    struct tt_table_row row = {.first = true};
    struct page page;
    int r = find_page(reader, &page, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&text, OUTPUT_SIZE_MAX);
    tt_buf_init(&list, OUTPUT_SIZE_MAX);
    begin_list(rq, page.token, &list);
    for (size_t i = page.first; r == TT_OK && tt_buf_ok(&list) && i < page.end; i++) {
        if (is_in_scope(rq, reader->report->findings[i])) {
            row.splice = write_report(&text, reader, reader->report->findings[i]);
            row.stored = tt_buf_view(&text);
            r = append_report(rq, &row, &list, err);
        }
    }
    tt_buf_c(&list, "]}");
    return r != TT_OK ? r : respond_buffer(rq, &list, err);
}

static int handle_reports(struct api_request *rq, struct tt_err *err)
{
    const struct reader reader = {
        .rq = rq, .respond = rq->verb == TT_VERB_GET ? respond_report : respond_list};
    return begin(&reader, await_scan, err);
}

static const struct api_route routes[] = {
    {"/tutti/v1/compliance", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_summary},
    {"/tutti/v1/compliance/baseline", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_baseline},
};
static const struct api_operation operations[] = {
    {TT_VERB_GET, NULL, GROUP, handle_reports},
    {TT_VERB_LIST, NULL, GROUP, handle_reports},
};
const struct api_feature api_compliance_feature = {
    .name = "compliance", API_ROUTES(routes), API_OPERATIONS(operations)};

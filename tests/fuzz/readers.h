/* Runs the server code that reads stored objects outside a reconcile pass, where a crash creates no
 * Quarantine: tables, views, reports, the resolver, the state metrics and the RBAC index.
 *
 * Ownership: nothing outlives a call.
 * Thread: the fuzz target's.
 * Errors: ignored, because only a crash is a failure. */
#ifndef TESTS_FUZZ_READERS_H
#define TESTS_FUZZ_READERS_H

#include "api/auth/rbac.h"
#include "api/resolver/pod.h"
#include "api/routes/cost.h"
#include "model/cost/report.h"
#include "model/events/inspect.h"
#include "model/kpi/report.h"
#include "model/render/table.h"
#include "model/view/drift.h"
#include "model/view/graph/graph.h"
#include "model/view/summary.h"
#include "model/view/why/why.h"
#include "model/view/workflow/inbox.h"
#include "server/state_metrics.h"
#include "tests/fuzz/reading.h"

static void read_object(struct world *world, const struct tt_item *item)
{
    struct reading in;
    struct tt_view view;
    struct tt_object object;
    reading_init(&in, world);
    struct tt_arena *arena = in.pass->arena;
    if (tt_pass_view(in.pass, item, &view, NULL) == TT_OK &&
        tt_pass_edit(in.pass, &view, &object, NULL) == TT_OK) {
        const struct tt_kind *kind = object.kind;
        const struct tt_table_style style = {kind, TT_INCLUDE_METADATA, in.reader.now_ms};
        const struct tt_table_row row = {item->value.bytes, item->value.splice, item->mod_revision,
                                         true};
        const struct tt_object_id id = {kind->api_version, kind->kind, view.ref.ns, view.ref.name};
        const struct tt_view_graph_source source = {&in.reader, arena, in.pass->version};
        const struct tt_pod_port_query query = {
            in.pass->version, arena,     tt_str_eq_c(kind->kind, "Service"), id.ns,
            id.name,          TT_STR("")};
        struct tt_pod_port port;
        reading_end(&in, tt_table_row(&in.out, arena, &style, &row, &in.err));
        reading_end(&in, tt_why_write(&in.reader, &id, false, &in.out, &in.err));
        reading_end(
            &in, tt_view_graph_write(&source, reading_parse(arena, kind, item), &in.out, &in.err));
        reading_end(&in, tt_pod_port_find(&query, &port, &in.err));
        reading_end(&in,
                    tt_agent_endpoint_of(in.pass->version, arena, id.name, &port.agent, &in.err));
    }
    reading_fini(&in);
}

/* Runs the readers of single objects on each object whose key starts with `prefix`. */
static void read_objects(struct world *world, struct tt_str prefix)
{
    struct reading in;
    reading_init(&in, world);
    struct tt_scan *scan = reading_scan(&in, prefix);
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        read_object(world, item);
    }
    tt_scan_free(scan);
    reading_fini(&in);
}

static void read_costs(struct reading *in, enum tt_report_by by, bool is_savings)
{
    TT_AUTO(tt_prices) prices = api_prices_new(in->pass->version);
    uint64_t now_ms = in->reader.now_ms;
    const struct tt_report_query query = {.ns = TT_STR(""),
                                          .by = by,
                                          .label = TT_STR("app"),
                                          .is_savings = is_savings,
                                          .from_ms = now_ms - TT_DAY_MS,
                                          .to_ms = now_ms,
                                          .now_ms = now_ms,
                                          .prices = prices};
    TT_AUTO(tt_report) report = tt_report_new(&query);
    TT_AUTO(tt_scan) scan = reading_scan(in, TT_STR(TT_LEDGER_PREFIX));
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        reading_end(in, tt_report_add(report, item->value.bytes, &in->err));
    }
    if (by == TT_REPORT_BY_DAY) {
        tt_report_write_focus(report, TT_STR("fuzz"), &in->out);
    } else {
        tt_report_write(report, &in->out);
    }
}

static void write_kpi(void *ctx, const struct tt_kpi_result *result)
{
    tt_kpi_result_write(ctx, result);
}

static void read_kpis(struct reading *in, struct tt_str ns)
{
    struct tt_json_writer w;
    const struct tt_kpi_query query = {.version = in->pass->version,
                                       .ns = ns,
                                       .names = TT_STR(""),
                                       .now_ms = in->reader.now_ms,
                                       .day_count = 2,
                                       .may_read_costs = true,
                                       .each = write_kpi,
                                       .ctx = &w};
    tt_json_begin(&w, &in->out);
    tt_json_array(&w, NULL);
    (void)tt_kpi_evaluate(&query);
}

static bool may_decide(void *ctx, yyjson_val *approval)
{
    (void)ctx, (void)approval;
    return true;
}

static int may_read_stream(void *ctx, const struct tt_topic *stream, struct tt_err *err)
{
    (void)ctx, (void)stream, (void)err;
    return TT_OK;
}

static int add_approval(void *ctx, yyjson_val *approval, struct tt_err *err)
{
    return tt_inbox_add(ctx, approval, true, err);
}

/* Runs the readers that cover a namespace or the cluster. */
static void read_reports(struct world *world, struct server_state_metrics *state_metrics)
{
    struct reading in;
    reading_init(&in, world);
    const struct tt_str ns = TT_STR("default"), none = TT_STR("");
    struct tt_arena *arena = in.pass->arena;
    server_state_metrics_count(state_metrics);
    server_state_metrics_write(state_metrics, &in.out);
    assert_true(in.out.len > 0);
    for (enum tt_report_by by = 0; by <= TT_REPORT_BY_DAY; by++) {
        read_costs(&in, by, false);
    }
    read_costs(&in, TT_REPORT_BY_TARGET, true);
    read_kpis(&in, ns);
    tt_summary_write(&in.reader, &(struct tt_summary_query){none, &ns, 1, may_decide, NULL},
                     &in.out);
    reading_end(&in, tt_view_drift_write(&in.reader, arena, none, none, &in.out, &in.err));
    const struct tt_event_inspection events = {&in.reader, arena,           in.pass->version,
                                               ns,         may_read_stream, NULL};
    reading_end(&in, tt_event_graph_write(&events, &in.out, &in.err));
    reading_end(&in, tt_event_trace_write(&events, TT_STR("a"), none, &in.out, &in.err));
    TT_AUTO_FREE struct tt_inbox *inbox = TT_NEW(struct tt_inbox);
    inbox->arena = arena;
    const struct tt_view_list approvals = {TT_STR("workflow.tutti.dev/v1"),
                                           .plural = TT_STR("approvals")};
    reading_end(&in, reading_each(&in, &approvals, add_approval, inbox, &in.err));
    tt_inbox_write(inbox, &in.out);
    struct tt_subject subject;
    struct tt_rbac_grant grant;
    struct tt_rbac *rbac = tt_rbac_new(in.pass->version);
    tt_subject_from_names(TT_STR("a"), &ns, 1, &subject);
    (void)tt_rbac_allows(
        rbac, &subject,
        &(struct tt_rbac_request){TT_STR("get"), none, TT_STR("pods"), none, ns, none, none, false},
        &grant);
    tt_rbac_unref(rbac);
    reading_fini(&in);
}

#endif

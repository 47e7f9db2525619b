/* Resolves the site names, lists up to CONCURRENCY_MAX sites at a time page by page, delivers the
 * results in the order of the names, and then streams changes. A site that rejects the request or
 * does not respond within a second is marked unavailable, and does not delay the others.
 *
 * A watch ends when it times out or the site disconnects. It resumes at the next tick from the last
 * resourceVersion seen, and the site is relisted if that version has expired. */
#include "ctl/common/sites.h"

#include <stdio.h>

#include "base/loop.h"
#include "ctl/common/output.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum {
    SITES_MAX = 10000,
    CONCURRENCY_MAX = 24, /* a server allows 32 per user */
    TIMEOUT_MS = 1000,
    PAGE_SIZE = 500,
    LIST_MIB_MAX = 256, /* of one site's parsed pages, each rounded up */
    PATH_SIZE_MAX = 32 << 10,
    MAILBOX_MAX = 16,
    TICK_MS = 2000,
    VERSION_SIZE_MAX = 256,
};

struct page {
    struct page *next; /* owned */
    yyjson_doc *doc;   /* owned */
};
struct site {
    struct fanout *fanout;    /* borrowed */
    char *name;               /* owned */
    struct tt_api_call call;  /* the current page or watch request */
    struct tt_buf path;       /* path of `call` */
    struct page *pages;       /* owned; in order of arrival */
    struct page **end;        /* tail pointer of `pages` */
    size_t pages_mib;         /* memory of `pages` */
    struct ctl_events events; /* decodes the watch that follows the list */
    struct tt_buf version;    /* last resourceVersion seen; empty: must list */
    bool is_waiting;          /* resumes at the next tick */
    bool is_unavailable;      /* already reported on standard error */
    struct tt_err failure;    /* error of the last list; code 0 if none */
};
struct fanout {
    const struct ctl_sites_query *query;    /* borrowed */
    const struct tt_kubeconfig *kubeconfig; /* borrowed */
    struct tt_loop *loop;                   /* owned; runs on the calling thread */
    struct tt_api_client *client;           /* owned; NULL until opened */
    struct site *sites;                     /* owned */
    size_t count, next;                     /* next: index of the next site to request */
    size_t running;                         /* lists in progress */
    size_t unavailable;                     /* number of unavailable sites */
    struct tt_timer tick;                   /* resumes waiting sites while `is_watching` */
    bool is_watching;                       /* the initial lists are complete */
    struct tt_err failure;                  /* error from creating the client */
};

/* ---- listing ---- */

static void on_page(struct tt_api_call *call, const struct tt_err *err);
static void on_all_listed(struct fanout *fanout);
static void on_relisted(struct site *site);

/* Writes the site's request path up to where further parameters are appended. */
static void write_path(struct site *site)
{
    struct tt_buf *path = &site->path;
    tt_buf_reset(path);
    tt_buf_c(path, "/apis/site.tutti.dev/v1/sites/");
    tt_uri_encode(path, tt_str_c(site->name));
    tt_buf_printf(path, "/proxy%.*s", TT_STR_ARG(site->fanout->query->path));
}

/* Requests the page after the continue token `token`, which is "" for the first page. */
static int request_page(struct site *site, struct tt_str token, struct tt_err *err)
{
    const struct ctl_sites_query *query = site->fanout->query;
    struct tt_buf *path = &site->path;
    write_path(site);
    tt_buf_printf(path, "limit=%d", PAGE_SIZE);
    if (token.len > 0) {
        tt_buf_c(path, "&continue=");
        tt_uri_encode(path, token);
    }
    if (!tt_buf_ok(path)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too long");
    }
    site->call = (struct tt_api_call){.method = "GET",
                                      .path = tt_buf_view(path),
                                      .accept = query->accept,
                                      .timeout_ms = TIMEOUT_MS,
                                      .done = on_page,
                                      .ctx = site};
    return tt_api_call_start(site->fanout->client, &site->call, err);
}

static void start_lists(struct fanout *fanout)
{
    while (fanout->running < CONCURRENCY_MAX && fanout->next < fanout->count) {
        struct site *site = &fanout->sites[fanout->next++];
        fanout->running += request_page(site, TT_STR(""), &site->failure) == TT_OK;
    }
    if (fanout->running == 0) {
        on_all_listed(fanout);
    }
}

static void free_pages(struct site *site)
{
    while (site->pages != NULL) {
        struct page *page = site->pages;
        site->pages = page->next;
        yyjson_doc_free(page->doc);
        tt_free(page);
    }
    site->end = &site->pages;
    site->pages_mib = 0;
}

/* Stores a page and returns its continue token, which is "" after the last page. */
static struct tt_str store_page(struct site *site, struct tt_str text)
{
    yyjson_doc *doc = ctl_parse_response(text);
    if (doc == NULL) {
        (void)TT_FAIL(&site->failure, TT_EPROTO,
                      "the response is not valid JSON, or is nested too deeply");
        return TT_STR("");
    }
    struct page *page = TT_NEW(struct page);
    page->doc = doc;
    *site->end = page;
    site->end = &page->next;
    site->pages_mib += 1 + ((text.len + yyjson_doc_get_val_count(doc) * sizeof(yyjson_val)) >> 20);
    if (site->pages_mib > LIST_MIB_MAX) {
        free_pages(site);
        (void)TT_FAIL(&site->failure, TT_ETOOLARGE,
                      "the list is too large for --sites; use a selector, or --site %s",
                      site->name);
        return TT_STR("");
    }
    return tt_json_get_str(yyjson_doc_get_root(doc), "metadata.continue");
}

static void on_page(struct tt_api_call *call, const struct tt_err *err)
{
    struct site *site = call->ctx;
    struct fanout *fanout = site->fanout;
    if (err != NULL) {
        site->failure = *err;
    } else {
        struct tt_str token = store_page(site, call->response);
        if (token.len > 0 && request_page(site, token, &site->failure) == TT_OK) {
            return;
        }
    }
    if (fanout->is_watching) {
        on_relisted(site);
        return;
    }
    fanout->running--;
    start_lists(fanout);
}

/* ---- reporting ---- */

/* Marks the site as unavailable and reports that once per outage. */
static void mark_unavailable(struct site *site, const struct tt_err *cause)
{
    char text[1024];
    if (!site->is_unavailable) {
        (void)tt_err_format(cause, text, sizeof text); /* truncation is acceptable */
        ctl_print_to(stderr, "site %s is unavailable: %s\n", site->name, text);
        site->is_unavailable = true;
        site->fanout->unavailable++;
    }
}

static void mark_available(struct site *site)
{
    if (site->is_unavailable) {
        (void)fprintf(stderr, "site %s is available again\n", site->name);
        site->is_unavailable = false;
        site->fanout->unavailable--;
    }
}

static void deliver_pages(struct site *site)
{
    const struct ctl_sites_query *query = site->fanout->query;
    for (const struct page *page = site->pages; page != NULL; page = page->next) {
        query->page(query->ctx, site->name, yyjson_doc_get_root(page->doc));
    }
    if (site->failure.code != TT_OK) {
        mark_unavailable(site, &site->failure);
    }
}

/* ---- watching ---- */

static void record_version(struct site *site, yyjson_val *seen)
{
    struct tt_str version = tt_json_get_str(seen, "metadata.resourceVersion");
    if (version.len > 0) {
        tt_buf_reset(&site->version);
        tt_buf_str(&site->version, version);
    }
}

static bool on_event(void *ctx, const struct ctl_event *event)
{
    struct site *site = ctx;
    const struct ctl_sites_query *query = site->fanout->query;
    record_version(site, event->object);
    bool should_continue = query->event(query->ctx, site->name, event);
    if (!should_continue) {
        tt_loop_stop(site->fanout->loop);
    }
    return should_continue;
}

static void on_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct site *site = call->ctx;
    if (!ctl_events_feed(&site->events, bytes)) {
        tt_api_call_cancel(call);
    }
}

static void on_watch_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct site *site = call->ctx;
    const struct tt_err *cause = site->events.err.code != TT_OK ? &site->events.err : err;
    site->is_waiting = true;
    if (cause != NULL && cause->code == TT_EEXPIRED) {
        tt_buf_reset(&site->version);
    } else if (cause != NULL && cause->code != TT_ECANCELED) { /* cancellation means shutdown */
        mark_unavailable(site, cause);
    }
    ctl_events_fini(&site->events);
}

static void on_watch_started(struct tt_api_call *call)
{
    mark_available(call->ctx);
}

static void start_watch(struct site *site)
{
    struct tt_err err;
    tt_err_init(&err);
    write_path(site);
    tt_buf_c(&site->path, "watch=true&allowWatchBookmarks=true&resourceVersion=");
    tt_uri_encode(&site->path, tt_buf_view(&site->version));
    ctl_events_init(&site->events, on_event, site);
    site->call = (struct tt_api_call){.method = "GET",
                                      .path = tt_buf_view(&site->path),
                                      .accept = site->fanout->query->accept,
                                      .is_once = true, /* no retry, so that an outage is reported */
                                      .timeout_ms = UINT64_MAX,
                                      .started = on_watch_started,
                                      .data = on_data,
                                      .done = on_watch_done,
                                      .ctx = site};
    if (tt_api_call_start(site->fanout->client, &site->call, &err) != TT_OK) {
        ctl_events_fini(&site->events);
        mark_unavailable(site, &err);
        site->is_waiting = true;
    }
}

/* Schedules a watch from the resourceVersion of the last page. A later tick starts it. */
static void schedule_watch(struct site *site)
{
    const struct page *last = site->pages;
    while (last != NULL && last->next != NULL) {
        last = last->next;
    }
    if (site->failure.code == TT_OK && last != NULL) {
        record_version(site, yyjson_doc_get_root(last->doc));
    }
    site->is_waiting = true;
    free_pages(site);
}

static void on_relisted(struct site *site)
{
    const struct ctl_sites_query *query = site->fanout->query;
    if (site->failure.code == TT_OK) {
        mark_available(site);
        deliver_pages(site);
        query->listed(query->ctx);
    } else if (site->failure.code != TT_ECANCELED) { /* cancellation means shutdown */
        mark_unavailable(site, &site->failure);
    }
    schedule_watch(site);
}

static void resume(struct site *site)
{
    site->is_waiting = false;
    tt_err_init(&site->failure);
    if (site->version.len > 0) {
        start_watch(site);
    } else if (request_page(site, TT_STR(""), &site->failure) != TT_OK) {
        site->is_waiting = true;
    }
}

/* Resumes up to CONCURRENCY_MAX waiting sites, in round-robin order. */
static void on_tick(struct tt_timer *timer)
{
    struct fanout *fanout = TT_CONTAINER_OF(timer, struct fanout, tick);
    size_t resumed = 0;
    for (size_t i = 0; i < fanout->count && resumed < CONCURRENCY_MAX; i++) {
        struct site *site = &fanout->sites[fanout->next++ % fanout->count];
        if (site->is_waiting) {
            resume(site);
            resumed++;
        }
    }
}

static void on_all_listed(struct fanout *fanout)
{
    const struct ctl_sites_query *query = fanout->query;
    for (size_t i = 0; i < fanout->count; i++) {
        deliver_pages(&fanout->sites[i]);
    }
    if (query->event == NULL || fanout->unavailable == fanout->count) {
        tt_loop_stop(fanout->loop);
        return;
    }
    query->listed(query->ctx);
    fanout->is_watching = true;
    tt_timer_init(&fanout->tick, fanout->loop, on_tick);
    tt_timer_start(&fanout->tick, 1, TICK_MS);
    for (size_t i = 0; i < fanout->count; i++) {
        schedule_watch(&fanout->sites[i]);
    }
}

/* ---- the loop ---- */

static void loop_started(void *ctx)
{
    struct fanout *fanout = ctx;
    const struct tt_api_client_config config = {
        .loop = fanout->loop, .kubeconfig = fanout->kubeconfig, .user_agent = "tuttictl"};
    if (tt_api_client_new(&config, &fanout->client, &fanout->failure) == TT_OK) {
        start_lists(fanout);
    } else {
        tt_loop_stop(fanout->loop);
    }
}

static void loop_stopping(void *ctx)
{
    struct fanout *fanout = ctx;
    if (fanout->is_watching) {
        tt_timer_close(&fanout->tick, NULL);
    }
    if (fanout->client != NULL) {
        tt_api_client_close(fanout->client, NULL, NULL);
    }
}

static int run_fanout(struct fanout *fanout, struct tt_err *err)
{
    const struct tt_loop_config config = {.name = "sites",
                                          .mailbox_max = MAILBOX_MAX,
                                          .on_start = loop_started,
                                          .on_stop = loop_stopping,
                                          .ctx = fanout};
    fanout->loop = tt_loop_new(&config, err);
    if (fanout->loop == NULL) {
        return TT_EINTERNAL;
    }
    tt_loop_run_here(fanout->loop);
    tt_loop_free(fanout->loop);
    if (fanout->failure.code != TT_OK) {
        *err = fanout->failure;
    }
    return fanout->failure.code;
}

/* ---- site names ---- */

static int add_site(struct fanout *fanout, struct tt_str name, struct tt_err *err)
{
    if (name.len == 0 || fanout->count == SITES_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--sites must be \"all\" or up to %d comma-separated names", SITES_MAX);
    }
    struct site *site = &fanout->sites[fanout->count++];
    site->fanout = fanout;
    site->name = tt_str_xdup(name);
    site->end = &site->pages;
    tt_buf_init(&site->path, PATH_SIZE_MAX);
    tt_buf_init(&site->version, VERSION_SIZE_MAX);
    tt_err_init(&site->failure);
    return TT_OK;
}

static int find_sites(struct ctl_session *session, struct fanout *fanout, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct tt_str rest = tt_str_c(fanout->query->names);
    struct tt_str name;
    if (!tt_str_eq_c(rest, "all")) {
        int r = TT_OK;
        while (r == TT_OK && tt_str_cut(&rest, ',', &name)) {
            r = add_site(fanout, name, err);
        }
        return r;
    }
    int r = ctl_get(session, TT_STR("/apis/site.tutti.dev/v1/sites"), &response, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "cannot list the sites");
    }
    yyjson_arr_iter iter =
        yyjson_arr_iter_with(yyjson_obj_get(yyjson_doc_get_root(response.doc), "items"));
    yyjson_val *item;
    while (r == TT_OK && (item = yyjson_arr_iter_next(&iter)) != NULL) {
        r = add_site(fanout, tt_json_get_str(item, "metadata.name"), err);
    }
    return r;
}

static void free_sites(struct fanout *fanout)
{
    for (size_t i = 0; i < fanout->count; i++) {
        struct site *site = &fanout->sites[i];
        free_pages(site);
        tt_buf_fini(&site->path);
        tt_buf_fini(&site->version);
        tt_free(site->name);
    }
    tt_free(fanout->sites);
}

int ctl_sites_list(struct ctl_session *session, const struct ctl_sites_query *query,
                   struct tt_err *err)
{
    struct fanout fanout = {.query = query, .kubeconfig = ctl_session_kubeconfig(session)};
    fanout.sites = tt_xcalloc(SITES_MAX, sizeof *fanout.sites);
    tt_err_init(&fanout.failure);
    int r = find_sites(session, &fanout, err);
    if (r == TT_OK) {
        r = run_fanout(&fanout, err);
    }
    if (r == TT_OK && fanout.unavailable > 0) {
        r = TT_FAIL(err, TT_EUNAVAILABLE, "%zu of %zu sites are unavailable", fanout.unavailable,
                    fanout.count);
    }
    free_sites(&fanout);
    return r;
}

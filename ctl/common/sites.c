/* Resolves the site names, lists up to CONCURRENCY_MAX sites at a time page by page, delivers the
 * results in the order of the names, and then streams changes. A site that rejects the request or
 * does not respond within a second is marked unavailable, and does not delay the others.
 *
 * A watch ends when it times out or the site disconnects. It resumes at the next tick from the last
 * resourceVersion seen, and the site is relisted if that version has expired. */
#include "ctl/common/sites.h"

#include <stdio.h>

#include "base/loop.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum {
    SITES_MAX = 10000,
    ASKED_MAX = 24, /* a server allows 32 per user */
    TIMEOUT_MS = 1000,
    PAGE_SIZE = 500,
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
    struct asking *asking;    /* borrowed */
    char *name;               /* owned */
    struct tt_api_call call;  /* the current page or watch request */
    struct tt_buf path;       /* path of `call` */
    struct page *pages;       /* owned; in order of arrival */
    struct page **end;        /* tail pointer of `pages` */
    struct ctl_events events; /* decodes the watch that follows the list */
    struct tt_buf version;    /* last resourceVersion seen; empty: must list */
    bool is_waiting;          /* resumes at the next tick */
    bool is_missing;          /* already reported on standard error */
    struct tt_err failure;    /* error of the last list; code 0 if none */
};
struct asking {
    const struct ctl_sites_question *question; /* borrowed */
    const struct tt_kubeconfig *kubeconfig;    /* borrowed */
    struct tt_loop *loop;                      /* owned; runs on the calling thread */
    struct tt_api_client *client;              /* owned; NULL until opened */
    struct site *sites;                        /* owned */
    size_t count, next;                        /* next: index of the next site to request */
    size_t running;                            /* lists in progress */
    size_t missing;                            /* number of unavailable sites */
    struct tt_timer tick;                      /* resumes waiting sites while `is_watching` */
    bool is_following;                         /* the initial lists are complete */
    struct tt_err failure;                     /* error from creating the client */
};

/* ---- listing ---- */

static void answered(struct tt_api_call *call, const struct tt_err *err);
static void all_listed(struct asking *asking);
static void listed_again(struct site *site);

/* Writes the site's request path up to where further parameters are appended. */
static void write_path(struct site *site)
{
    struct tt_buf *path = &site->path;
    tt_buf_reset(path);
    tt_buf_c(path, "/apis/site.tutti.dev/v1/sites/");
    tt_uri_encode(path, tt_str_c(site->name));
    tt_buf_printf(path, "/proxy%.*s", TT_STR_ARG(site->asking->question->path));
}

/* Requests the page after the continue token `token`, which is "" for the first page. */
static int ask_page(struct site *site, struct tt_str token, struct tt_err *err)
{
    const struct ctl_sites_question *question = site->asking->question;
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
                                      .accept = question->accept,
                                      .timeout_ms = TIMEOUT_MS,
                                      .done = answered,
                                      .ctx = site};
    return tt_api_call_start(site->asking->client, &site->call, err);
}

static void ask_more(struct asking *asking)
{
    while (asking->running < ASKED_MAX && asking->next < asking->count) {
        struct site *site = &asking->sites[asking->next++];
        asking->running += ask_page(site, TT_STR(""), &site->failure) == TT_OK;
    }
    if (asking->running == 0) {
        all_listed(asking);
    }
}

/* Stores a page and returns its continue token, which is "" after the last page. */
static struct tt_str keep_page(struct site *site, struct tt_str text)
{
    yyjson_doc *doc =
        yyjson_read(text.ptr != NULL ? text.ptr : "", text.len, YYJSON_READ_NUMBER_AS_RAW);
    if (doc == NULL) {
        (void)TT_FAIL(&site->failure, TT_EPROTO, "the response is not valid JSON");
        return TT_STR("");
    }
    struct page *page = TT_NEW(struct page);
    page->doc = doc;
    *site->end = page;
    site->end = &page->next;
    return tt_json_get_str(yyjson_doc_get_root(doc), "metadata.continue");
}

static void answered(struct tt_api_call *call, const struct tt_err *err)
{
    struct site *site = call->ctx;
    struct asking *asking = site->asking;
    if (err != NULL) {
        site->failure = *err;
    } else {
        struct tt_str token = keep_page(site, call->answer);
        if (token.len > 0 && ask_page(site, token, &site->failure) == TT_OK) {
            return;
        }
    }
    if (asking->is_following) {
        listed_again(site);
        return;
    }
    asking->running--;
    ask_more(asking);
}

/* ---- reporting ---- */

/* Marks the site as unavailable and reports that once per outage. */
static void miss(struct site *site, const struct tt_err *why)
{
    char text[1024];
    if (!site->is_missing) {
        (void)tt_err_format(why, text, sizeof text); /* truncation is acceptable */
        (void)fprintf(stderr, "site %s is unavailable: %s\n", site->name, text);
        site->is_missing = true;
        site->asking->missing++;
    }
}

static void see_again(struct site *site)
{
    if (site->is_missing) {
        (void)fprintf(stderr, "site %s is available again\n", site->name);
        site->is_missing = false;
        site->asking->missing--;
    }
}

static void tell_site(struct site *site)
{
    const struct ctl_sites_question *question = site->asking->question;
    for (const struct page *page = site->pages; page != NULL; page = page->next) {
        question->page(question->ctx, site->name, yyjson_doc_get_root(page->doc));
    }
    if (site->failure.code != TT_OK) {
        miss(site, &site->failure);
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
}

/* ---- watching ---- */

static void keep_version(struct site *site, yyjson_val *seen)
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
    const struct ctl_sites_question *question = site->asking->question;
    keep_version(site, event->object);
    bool goes_on = question->event(question->ctx, site->name, event);
    if (!goes_on) {
        tt_loop_stop(site->asking->loop);
    }
    return goes_on;
}

static void on_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct site *site = call->ctx;
    if (!ctl_events_take(&site->events, bytes)) {
        tt_api_call_cancel(call);
    }
}

static void followed(struct tt_api_call *call, const struct tt_err *err)
{
    struct site *site = call->ctx;
    const struct tt_err *why = site->events.err.code != TT_OK ? &site->events.err : err;
    site->is_waiting = true;
    if (why != NULL && why->code == TT_EEXPIRED) {
        tt_buf_reset(&site->version);
    } else if (why != NULL && why->code != TT_ECANCELED) { /* cancellation means shutdown */
        miss(site, why);
    }
    ctl_events_fini(&site->events);
}

static void follow_started(struct tt_api_call *call)
{
    see_again(call->ctx);
}

static void follow(struct site *site)
{
    struct tt_err err;
    tt_err_init(&err);
    write_path(site);
    tt_buf_c(&site->path, "watch=true&allowWatchBookmarks=true&resourceVersion=");
    tt_uri_encode(&site->path, tt_buf_view(&site->version));
    ctl_events_init(&site->events, on_event, site);
    site->call = (struct tt_api_call){.method = "GET",
                                      .path = tt_buf_view(&site->path),
                                      .accept = site->asking->question->accept,
                                      .is_once = true, /* no retry, so that an outage is reported */
                                      .timeout_ms = UINT64_MAX,
                                      .started = follow_started,
                                      .data = on_data,
                                      .done = followed,
                                      .ctx = site};
    if (tt_api_call_start(site->asking->client, &site->call, &err) != TT_OK) {
        ctl_events_fini(&site->events);
        miss(site, &err);
        site->is_waiting = true;
    }
}

/* Schedules a watch from the resourceVersion of the last page. A later tick starts it. */
static void follow_list(struct site *site)
{
    const struct page *last = site->pages;
    while (last != NULL && last->next != NULL) {
        last = last->next;
    }
    if (site->failure.code == TT_OK && last != NULL) {
        keep_version(site, yyjson_doc_get_root(last->doc));
    }
    site->is_waiting = true;
    free_pages(site);
}

static void listed_again(struct site *site)
{
    const struct ctl_sites_question *question = site->asking->question;
    if (site->failure.code == TT_OK) {
        see_again(site);
        tell_site(site);
        question->listed(question->ctx);
    } else if (site->failure.code != TT_ECANCELED) { /* cancellation means shutdown */
        miss(site, &site->failure);
    }
    follow_list(site);
}

static void resume(struct site *site)
{
    site->is_waiting = false;
    tt_err_init(&site->failure);
    if (site->version.len > 0) {
        follow(site);
    } else if (ask_page(site, TT_STR(""), &site->failure) != TT_OK) {
        site->is_waiting = true;
    }
}

/* Resumes up to CONCURRENCY_MAX waiting sites, in round-robin order. */
static void on_tick(struct tt_timer *timer)
{
    struct asking *asking = TT_CONTAINER_OF(timer, struct asking, tick);
    size_t resumed = 0;
    for (size_t i = 0; i < asking->count && resumed < ASKED_MAX; i++) {
        struct site *site = &asking->sites[asking->next++ % asking->count];
        if (site->is_waiting) {
            resume(site);
            resumed++;
        }
    }
}

static void all_listed(struct asking *asking)
{
    const struct ctl_sites_question *question = asking->question;
    for (size_t i = 0; i < asking->count; i++) {
        tell_site(&asking->sites[i]);
    }
    if (question->event == NULL || asking->missing == asking->count) {
        tt_loop_stop(asking->loop);
        return;
    }
    question->listed(question->ctx);
    asking->is_following = true;
    tt_timer_init(&asking->tick, asking->loop, on_tick);
    tt_timer_start(&asking->tick, 1, TICK_MS);
    for (size_t i = 0; i < asking->count; i++) {
        follow_list(&asking->sites[i]);
    }
}

/* ---- the loop ---- */

static void loop_started(void *ctx)
{
    struct asking *asking = ctx;
    const struct tt_api_client_config config = {
        .loop = asking->loop, .kubeconfig = asking->kubeconfig, .user_agent = "tuttictl"};
    if (tt_api_client_new(&config, &asking->client, &asking->failure) == TT_OK) {
        ask_more(asking);
    } else {
        tt_loop_stop(asking->loop);
    }
}

static void loop_stopping(void *ctx)
{
    struct asking *asking = ctx;
    if (asking->is_following) {
        tt_timer_close(&asking->tick, NULL);
    }
    if (asking->client != NULL) {
        tt_api_client_close(asking->client, NULL, NULL);
    }
}

static int ask_all(struct asking *asking, struct tt_err *err)
{
    const struct tt_loop_config config = {.name = "sites",
                                          .mailbox_max = MAILBOX_MAX,
                                          .on_start = loop_started,
                                          .on_stop = loop_stopping,
                                          .ctx = asking};
    asking->loop = tt_loop_new(&config, err);
    if (asking->loop == NULL) {
        return TT_EINTERNAL;
    }
    tt_loop_run_here(asking->loop);
    tt_loop_free(asking->loop);
    if (asking->failure.code != TT_OK) {
        *err = asking->failure;
    }
    return asking->failure.code;
}

/* ---- site names ---- */

static int add_site(struct asking *asking, struct tt_str name, struct tt_err *err)
{
    if (name.len == 0 || asking->count == SITES_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--sites must be \"all\" or up to %d comma-separated names",
                       SITES_MAX);
    }
    struct site *site = &asking->sites[asking->count++];
    site->asking = asking;
    site->name = tt_str_xdup(name);
    site->end = &site->pages;
    tt_buf_init(&site->path, PATH_SIZE_MAX);
    tt_buf_init(&site->version, VERSION_SIZE_MAX);
    tt_err_init(&site->failure);
    return TT_OK;
}

static int find_sites(struct ctl_session *session, struct asking *asking, struct tt_err *err)
{
    CTL_AUTO_ANSWER struct ctl_answer answer = {0};
    struct tt_str rest = tt_str_c(asking->question->names);
    struct tt_str name;
    if (!tt_str_eq_c(rest, "all")) {
        int r = TT_OK;
        while (r == TT_OK && tt_str_cut(&rest, ',', &name)) {
            r = add_site(asking, name, err);
        }
        return r;
    }
    int r = ctl_get(session, TT_STR("/apis/site.tutti.dev/v1/sites"), &answer, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "cannot list the sites");
    }
    yyjson_arr_iter iter =
        yyjson_arr_iter_with(yyjson_obj_get(yyjson_doc_get_root(answer.doc), "items"));
    yyjson_val *item;
    while (r == TT_OK && (item = yyjson_arr_iter_next(&iter)) != NULL) {
        r = add_site(asking, tt_json_get_str(item, "metadata.name"), err);
    }
    return r;
}

static void free_sites(struct asking *asking)
{
    for (size_t i = 0; i < asking->count; i++) {
        struct site *site = &asking->sites[i];
        free_pages(site);
        tt_buf_fini(&site->path);
        tt_buf_fini(&site->version);
        tt_free(site->name);
    }
    tt_free(asking->sites);
}

int ctl_sites_ask(struct ctl_session *session, const struct ctl_sites_question *question,
                  struct tt_err *err)
{
    struct asking asking = {.question = question, .kubeconfig = ctl_session_kubeconfig(session)};
    asking.sites = tt_xcalloc(SITES_MAX, sizeof *asking.sites);
    tt_err_init(&asking.failure);
    int r = find_sites(session, &asking, err);
    r = r == TT_OK ? ask_all(&asking, err) : r;
    if (r == TT_OK && asking.missing > 0) {
        r = TT_FAIL(err, TT_EUNAVAILABLE, "%zu of %zu sites are unavailable", asking.missing,
                    asking.count);
    }
    free_sites(&asking);
    return r;
}

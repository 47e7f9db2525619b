/* After two thirds of its validity, the certificate is reissued for the same identity, hosts and
 * key. The file is replaced and reloaded at the next tick, and connections stay open. Keeping the
 * key means that only one file is replaced, atomically, so a crash cannot leave a mismatched pair.
 *
 * A certificate that is not valid yet was issued while a clock was ahead, and is reissued at once.
 * So is one from a CA that has been rotated.
 *
 * A missing or mismatched CA key, or a revoked certificate, causes a warning at every check. The
 * operator has the last third of the validity to act.
 *
 * The new certificate also keeps the store ID and revision at which the current one was issued,
 * because a server that has just started has an old store and knows of no revocations yet. With
 * that old revision, the certificate would appear to predate a revocation that the current one
 * follows. If the store had caught up first, it would escape a revocation that covers the current
 * one. */
#include "server/renew.h"

#include "base/clock.h"
#include "base/file.h"
#include "lib/tls/reissue/rotation.h"
#include "model/kinds/core/server_hosts.h"

enum { CERT_MODE = 0644 };

static int reissue(const struct server_options *options, struct tt_str current,
                   const struct tt_pki_info *info, uint64_t wall_ms, struct tt_err *err)
{
    TT_AUTO(tt_pki_ca) ca = NULL;
    struct tt_buf renewed = {0};
    char hosts[TT_SERVER_HOSTS_SIZE];
    int r = tt_server_hosts(info->hosts, hosts, err);
    const struct tt_pki_subject subject = {.role = info->identity.role,
                                           .name = info->identity.name,
                                           .hosts = hosts,
                                           .validity_s = tt_pki_renewal_validity_s(&info->identity),
                                           .store_id = info->identity.issued_store_id,
                                           .revision = info->identity.issued_revision};
    if (r == TT_OK) {
        r = tt_pki_ca_load(options->ca, options->ca_key, &ca, err);
    }
    if (r == TT_OK) {
        r = tt_pki_reissue(ca, current, &subject, wall_ms, &renewed, err);
    }
    if (r == TT_OK) {
        r = tt_file_write_atomic(options->cert, tt_buf_view(&renewed), CERT_MODE, err);
    }
    tt_buf_fini(&renewed);
    return r;
}

/* Reports whether the server signs with the newest CA, and another CA issued its certificate. */
static bool is_superseded(const struct server_options *options, struct tt_str current)
{
    TT_AUTO(tt_pki_ca) ca = NULL;
    TT_AUTO_BUF struct tt_buf bundle = {0};
    return options->ca_key != NULL &&
           tt_pki_ca_load(options->ca, options->ca_key, &ca, NULL) == TT_OK &&
           tt_file_read(options->ca, TT_PKI_PEM_SIZE_MAX, &bundle, NULL) == TT_OK &&
           tt_pki_ca_is_first(ca, tt_buf_view(&bundle)) && !tt_pki_ca_issued(ca, current) &&
           tt_pki_bundle_issued(tt_buf_view(&bundle), current);
}

int server_renew_if_due(const struct server_options *options,
                        const struct server_renew_input *input, bool *ret_renewed,
                        uint64_t *ret_interval_ms, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf current = {0};
    struct tt_pki_info info = {.identity.issued_ms = 0};
    int r = tt_file_read(options->cert, TT_PKI_PEM_SIZE_MAX, &current, err);
    if (r == TT_OK) {
        r = tt_pki_cert_info(tt_buf_view(&current), &info, err);
    }
    *ret_interval_ms = tt_pki_check_interval_ms(&info.identity);
    bool is_future = input->wall_ms < info.not_before_ms;
    if (r != TT_OK || (!is_future && input->wall_ms < tt_pki_renew_at_ms(&info.identity) &&
                       !is_superseded(options, tt_buf_view(&current)))) {
        *ret_renewed = false;
        return r;
    }
    if (tt_tls_context_is_revoked(input->tls, &info.identity)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is revoked; to keep this server, run \"tuttictl pki token server --name "
                       "%s\", then \"tuttictl pki join\" on this host to replace %s",
                       info.identity.uri, info.identity.name, options->cert);
    }
    if (is_future) {
        char start[TT_TIME_TEXT_SIZE];
        (void)tt_time_format(info.not_before_ms, start);
        TT_LOG(TT_LOG_WARN, "server",
               "the server certificate is dated in the future: this host's clock is behind, or the "
               "issuer's clock was ahead",
               TT_F_C("not_before", start));
    }
    if (options->ca_key == NULL) {
        char end[TT_TIME_TEXT_SIZE];
        (void)tt_time_format(info.not_after_ms, end);
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "%s %s at %s and --ca-key is not set: replace it using \"tuttictl pki issue "
                       "server %s\" or \"pki join\"",
                       options->cert, input->wall_ms < info.not_after_ms ? "expires" : "expired",
                       end, info.identity.name);
    }
    r = reissue(options, tt_buf_view(&current), &info, input->wall_ms, err);
    *ret_renewed = r == TT_OK;
    return r;
}

static void run(struct tt_work *work)
{
    struct server_renewal *renewal = TT_CONTAINER_OF(work, struct server_renewal, work);
    struct tt_err err;
    bool renewed = false;
    tt_err_init(&err);
    if (server_renew_if_due(renewal->options, &renewal->input, &renewed, &renewal->interval_ms,
                            &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "server", "cannot renew the server certificate", TT_F_ERR(&err));
    } else if (renewed) {
        TT_LOG(TT_LOG_INFO, "server", "renewed the server certificate");
    }
}

static void done(struct tt_work *work)
{
    struct server_renewal *renewal = TT_CONTAINER_OF(work, struct server_renewal, work);
    renewal->is_running = false;
    renewal->due_ms = renewal->needs_recheck ? 0 : renewal->checked_ms + renewal->interval_ms;
    renewal->needs_recheck = false;
}

void server_renewal_init(struct server_renewal *renewal, const struct server_options *options,
                         struct tt_pool *pool, struct tt_mailbox *reply)
{
    *renewal = (struct server_renewal){.options = options, .pool = pool};
    renewal->work = (struct tt_work){.work = run, .done = done, .reply = reply};
}

bool server_renewal_is_due(const struct server_renewal *renewal, uint64_t now_ms)
{
    return !renewal->is_running && now_ms >= renewal->due_ms;
}

void server_renewal_check(struct server_renewal *renewal, const struct server_renew_input *input,
                          uint64_t now_ms)
{
    TT_ASSERT(server_renewal_is_due(renewal, now_ms));
    renewal->input = *input;
    renewal->checked_ms = now_ms;
    /* If the pool is full, retry at the next tick. */
    renewal->is_running = tt_pool_submit(renewal->pool, &renewal->work) == TT_OK;
}

void server_renewal_check_soon(struct server_renewal *renewal)
{
    renewal->due_ms = 0;
    renewal->needs_recheck = renewal->is_running;
}

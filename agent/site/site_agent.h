/* The link of a site: `tuttid site`. It connects the cluster it stands in with another one, its
 * home, which sees how the site is and gives it work.
 *
 * The link calls both and is called by nobody, so it works from behind any router. At home it is
 * the site; here it is a user, who may what this cluster allows him. It keeps nothing that counts:
 * it may end at any time, and several of one site do no harm.
 * Ownership: options are kept. Thread: link_run blocks, on a loop of
 * its own. Errors: the start's; afterwards all is logged and tried again. */
#ifndef AGENT_SITE_SITE_AGENT_H
#define AGENT_SITE_SITE_AGENT_H

#include "agent/site/site_agent_options.h"

struct link;
int link_new(const struct link_options *options, struct link **ret_link,
             struct tt_err *err) TT_MUST_USE;
int link_run(struct link *link, struct tt_err *err) TT_MUST_USE; /* until SIGTERM */
void link_free(struct link *link);                               /* NULL is fine */

#endif

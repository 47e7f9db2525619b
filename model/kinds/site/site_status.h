/* Values in a Site's status that the site agent and the hub both use.
 *
 * Ownership: constants.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SITE_SITE_STATUS_H
#define MODEL_KINDS_SITE_SITE_STATUS_H

/* The start of status.message while the site agent withholds its heartbeats. */
#define TT_SITE_API_FAILED "the site agent cannot access the site's API server"

#endif

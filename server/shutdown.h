/* Limits the duration of a shutdown, which otherwise waits forever for a thread that hangs.
 *
 * Ownership: none; the deadline lasts until the process exits.
 * Thread: any.
 * Errors: logged; the shutdown then has no deadline. */
#ifndef SERVER_SHUTDOWN_H
#define SERVER_SHUTDOWN_H

/* Makes the process log an error and exit with EX_SOFTWARE if it still runs after 25 seconds. */
void server_shutdown_start_deadline(void);

#endif

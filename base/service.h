/* Reports the process state to the service manager with systemd's NOTIFY_SOCKET protocol
 * (sd_notify(3)), a datagram of "NAME=value" lines. A Type=notify unit then counts as started only
 * once it is ready. Also limits the duration of a shutdown.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; does not block.
 * Errors: logged. Without a service manager, notifications have no effect. */
#ifndef BASE_SERVICE_H
#define BASE_SERVICE_H

/* Sends `state`, such as "READY=1" or "STOPPING=1", to systemd through $NOTIFY_SOCKET. Does nothing
 * if that variable is unset. A failure is only logged. */
void tt_service_notify(const char *state);

/* Makes the process log an error and exit with EX_SOFTWARE if it still runs after `timeout_s`, so
 * that a hung thread cannot block the shutdown. The exit skips all cleanup, as a crash does. */
void tt_service_start_shutdown_deadline(unsigned timeout_s);

#endif

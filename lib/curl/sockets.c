#include "lib/curl/sockets.h"

#include <unistd.h>

#include "lib/tls/address.h"

int sockets_limit(void *tenant, curl_socket_t fd, curlsocktype purpose)
{
    (void)purpose;
    if (*(const char *)tenant != '\0') {
        tt_socket_limit_relay(fd);
    }
    return CURL_SOCKOPT_OK;
}

int sockets_close(void *ctx, curl_socket_t fd)
{
    (void)ctx;
    tt_socket_limit_orphan(fd);
    return close(fd) != 0;
}

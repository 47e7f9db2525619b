/* Runs before main in the statically linked tuttictl, so that the program loads no code from the
 * host, whose libraries may not match the built-in ones. If a step fails, the default remains. */
#include <nss.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <unistd.h>

/* OpenSSL's built-in location of the system's CAs is Debian's. */
static void find_system_cas(void)
{
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt", /* Debian, Ubuntu, Alpine, Arch */
        "/etc/pki/tls/certs/ca-bundle.crt",   /* Fedora, RHEL */
        "/etc/ssl/ca-bundle.pem",             /* SUSE */
        "/etc/ssl/cert.pem",
    };
    for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; i++) {
        if (access(bundles[i], R_OK) == 0) {
            (void)setenv("SSL_CERT_FILE", bundles[i], 0); /* the user's setting wins */
            return;
        }
    }
}

__attribute__((constructor)) static void isolate_from_host(void)
{
    /* These sources are part of glibc. Any other source in nsswitch.conf is a shared library. */
    (void)__nss_configure_lookup("hosts", "files dns");
    (void)__nss_configure_lookup("services", "files");
    (void)__nss_configure_lookup("passwd", "files");
    /* openssl.cnf can name providers, which are shared libraries too. */
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
    find_system_cas();
}

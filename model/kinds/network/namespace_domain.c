/* Omits most top-level domains. Many are also usual namespace names, such as prod and shop, and
 * have so few hosts that a warning would be noise. */
#include "model/kinds/network/namespace_domain.h"

bool tt_namespace_is_common_domain(struct tt_str ns)
{
    static const char *const domains[] = {
        /* Generic and country-code top-level domains. */
        "app", "biz", "cloud", "com", "dev", "edu", "gov", "info", "net", "org", "ai", "au", "br",
        "ca", "ch", "cn", "co", "de", "eu", "fr", "in", "io", "jp", "me", "nl", "ru", "sh", "uk",
        "us",
        /* Private networks (RFC 6762, appendix G), and the short form NAME.NAMESPACE.svc. */
        "corp", "home", "internal", "intranet", "lan", "local", "private", "svc"};
    for (size_t i = 0; i < sizeof domains / sizeof domains[0]; i++) {
        if (tt_str_eq_c(ns, domains[i])) {
            return true;
        }
    }
    return false;
}

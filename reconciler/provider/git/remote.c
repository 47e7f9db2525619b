/* The server resolves the host itself and passes the addresses on, so a second DNS response cannot
 * redirect the connection. Credentials are only ever in files of a process's private directory.
 * Values that go into configuration files are limited to characters that need no quoting. */
#include "reconciler/provider/git/remote.h"

#include <netdb.h>

#include "base/egress.h"
#include "base/printable.h"
#include "lib/redact/redact.h"
#include "lib/tls/address.h"

enum {
    CHUNK_SIZE = 16 << 10,
    CREDENTIAL_SIZE_MAX = 1 << 20,
    ADDRESSES_SIZE_MAX = 1024,
    ADDRESS_SIZE = 64,
    DETAIL_SIZE_MAX = 180,
};

/* Every download is stored as one pack, so that a limit on the file size bounds it. Servers that
 * support filters omit the files that are too large to be manifests.
 *
 * Git downloads every URL in a "packfile-uris" section (gitprotocol-v2(5)), even if it has not
 * requested one, and has no option against that. An invalid proxy, from which only "origin" is
 * exempt, makes those downloads fail before they connect. */
#define GIT_CONFIG                                                                                 \
    "[protocol]\nallow = never\n"                                                                  \
    "[protocol \"%s\"]\nallow = always\n"                                                          \
    "[remote \"origin\"]\nurl = %s\npromisor = true\npartialCloneFilter = blob:limit=%d\n"         \
    "proxy =\n[http]\nproxy = http://[disabled\n"                                                  \
    "[fetch]\nunpackLimit = 1\n"                                                                   \
    "[pack]\nthreads = 1\n"                                                                        \
    "[core]\nhooksPath = /dev/null\nfsync = none\nbigFileThreshold = 16m\n"                        \
    "deltaBaseCacheLimit = 32m\npackedGitWindowSize = 16m\npackedGitLimit = 64m\n%s"

/* With -F, ssh reads neither the user's nor the system's configuration. */
#define SSH_COMMAND "sshCommand = /usr/bin/ssh -F ssh_config\n[ssh]\nvariant = ssh\n"
#define SSH_CONFIG                                                                                 \
    "HostName %s\nHostKeyAlias %s\nBatchMode yes\nLogLevel ERROR\n"                                \
    "PreferredAuthentications publickey\nIdentityFile ./identity\nIdentitiesOnly yes\n"            \
    "IdentityAgent none\nStrictHostKeyChecking yes\nUserKnownHostsFile ./known_hosts\n"            \
    "GlobalKnownHostsFile /dev/null\nCheckHostIP no\nUpdateHostKeys no\nConnectTimeout 20\n"

static const char REJECTED[] =
    "the remote requires credentials or rejected them; check the Secret and its read permission";
static const char NO_REPOSITORY[] =
    "the repository does not exist, or the credentials have no access to it";
static const char NO_REF[] = "the branch or tag does not exist, or the repository is empty";
static const char NO_COMMIT[] =
    "the commit does not exist, or the remote does not serve commits by "
    "hash; check the hash, or use a tag";
static const char OUT_OF_MEMORY[] =
    "reading the commit needs too much memory; move the manifests to a smaller repository";
static const char UNTRUSTED[] = "the remote's TLS certificate is not trusted; check the host name, "
                                "or add its CA to the Secret as ca.crt";

/* The messages of Git 2.39 to 2.47, libcurl and OpenSSH. The first match applies. Each pattern
 * has a space, so that it cannot match a URL or a ref. */
static const struct {
    const char *pattern;
    int code;
    const char *message;
} CAUSES[] = {
    {"File too large", TT_ETOOLARGE,
     "the commit exceeds the download limit; move the manifests to a smaller repository"},
    {"fatal: Out of memory", TT_ETOOLARGE, OUT_OF_MEMORY},
    {"Cannot allocate memory", TT_ETOOLARGE, OUT_OF_MEMORY},
    {"Host key verification failed", TT_ETLS,
     "the remote's SSH host key is not in the Secret's known_hosts, or has changed; verify the "
     "output of ssh-keyscan and add it"},
    {"Load key \"", TT_EINVALID,
     "the Secret's identity is not an SSH private key without a passphrase"},
    {"Permission denied (", TT_EUNAUTHORIZED,
     "the remote rejected the SSH key; add it as a deploy key, and check that it has no "
     "passphrase"},
    {"/usr/bin/ssh: ", TT_EUNAVAILABLE, "the server cannot run ssh; install openssh-client"},
    {"could not read Username", TT_EUNAUTHORIZED, REJECTED},
    {"Authentication failed", TT_EUNAUTHORIZED, REJECTED},
    {"returned error: 403", TT_EUNAUTHORIZED, REJECTED},
    {"returned error: 30", TT_EINVALID,
     "the remote responded with a redirect, which is not followed; use the repository's current "
     "URL, which usually ends in .git"},
    {" certificate ", TT_ETLS, UNTRUSTED},
    {"SSL CA cert", TT_ETLS, UNTRUSTED},
    {" ca cert file", TT_ETLS, UNTRUSTED},
    {" trust anchors", TT_ETLS, UNTRUSTED},
    {"couldn't find remote ref", TT_ENOTFOUND, NO_REF},
    {"not our ref", TT_ENOTFOUND, NO_COMMIT},
    {"unadvertised object", TT_ENOTFOUND, NO_COMMIT},
    {"' not found", TT_ENOTFOUND, NO_REPOSITORY},
    {"Repository not found", TT_ENOTFOUND, NO_REPOSITORY},
    {"does not appear to be a git repository", TT_ENOTFOUND, NO_REPOSITORY},
    {"http-fetch output", TT_EPROTO,
     "the remote referred to packs at other URLs, which are not downloaded; disable packfile URIs "
     "on the Git server"},
    {"dumb http", TT_EPROTO, "the URL is not a repository that supports Git's smart HTTP protocol"},
};

static struct tt_str checked(const char *allocated)
{
    TT_ASSERT(allocated != NULL); /* the arena has no limit, because its inputs do */
    return tt_str_c(allocated);
}

/* Copies `text` without the surrounding whitespace and the carriage returns that editors add. */
static struct tt_str copy_trimmed(struct git_remote *remote, struct tt_str text)
{
    text = tt_str_trim(text);
    char *copy = tt_arena_alloc(remote->arena, text.len + 1);
    TT_ASSERT(copy != NULL);
    size_t size = 0;
    for (size_t i = 0; i < text.len; i++) {
        copy[size] = text.ptr[i];
        size += text.ptr[i] != '\r';
    }
    copy[size] = '\0';
    return tt_str(copy, size);
}

static int copy_credentials(struct git_remote *remote, const struct tt_git_credentials *from,
                            struct tt_err *err)
{
    struct tt_git_credentials *to = &remote->credentials;
    struct tt_str *const values[] = {&to->username, &to->password, &to->bearer_token,
                                     &to->ca,       &to->identity, &to->known_hosts};
    *to = *from;
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        if (values[i]->len > CREDENTIAL_SIZE_MAX) {
            return TT_FAIL(err, TT_EINVALID, "a value in the Secret is larger than 1 MiB");
        }
        *values[i] = copy_trimmed(remote, *values[i]);
    }
    return TT_OK;
}

/* Reports whether `token` has only the characters of RFC 6750, section 2.1. */
static bool is_bearer_token(struct tt_str token)
{
    return strspn(token.ptr, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
                             "0123456789-._~+/=") == token.len;
}

static int encode_authorization(struct git_remote *remote, struct tt_err *err)
{
    const struct tt_git_credentials *given = &remote->credentials;
    if (given->bearer_token.len > 0 && given->password.len > 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "the Secret has both password and bearerToken; remove one");
    }
    if (!is_bearer_token(given->bearer_token)) {
        return TT_FAIL(err, TT_EINVALID, "the Secret's bearerToken has invalid characters");
    }
    remote->authorization = given->bearer_token;
    if (given->bearer_token.len == 0 && given->username.len + given->password.len > 0) {
        /* Hosts that authenticate by token accept any user name, but not an empty one. */
        struct tt_str pair = checked(tt_arena_printf(
            remote->arena, "%s:%s", given->username.len > 0 ? given->username.ptr : "git",
            given->password.ptr));
        char *encoded = tt_arena_alloc(remote->arena, tt_base64_encoded_size(pair.len) + 1);
        TT_ASSERT(encoded != NULL);
        remote->authorization = tt_str(encoded, tt_base64_encode(pair.ptr, pair.len, encoded));
    }
    return TT_OK;
}

static int check_egress(const struct git_remote *remote, const char *allowed, struct tt_err *err)
{
    static const char *const prefixes[] = {
        [TT_GIT_HTTPS] = "", [TT_GIT_HTTP] = "http://", [TT_GIT_SSH] = "ssh://"};
    const struct tt_git_url *url = &remote->url;
    if (url->transport == TT_GIT_SSH ? tt_egress_allows_ssh(url->authority, allowed)
                                     : tt_egress_allows(remote->text, allowed)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "the host is not allowed: add %s%.*s to the servers' --egress option",
                   prefixes[url->transport], TT_STR_ARG(url->authority));
}

int git_remote_init(struct git_remote *remote, const struct tt_git_request *request,
                    const char *egress_hosts, struct tt_err *err)
{
    *remote = (struct git_remote){.arena = tt_arena_new(CHUNK_SIZE, SIZE_MAX / 2)};
    tt_arena_hold_secret(remote->arena);
    remote->text = copy_trimmed(remote, request->url);
    int r = tt_git_parse_url(remote->text, &remote->url, err);
    if (r != TT_OK) {
        return r;
    }
    r = check_egress(remote, egress_hosts, err);
    if (r != TT_OK) {
        return r;
    }
    r = copy_credentials(remote, &request->credentials, err);
    if (r != TT_OK) {
        return r;
    }
    if (remote->url.transport != TT_GIT_SSH) {
        return encode_authorization(remote, err);
    }
    if (remote->credentials.identity.len == 0 || remote->credentials.known_hosts.len == 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "an SSH URL needs a Secret with the keys identity (a private key) and "
                       "known_hosts (the output of ssh-keyscan)");
    }
    return TT_OK;
}

void git_remote_fini(struct git_remote *remote)
{
    tt_arena_free(remote->arena);
}

/* Adds a file that ends with a newline, without which OpenSSH rejects a private key. */
static void add_file(struct git_remote *remote, const char *name, const char *content)
{
    TT_ASSERT(remote->file_count < GIT_REMOTE_FILES_MAX);
    remote->files[remote->file_count++] = (struct tt_process_file){
        name, checked(tt_arena_printf(remote->arena, "%s\n", checked(content).ptr))};
}

static void add_git_config(struct git_remote *remote, const char *protocol, const char *extra)
{
    add_file(remote, "gitconfig",
             tt_arena_printf(remote->arena, GIT_CONFIG, protocol, remote->text.ptr,
                             TT_GIT_FILE_SIZE_MAX + 1, checked(extra).ptr));
}

static void format_address(const struct addrinfo *address, char text[ADDRESS_SIZE])
{
    int r = uv_ip_name(address->ai_addr, text, ADDRESS_SIZE);
    TT_ASSERT(r == 0); /* getaddrinfo returns only IPv4 and IPv6 */
}

static void configure_ssh(struct git_remote *remote, const char *host, const struct addrinfo *found)
{
    char address[ADDRESS_SIZE];
    format_address(found, address);
    /* The name under which known_hosts lists the host; see sshd(8). */
    TT_AUTO_FREE char *alias =
        remote->url.port == 22 ? tt_xstrdup(host) : tt_xasprintf("[%s]:%u", host, remote->url.port);
    add_git_config(remote, "ssh", SSH_COMMAND);
    add_file(remote, "ssh_config", tt_arena_printf(remote->arena, SSH_CONFIG, address, alias));
    add_file(remote, "identity", remote->credentials.identity.ptr);
    add_file(remote, "known_hosts", remote->credentials.known_hosts.ptr);
}

static void configure_http(struct git_remote *remote, const char *host,
                           const struct addrinfo *found)
{
    const struct tt_git_credentials *given = &remote->credentials;
    const char *header = "", *trust = "";
    TT_AUTO_BUF struct tt_buf addresses = {.ptr = NULL};
    tt_buf_init(&addresses, ADDRESSES_SIZE_MAX + 2 * ADDRESS_SIZE);
    for (; found != NULL && addresses.len < ADDRESSES_SIZE_MAX; found = found->ai_next) {
        char address[ADDRESS_SIZE];
        format_address(found, address);
        tt_buf_printf(&addresses, found->ai_family == AF_INET6 ? ",[%s]" : ",%s", address);
    }
    if (remote->authorization.len > 0) {
        header = checked(tt_arena_printf(remote->arena, "extraHeader = Authorization: %s %s\n",
                                         given->bearer_token.len > 0 ? "Bearer" : "Basic",
                                         remote->authorization.ptr))
                     .ptr;
    }
    if (given->ca.len > 0) {
        trust = "sslCAInfo = ~/ca.crt\nsslCAPath = ~/none\n";
        add_file(remote, "ca.crt", given->ca.ptr);
    }
    add_git_config(remote, remote->url.transport == TT_GIT_HTTP ? "http" : "https",
                   tt_arena_printf(remote->arena,
                                   "[http]\nfollowRedirects = false\ncurloptResolve = %s:%u:%.*s\n"
                                   "%s%s",
                                   host, remote->url.port,
                                   TT_STR_ARG(tt_str_skip(tt_buf_view(&addresses), 1)), header,
                                   trust));
}

int git_remote_resolve(struct git_remote *remote, struct tt_err *err)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    TT_AUTO_FREE char *host = tt_str_xdup(remote->url.host);
    int status = getaddrinfo(host, NULL, &hints, &found);
    if (status != 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot resolve %s: %s", host, gai_strerror(status));
    }
    TT_ASSERT(found != NULL);
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
        if (tt_address_is_metadata(at->ai_addr)) {
            freeaddrinfo(found);
            return TT_FAIL(err, TT_EFORBIDDEN, "link-local and metadata addresses are not allowed");
        }
    }
    (remote->url.transport == TT_GIT_SSH ? configure_ssh : configure_http)(remote, host, found);
    freeaddrinfo(found);
    return TT_OK;
}

static bool contains(struct tt_str text, struct tt_str part)
{
    return part.len > 0 && tt_str_find_str(text, part) >= 0;
}

/* Returns the line of `log` that describes the failure, without the URL. Over HTTP, the remote's
 * own text is skipped, because it may be the response of a service other than Git. Over SSH, Git
 * adds nothing useful to the first message of ssh or the remote. */
static struct tt_str find_detail(const struct git_remote *remote, struct tt_str log)
{
    for (struct tt_str line; tt_str_cut(&log, '\n', &line);) {
        ptrdiff_t url_end = tt_str_find_str(line, TT_STR("/': "));
        if (tt_str_starts(line, TT_STR("fatal: ")) || tt_str_starts(line, TT_STR("error: "))) {
            return tt_str_skip(line, url_end >= 0 ? (size_t)url_end + 4 : sizeof "fatal:");
        }
        line = tt_str_trim(
            tt_str_skip(line, tt_str_starts(line, TT_STR("remote:")) ? sizeof "remote:" : 0));
        if (remote->url.transport == TT_GIT_SSH && contains(line, TT_STR(" ")) &&
            !tt_str_starts(line, TT_STR("warning: "))) {
            return line;
        }
    }
    return TT_STR("no error message");
}

/* Reports whether `log` may quote the credentials. Git quotes some responses, and a remote may echo
 * the request. */
static bool contains_credentials(const struct git_remote *remote, struct tt_str log)
{
    const struct tt_git_credentials *given = &remote->credentials;
    struct tt_str secret = given->bearer_token.len > 0 ? given->bearer_token : given->password;
    yyjson_mut_val *forms = tt_redact_credentials(remote->arena, given->username, secret, true);
    return forms == NULL || contains(log, remote->authorization) || contains(log, secret) ||
           tt_redact_text(remote->arena, forms, log).ptr != log.ptr;
}

int git_remote_fail_missing(const char *ref, struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOTFOUND, "%s: %s", ref, NO_REF);
}

int git_remote_explain(const struct git_remote *remote, const char *ref, struct tt_str log,
                       struct tt_err *err)
{
    for (size_t i = 0; i < sizeof CAUSES / sizeof CAUSES[0]; i++) {
        if (contains(log, tt_str_c(CAUSES[i].pattern))) {
            const char *message = CAUSES[i].message;
            return message == NO_REF || message == NO_COMMIT
                       ? TT_FAIL(err, CAUSES[i].code, "%s: %s", ref, message)
                       : TT_FAIL(err, CAUSES[i].code, "%s", message);
        }
    }
    bool has_secret = contains_credentials(remote, log);
    TT_AUTO_BUF struct tt_buf detail = {.ptr = NULL};
    tt_buf_init(&detail, DETAIL_SIZE_MAX);
    (void)tt_buf_printable(&detail, has_secret ? TT_STR("the error message contains credentials")
                                               : find_detail(remote, log));
    return TT_FAIL(err, TT_EUNAVAILABLE, "git failed: %.*s", TT_STR_ARG(tt_buf_view(&detail)));
}

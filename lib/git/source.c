/* Every part of a URL is checked against a list of allowed characters, so that Git, libcurl,
 * OpenSSH and the egress allowlist all read the same host from it. */
#include "lib/git/source.h"

enum {
    URL_SIZE_MAX = 1024,
    HOST_SIZE_MAX = 253,
    NAME_SIZE_MAX = 255,
    PATH_SIZE_MAX = 1024,
    HASH_SIZE = 40,
};

static const struct scheme {
    const char *prefix;
    enum tt_git_transport transport;
    uint16_t port;
} SCHEMES[] = {
    {"https://", TT_GIT_HTTPS, 443},
    {"http://", TT_GIT_HTTP, 80},
    {"ssh://", TT_GIT_SSH, 22},
    {"", TT_GIT_SSH, 22}, /* the scp-like syntax */
};

static bool is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

static bool contains(struct tt_str text, const char *part)
{
    return tt_str_find_str(text, tt_str_c(part)) >= 0;
}

/* Reports whether `text` has only letters, digits and `others`, and is neither empty nor starts
 * like an option. */
static bool is_word(struct tt_str text, const char *others)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        bool is_alnum = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!is_alnum && !is_one_of(c, others)) {
            return false;
        }
    }
    return text.len > 0 && text.ptr[0] != '-';
}

/* Reports whether `text` is valid UTF-8 without ASCII control characters and `forbidden`. */
static bool is_text(struct tt_str text, const char *forbidden)
{
    for (size_t i = 0; i < text.len; i++) {
        unsigned char c = (unsigned char)text.ptr[i];
        if (c < ' ' || c == 0x7f || is_one_of(text.ptr[i], forbidden)) {
            return false;
        }
    }
    return tt_utf8_valid(text);
}

static int parse_user(enum tt_git_transport transport, struct tt_str *authority, struct tt_err *err)
{
    struct tt_str user = TT_STR("");
    bool has_user = tt_str_find(*authority, '@') >= 0;
    if (has_user) {
        (void)tt_str_cut(authority, '@', &user);
    }
    if (has_user && (transport != TT_GIT_SSH || contains(user, ":"))) {
        return TT_FAIL(err, TT_EINVALID, "the URL must not contain credentials; use a Secret");
    }
    if (transport == TT_GIT_SSH && !is_word(user, "._-")) {
        return TT_FAIL(err, TT_EINVALID,
                       "an SSH URL must name a user, as in ssh://git@example.com/team/app.git");
    }
    return TT_OK;
}

static int parse_authority(struct tt_git_url *url, struct tt_err *err)
{
    struct tt_str port = url->authority;
    uint64_t number = url->port;
    (void)tt_str_cut(&port, ':', &url->host);
    if (!is_word(url->host, ".-") || url->host.len > HOST_SIZE_MAX) {
        return TT_FAIL(err, TT_EINVALID, "the URL's host must be a DNS name or an IPv4 address");
    }
    if (port.ptr != NULL && (!tt_str_to_u64(port, &number) || number == 0 || number > UINT16_MAX)) {
        return TT_FAIL(err, TT_EINVALID,
                       "the URL's port must be a number from 1 to 65535; after ssh://HOST, the "
                       "path starts with \"/\"");
    }
    url->port = (uint16_t)number;
    return TT_OK;
}

int tt_git_parse_url(struct tt_str url, struct tt_git_url *ret, struct tt_err *err)
{
    const struct scheme *scheme = SCHEMES;
    while (!tt_str_starts(url, tt_str_c(scheme->prefix))) {
        scheme++;
    }
    bool is_scp = scheme->prefix[0] == '\0';
    struct tt_git_url parsed = {.transport = scheme->transport, .port = scheme->port};
    struct tt_str path = tt_str_skip(url, strlen(scheme->prefix));
    (void)tt_str_cut(&path, is_scp ? ':' : '/', &parsed.authority);
    if (url.len > URL_SIZE_MAX) {
        return TT_FAIL(err, TT_EINVALID, "the URL is longer than %d bytes", URL_SIZE_MAX);
    }
    if (is_scp && !contains(parsed.authority, "@")) {
        return TT_FAIL(err, TT_EINVALID,
                       "the URL must have the form https://HOST/PATH, ssh://USER@HOST/PATH or "
                       "USER@HOST:PATH");
    }
    int r = parse_user(parsed.transport, &parsed.authority, err);
    if (r != TT_OK) {
        return r;
    }
    r = parse_authority(&parsed, err);
    if (r != TT_OK) {
        return r;
    }
    /* In an SSH URL, Git takes a decoded "@[" anywhere as the start of the host. */
    if (!is_word(path, "/._-~+%") ||
        (parsed.transport == TT_GIT_SSH && (contains(path, "%5") || contains(path, "%0")))) {
        return TT_FAIL(err, TT_EINVALID,
                       "the URL must end with a repository path of letters, digits and /._-~+%%");
    }
    *ret = parsed;
    return TT_OK;
}

static bool is_hash(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (!is_one_of(text.ptr[i], "0123456789abcdef")) {
            return false;
        }
    }
    return text.len == HASH_SIZE;
}

static bool is_ref_name(struct tt_str name)
{
    if (name.len == 0 || name.len > NAME_SIZE_MAX || name.ptr[0] == '-' ||
        !is_text(name, " ~^:?*[\\") || contains(name, "..") || contains(name, "@{") ||
        tt_str_ends(name, TT_STR("."))) {
        return false;
    }
    for (struct tt_str part; tt_str_cut(&name, '/', &part);) {
        if (part.len == 0 || part.ptr[0] == '.' || tt_str_ends(part, TT_STR(".lock"))) {
            return false;
        }
    }
    return true;
}

int tt_git_check_ref(struct tt_git_ref ref, struct tt_err *err)
{
    if (ref.type == TT_GIT_COMMIT && !is_hash(ref.name)) {
        return TT_FAIL(err, TT_EINVALID,
                       "the commit must be a full hash of 40 lower-case hexadecimal digits");
    }
    if ((ref.type == TT_GIT_BRANCH || ref.type == TT_GIT_TAG) && !is_ref_name(ref.name)) {
        return TT_FAIL(err, TT_EINVALID, "the %s name is invalid; see git-check-ref-format(1)",
                       ref.type == TT_GIT_TAG ? "tag" : "branch");
    }
    return TT_OK;
}

int tt_git_parse_path(struct tt_str path, struct tt_str *ret, struct tt_err *err)
{
    if (path.len == 0 || tt_str_eq_c(path, ".") || tt_str_eq_c(path, "./")) {
        *ret = TT_STR("");
        return TT_OK;
    }
    path = tt_str_skip(path, tt_str_starts(path, TT_STR("./")) ? 2 : 0);
    path = tt_str_head(path, path.len - (tt_str_ends(path, TT_STR("/")) ? 1 : 0));
    bool is_valid = path.len <= PATH_SIZE_MAX && is_text(path, "");
    for (struct tt_str rest = path, part; is_valid && tt_str_cut(&rest, '/', &part);) {
        is_valid = part.len > 0 && !tt_str_eq_c(part, ".") && !tt_str_eq_c(part, "..");
    }
    if (!is_valid) {
        return TT_FAIL(err, TT_EINVALID,
                       "the path must be a directory relative to the repository's root, without "
                       "\"..\", such as deploy/production");
    }
    *ret = path;
    return TT_OK;
}

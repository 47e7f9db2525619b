/* Each section is either clean (the kernel has the desired state) or in the list of changes. A
 * commit runs the removal scripts of all changed sections, then their add scripts. After a failed
 * commit the kernel's state is unknown, so the next commit replaces the table.
 *
 * If the replacement fails too, dry runs find the guarded sections that cause it, and the table is
 * replaced with their fallbacks. */
#include "agent/network/ruleset.h"

#include <fcntl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <nftables/libnftables.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/select.h>
#include <unistd.h>

#include "agent/network/table_monitor.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/queue.h"

enum { SECTIONS_MAX = 1 << 17, TEXT_MAX = 256 << 20, NAME_MAX_SIZE = 200, KEY_SIZE = 640 };
enum { RETRIES_MAX = 4 };            /* rejected sections that one commit tries again */
enum { FREE_DESCRIPTORS_MIN = 128 }; /* includes a margin for other threads */

struct scripts {
    char *add;    /* owned; NULL = none */
    char *remove; /* owned; reverts `add` */
};
struct section {
    struct tt_list link;     /* in `changed`, or unlinked */
    struct tt_list rejected; /* in `rejected`, or unlinked */
    char *key;               /* owned */
    struct scripts desired;  /* none if dropped */
    struct scripts fallback; /* none unless the section is guarded */
    char *applied;           /* owned; reverts the kernel's state; NULL = none */
    struct section *parent;  /* NULL unless the section is a child */
    struct tt_map *children; /* owned; name -> struct section; NULL = none */
    bool uses_fallback;      /* unused in a child */
};
struct ruleset {
    char table[NAME_MAX_SIZE];
    char *base;              /* owned */
    struct tt_map *sections; /* owned; key -> struct section */
    struct tt_list changed;  /* sections awaiting commit */
    struct tt_list rejected; /* sections whose desired rules nftables rejected */
    uint64_t helper_ns;      /* see ruleset_helper_cpu_ns */
    bool is_in_sync;         /* the kernel's table matches `applied` */
    bool has_drift;          /* see ruleset_take_drift */
    struct table_monitor monitor;
};

static void set_scripts(struct scripts *scripts, const struct ruleset_scripts *from)
{
    tt_free(scripts->add);
    tt_free(scripts->remove);
    scripts->add = from != NULL ? tt_str_xdup(from->add) : NULL;
    scripts->remove = from != NULL ? tt_str_xdup(from->remove) : NULL;
}

static bool uses_fallback(const struct section *section)
{
    return (section->parent != NULL ? section->parent : section)->uses_fallback;
}

static const struct scripts *scripts_of(const struct section *section)
{
    return uses_fallback(section) ? &section->fallback : &section->desired;
}

/* Returns the next child of `section`, or NULL after the last. Start with *cursor set to 0. */
static struct section *next_child(const struct section *section, size_t *cursor)
{
    struct tt_str key;
    void *child;
    bool exists = section->children != NULL && tt_map_next(section->children, cursor, &key, &child);
    return exists ? child : NULL;
}

static void section_free(void *value)
{
    struct section *section = value;
    tt_list_remove(&section->link);
    tt_map_free(section->children);
    tt_free(section->key);
    set_scripts(&section->desired, NULL);
    set_scripts(&section->fallback, NULL);
    tt_free(section->applied);
    tt_free(section);
}

static void clear_rejection(struct section *section)
{
    tt_list_remove(&section->rejected);
    section->uses_fallback = false;
}

static void mark_changed(struct ruleset *ruleset, struct section *section)
{
    if (tt_list_empty(&section->link)) {
        tt_list_push_back(&ruleset->changed, &section->link);
    }
}

static struct tt_str key_of(const char *kind, struct tt_str name, char out[KEY_SIZE])
{
    int size = snprintf(out, KEY_SIZE, "%s/%.*s", kind, TT_STR_ARG(name));
    TT_ASSERT(size < KEY_SIZE);
    return tt_str(out, (size_t)size);
}

/* Stores the section `key` of `sections` in *ret_section, and creates it if necessary. */
static int ensure_section(struct tt_map *sections, struct tt_str key, struct section **ret_section,
                          struct tt_err *err)
{
    struct section *section = tt_map_get(sections, key);
    if (section == NULL) {
        section = TT_NEW(struct section);
        section->key = tt_str_xdup(key);
        tt_list_init(&section->link);
        tt_list_init(&section->rejected);
        int r = tt_map_set(sections, key, section, err);
        if (r != TT_OK) {
            section_free(section);
            return TT_WRAP(err, r, "add a section to the nftables ruleset");
        }
    }
    *ret_section = section;
    return TT_OK;
}

static void set_desired(struct ruleset *ruleset, struct section *section,
                        const struct ruleset_scripts *desired,
                        const struct ruleset_scripts *fallback)
{
    /* A rejected section stays rejected until a retry succeeds, so that a tenant who keeps
     * changing it does not cause a search each time. */
    const char *current = scripts_of(section)->add;
    const struct ruleset_scripts *next = uses_fallback(section) ? fallback : desired;
    if (current == NULL || next == NULL || !tt_str_eq_c(next->add, current)) {
        mark_changed(ruleset, section);
    }
    set_scripts(&section->desired, desired);
    set_scripts(&section->fallback, fallback);
}

int ruleset_put_guarded(struct ruleset *ruleset, const char *kind, struct tt_str name,
                        const struct ruleset_scripts *desired,
                        const struct ruleset_scripts *fallback, struct tt_err *err)
{
    char text[KEY_SIZE];
    struct section *section = NULL;
    int r = ensure_section(ruleset->sections, key_of(kind, name, text), &section, err);
    if (r == TT_OK) {
        set_desired(ruleset, section, desired, fallback);
    }
    return r;
}

int ruleset_put_child(struct ruleset *ruleset, const struct ruleset_child *child,
                      const struct ruleset_scripts *desired, const struct ruleset_scripts *fallback,
                      struct tt_err *err)
{
    char text[KEY_SIZE];
    struct section *parent = NULL, *section = NULL;
    int r =
        ensure_section(ruleset->sections, key_of(child->kind, child->parent, text), &parent, err);
    if (r != TT_OK) {
        return r;
    }
    if (parent->desired.add == NULL) {
        const struct ruleset_scripts empty = {TT_STR(""), TT_STR("")};
        set_desired(ruleset, parent, &empty, &empty);
    }
    if (parent->children == NULL) {
        parent->children = tt_map_new(SECTIONS_MAX, section_free);
    }
    r = ensure_section(parent->children, child->name, &section, err);
    if (r == TT_OK) {
        section->parent = parent;
        set_desired(ruleset, section, desired, fallback);
    }
    return r;
}

int ruleset_put(struct ruleset *ruleset, const char *kind, struct tt_str name, struct tt_str add,
                struct tt_str remove, struct tt_err *err)
{
    const struct ruleset_scripts desired = {add, remove};
    return ruleset_put_guarded(ruleset, kind, name, &desired, NULL, err);
}

void ruleset_drop(struct ruleset *ruleset, const char *kind, struct tt_str name)
{
    char text[KEY_SIZE];
    struct section *section = tt_map_get(ruleset->sections, key_of(kind, name, text));
    if (section == NULL) {
        return;
    }
    struct section *child;
    for (size_t cursor = 0; (child = next_child(section, &cursor)) != NULL;) {
        set_desired(ruleset, child, NULL, NULL);
    }
    set_desired(ruleset, section, NULL, NULL);
    clear_rejection(section);
}

void ruleset_drop_child(struct ruleset *ruleset, const struct ruleset_child *child)
{
    char text[KEY_SIZE];
    const struct section *parent =
        tt_map_get(ruleset->sections, key_of(child->kind, child->parent, text));
    struct section *section = parent != NULL && parent->children != NULL
                                  ? tt_map_get(parent->children, child->name)
                                  : NULL;
    if (section != NULL) {
        set_desired(ruleset, section, NULL, NULL);
    }
}

/* ---- commit ---- */

static int run_with(struct nft_ctx *nft, const char *commands, struct tt_err *err)
{
    if (nft_ctx_buffer_error(nft) != 0 || nft_ctx_buffer_output(nft) != 0) {
        return TT_FAIL(err, TT_ENOMEM, "failed to initialize nftables");
    }
    if (nft_run_cmd_from_buffer(nft, commands) == 0) {
        return TT_OK;
    }
    struct tt_str rest = tt_str_c(nft_ctx_get_error_buffer(nft));
    struct tt_str line = TT_STR("");
    TT_IGNORE(tt_str_cut(&rest, '\n', &line)); /* the message may be empty */
    return TT_FAIL(err, TT_EIO, "nftables: %.*s", TT_STR_ARG(line));
}

struct transaction {
    const char *commands;
    bool is_dry;
    struct tt_err *err;
    int code;
    uint64_t cpu_ns;
};

/* Reports whether libnftables can open a socket that `select` accepts. */
static bool has_low_descriptors(void)
{
    int limit = getdtablesize(), count = 0;
    for (int fd = 0; fd < FD_SETSIZE && fd < limit && count < FREE_DESCRIPTORS_MIN; fd++) {
        count += fcntl(fd, F_GETFD) < 0;
    }
    return count == FREE_DESCRIPTORS_MIN;
}

/* Runs a transaction in a temporary nft context. A long-lived context would cache the kernel's
 * rules (at least 0.7 MiB) and still reread them for each change. */
static int run_transaction(const struct transaction *txn)
{
    if (!has_low_descriptors()) {
        return TT_FAIL(txn->err, TT_EUNAVAILABLE,
                       "nftables needs a new thread or free file descriptors below %d", FD_SETSIZE);
    }
    struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
    if (nft == NULL) {
        return TT_FAIL(txn->err, TT_ENOMEM, "failed to initialize nftables");
    }
    nft_ctx_set_dry_run(nft, txn->is_dry);
    int r = run_with(nft, txn->commands, txn->err);
    nft_ctx_free(nft);
    return r;
}

/* Runs a transaction with its own descriptor table, in which the low numbers are free. */
static void *helper_main(void *ctx)
{
    struct transaction *txn = ctx;
    sigset_t all;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, NULL); /* libuv's handler writes to a descriptor */
    if (close_range(STDERR_FILENO + 1, UINT32_MAX, CLOSE_RANGE_UNSHARE) != 0 &&
        unshare(CLONE_FILES) == 0) { /* close_range requires Linux 5.9 */
        for (int fd = STDERR_FILENO + 1; fd < FD_SETSIZE; fd++) {
            (void)close(fd); /* may not be open */
        }
    }
    txn->code = run_transaction(txn);
    txn->cpu_ns = tt_clock_thread_ns();
    return NULL;
}

/* Runs `commands` in a helper thread, and waits for it. libnftables terminates the process if it
 * cannot open its socket, or if that descriptor is not below FD_SETSIZE (ADR 0776). */
static int run(struct ruleset *ruleset, const struct tt_buf *commands, bool is_dry,
               struct tt_err *err)
{
    if (!tt_buf_ok(commands)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the nftables ruleset exceeds the size limit");
    }
    if (commands->len == 0) {
        return TT_OK;
    }
    struct transaction txn = {.commands = commands->ptr, .is_dry = is_dry, .err = err};
    pthread_t helper;
    if (pthread_create(&helper, NULL, helper_main, &txn) != 0) {
        return run_transaction(&txn); /* a node without free PIDs must still update its rules */
    }
    (void)pthread_join(helper, NULL); /* cannot fail for a joinable thread */
    ruleset->helper_ns += txn.cpu_ns;
    return txn.code;
}

static void write_script(const char *script, struct tt_buf *commands)
{
    tt_buf_c(commands, script != NULL ? script : "");
}

/* Appends the commands that install a section and then its children. */
static void write_add(const struct section *section, struct tt_buf *commands)
{
    const struct section *child;
    write_script(scripts_of(section)->add, commands);
    for (size_t cursor = 0; (child = next_child(section, &cursor)) != NULL;) {
        write_script(scripts_of(child)->add, commands);
    }
}

/* Appends the commands that remove the children of a section and then the section. */
static void write_remove(const struct section *section, struct tt_buf *commands)
{
    const struct section *child;
    for (size_t cursor = 0; (child = next_child(section, &cursor)) != NULL;) {
        write_script(child->applied, commands);
    }
    write_script(section->applied, commands);
}

static void write_all(struct ruleset *ruleset, struct tt_buf *commands)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    tt_buf_printf(commands, "add table ip %s\ndelete table ip %s\nadd table ip %s\n%s",
                  ruleset->table, ruleset->table, ruleset->table, ruleset->base);
    tt_buf_printf(commands, "add chain ip %s " TABLE_CANARY "\n", ruleset->table);
    tt_buf_printf(commands, "add rule ip %s " TABLE_CANARY " return\n", ruleset->table);
    while (tt_map_next(ruleset->sections, &cursor, &key, &value)) {
        write_add(value, commands);
    }
}

/* Calls `write` for the changed sections, except for children whose parent has also changed. */
static void write_changes(struct ruleset *ruleset,
                          void (*write)(const struct section *section, struct tt_buf *commands),
                          struct tt_buf *commands)
{
    const struct tt_list *head = &ruleset->changed;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct section *section = TT_CONTAINER_OF(node, const struct section, link);
        if (section->parent == NULL || tt_list_empty(&section->parent->link)) {
            write(section, commands);
        }
    }
}

static void set_applied(struct section *section)
{
    const char *remove = scripts_of(section)->remove;
    tt_free(section->applied);
    section->applied = remove != NULL ? tt_xstrdup(remove) : NULL;
}

static void record_applied(struct section *section)
{
    struct section *child;
    set_applied(section);
    for (size_t cursor = 0; (child = next_child(section, &cursor)) != NULL;) {
        set_applied(child);
    }
}

static void mark_applied(struct ruleset *ruleset)
{
    struct tt_list *node;
    while ((node = tt_list_pop_front(&ruleset->changed)) != NULL) {
        struct section *section = TT_CONTAINER_OF(node, struct section, link);
        record_applied(section);
        if (section->desired.add == NULL) {
            TT_AUTO_FREE char *key = TT_TAKE(section->key); /* the map reads it while freeing */
            struct tt_map *owner =
                section->parent != NULL ? section->parent->children : ruleset->sections;
            (void)tt_map_remove(owner, tt_str_c(key)); /* always present */
        }
    }
}

static int replace_table(struct ruleset *ruleset, bool is_dry, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf commands;
    tt_buf_init(&commands, TEXT_MAX);
    write_all(ruleset, &commands);
    int r = run(ruleset, &commands, is_dry, err);
    if (r == TT_OK && !is_dry) {
        table_monitor_reset(&ruleset->monitor);
    }
    return r;
}

/* ---- rejected sections ---- */

static void use_fallbacks(struct section **sections, size_t count, bool value)
{
    for (size_t i = 0; i < count; i++) {
        sections[i]->uses_fallback = value;
    }
}

/* Lists the guarded sections that are not yet rejected, and returns their number. Unchanged ones
 * come first, so that of two conflicting sections the one in the kernel stays. */
static size_t list_suspects(const struct ruleset *ruleset, struct section **out)
{
    size_t count = 0;
    for (int wants_changed = 0; wants_changed < 2; wants_changed++) {
        size_t cursor = 0;
        struct tt_str key;
        void *value;
        while (tt_map_next(ruleset->sections, &cursor, &key, &value)) {
            struct section *section = value;
            if (section->fallback.add != NULL && !section->uses_fallback &&
                tt_list_empty(&section->link) != (wants_changed == 1)) {
                out[count++] = section;
            }
        }
    }
    return count;
}

/* Switches the sections that nftables rejects to their fallbacks. Starts with fallbacks only, and
 * adds desired rules in batches that halve after a failed dry run and double after a successful
 * one. Changes nothing if the guarded sections are not the cause. */
static void reject_sections(struct ruleset *ruleset)
{
    TT_AUTO_FREE struct section **suspects =
        tt_xcalloc(tt_map_count(ruleset->sections) + 1, sizeof *suspects);
    size_t count = list_suspects(ruleset, suspects);
    use_fallbacks(suspects, count, true);
    if (count == 0 || replace_table(ruleset, true, NULL) != TT_OK) {
        use_fallbacks(suspects, count, false);
        return;
    }
    size_t batch = (count + 1) / 2;
    for (size_t at = 0; at < count;) {
        struct tt_err err;
        tt_err_init(&err);
        batch = tt_size_min(batch, count - at);
        use_fallbacks(suspects + at, batch, false);
        int r = replace_table(ruleset, true, &err);
        if (r == TT_EUNAVAILABLE) { /* nftables has not checked these rules */
            use_fallbacks(suspects + at, count - at, false);
            return;
        }
        if (r == TT_OK) {
            at += batch;
            batch *= 2;
            continue;
        }
        use_fallbacks(suspects + at, batch, true);
        if (batch > 1) {
            batch /= 2;
            continue;
        }
        struct section *section = suspects[at++];
        tt_list_push_back(&ruleset->rejected, &section->rejected);
        mark_changed(ruleset, section);
        TT_LOG(TT_LOG_ERROR, "network", "nftables rejected an object's rules; using their fallback",
               TT_F_C("name", section->key), TT_F_ERR(&err));
    }
}

/* Tries the desired rules of a few rejected sections again, each in its own transaction. */
static void retry_rejected(struct ruleset *ruleset)
{
    const struct section *first_failed = NULL;
    for (size_t i = 0; i < RETRIES_MAX && !tt_list_empty(&ruleset->rejected); i++) {
        TT_AUTO_BUF struct tt_buf commands;
        tt_buf_init(&commands, TEXT_MAX);
        struct section *section = TT_CONTAINER_OF(ruleset->rejected.next, struct section, rejected);
        if (section == first_failed) {
            return;
        }
        clear_rejection(section);
        write_remove(section, &commands);
        write_add(section, &commands);
        if (run(ruleset, &commands, false, NULL) == TT_OK) {
            record_applied(section);
        } else {
            section->uses_fallback = true;
            tt_list_push_back(&ruleset->rejected, &section->rejected);
            first_failed = first_failed != NULL ? first_failed : section;
        }
    }
}

static void detect_drift(struct ruleset *ruleset)
{
    if (ruleset->is_in_sync && table_monitor_check(&ruleset->monitor)) {
        ruleset->is_in_sync = false;
        ruleset->has_drift = true;
    }
}

bool ruleset_take_drift(struct ruleset *ruleset)
{
    detect_drift(ruleset);
    bool has_drift = ruleset->has_drift;
    ruleset->has_drift = false;
    return has_drift;
}

int ruleset_commit(struct ruleset *ruleset, struct tt_err *err)
{
    int r = TT_EIO;
    table_monitor_pause(&ruleset->monitor);
    detect_drift(ruleset);
    if (ruleset->is_in_sync) {
        TT_AUTO_BUF struct tt_buf commands;
        tt_buf_init(&commands, TEXT_MAX);
        write_changes(ruleset, write_remove, &commands);
        write_changes(ruleset, write_add, &commands);
        r = run(ruleset, &commands, false, NULL); /* on any error, try a full replacement */
    }
    if (r != TT_OK) {
        r = replace_table(ruleset, false, NULL);
    }
    if (r != TT_OK) {
        reject_sections(ruleset);
        r = replace_table(ruleset, false, err);
    }
    ruleset->is_in_sync = r == TT_OK;
    if (r == TT_OK) {
        mark_applied(ruleset);
        retry_rejected(ruleset);
    }
    table_monitor_resume(&ruleset->monitor);
    return r;
}

uint64_t ruleset_helper_cpu_ns(const struct ruleset *ruleset)
{
    return ruleset->helper_ns;
}

/* ---- other tables ---- */

struct table_search {
    const char *own, *prefix, *chain;
    struct tt_buf *commands;
};

static struct tt_str text_attribute(struct tt_str body, uint16_t type)
{
    struct tt_str text = netlink_find(tt_str_skip(body, sizeof(struct nfgenmsg)), type);
    return text.len > 0 ? tt_str_head(text, text.len - 1) : TT_STR("");
}

static int visit_chain(void *ctx, struct tt_str body)
{
    const struct table_search *search = ctx;
    struct tt_str table = text_attribute(body, NFTA_CHAIN_TABLE);
    if (tt_str_starts(table, tt_str_c(search->prefix)) && !tt_str_eq_c(table, search->own) &&
        tt_str_eq_c(text_attribute(body, NFTA_CHAIN_NAME), search->chain)) {
        TT_LOG(TT_LOG_INFO, "network", "deleting a stale nftables table", TT_F_STR("name", table));
        tt_buf_printf(search->commands, "delete table ip %.*s\n", TT_STR_ARG(table));
    }
    return TT_OK;
}

int ruleset_delete_other_tables(struct ruleset *ruleset, const char *prefix, const char *chain,
                                struct tt_err *err)
{
    const struct nfgenmsg header = {.nfgen_family = NFPROTO_IPV4};
    TT_AUTO_BUF struct tt_buf commands;
    tt_buf_init(&commands, TEXT_MAX);
    struct table_search search = {ruleset->table, prefix, chain, &commands};
    struct netlink netlink;
    int r = netlink_open_netfilter(&netlink, err);
    if (r != TT_OK) {
        return r;
    }
    netlink_begin(&netlink, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETCHAIN, NLM_F_DUMP, &header,
                  sizeof header);
    r = netlink_dump(&netlink, visit_chain, &search, err);
    netlink_close(&netlink);
    return r != TT_OK ? r : run(ruleset, &commands, false, err);
}

/* ---- lifecycle ---- */

struct ruleset *ruleset_new(const char *table, struct tt_str base)
{
    TT_ASSERT(strlen(table) < NAME_MAX_SIZE);
    struct ruleset *ruleset = TT_NEW(struct ruleset);
    memcpy(ruleset->table, table, strlen(table) + 1);
    table_monitor_init(&ruleset->monitor, ruleset->table);
    ruleset->base = tt_str_xdup(base);
    ruleset->sections = tt_map_new(SECTIONS_MAX, section_free);
    tt_list_init(&ruleset->changed);
    tt_list_init(&ruleset->rejected);
    return ruleset;
}

void ruleset_free(struct ruleset *ruleset)
{
    if (ruleset != NULL) {
        tt_map_free(ruleset->sections);
        table_monitor_fini(&ruleset->monitor);
        tt_free(ruleset->base);
        tt_free(ruleset);
    }
}

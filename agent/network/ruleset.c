/* Each section is either clean (the kernel has the desired state) or in the list of changes. A
 * commit runs the removal scripts of all changed sections, then their add scripts. After a failed
 * commit the kernel's state is unknown, so the next commit replaces the table. */
#include "agent/network/ruleset.h"

#include <nftables/libnftables.h>
#include <stdio.h>

#include "base/buf.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/queue.h"

enum { SECTIONS_MAX = 1 << 17, TEXT_MAX = 256 << 20, NAME_MAX_SIZE = 200, KEY_SIZE = 640 };

struct section {
    struct tt_list link; /* in `changed`, or unlinked */
    char *key;           /* owned */
    char *add;           /* owned; desired script; NULL if dropped */
    char *remove;        /* owned; reverts `add`; NULL if dropped */
    char *applied;       /* owned; reverts the kernel's state; NULL = none */
};
struct ruleset {
    char table[NAME_MAX_SIZE];
    char *base;              /* owned */
    struct tt_map *sections; /* owned; key -> struct section */
    struct tt_list changed;  /* sections awaiting commit */
    bool is_in_sync;         /* the kernel's table matches `applied` */
};

static void section_free(void *value)
{
    struct section *section = value;
    tt_free(section->key);
    tt_free(section->add);
    tt_free(section->remove);
    tt_free(section->applied);
    tt_free(section);
}

static void mark_changed(struct ruleset *ruleset, struct section *section)
{
    if (tt_list_empty(&section->link)) {
        tt_list_push_back(&ruleset->changed, &section->link);
    }
}

static void set_desired(struct section *section, char *add, char *remove)
{
    tt_free(section->add);
    tt_free(section->remove);
    section->add = add;
    section->remove = remove;
}

static struct tt_str key_of(const char *kind, struct tt_str name, char out[KEY_SIZE])
{
    int size = snprintf(out, KEY_SIZE, "%s/%.*s", kind, TT_STR_ARG(name));
    TT_ASSERT(size < KEY_SIZE);
    return tt_str(out, (size_t)size);
}

int ruleset_put(struct ruleset *ruleset, const char *kind, struct tt_str name, struct tt_str add,
                struct tt_str remove, struct tt_err *err)
{
    char text[KEY_SIZE];
    struct tt_str key = key_of(kind, name, text);
    struct section *section = tt_map_get(ruleset->sections, key);
    if (section != NULL && section->add != NULL && tt_str_eq_c(add, section->add)) {
        return TT_OK;
    }
    if (section == NULL) {
        section = TT_NEW(struct section);
        section->key = tt_str_xdup(key);
        tt_list_init(&section->link);
        int r = tt_map_set(ruleset->sections, key, section, err);
        if (r != TT_OK) {
            section_free(section);
            return TT_WRAP(err, r, "add a section to the nftables ruleset");
        }
    }
    set_desired(section, tt_str_xdup(add), tt_str_xdup(remove));
    mark_changed(ruleset, section);
    return TT_OK;
}

void ruleset_drop(struct ruleset *ruleset, const char *kind, struct tt_str name)
{
    char text[KEY_SIZE];
    struct section *section = tt_map_get(ruleset->sections, key_of(kind, name, text));
    if (section != NULL) {
        set_desired(section, NULL, NULL);
        mark_changed(ruleset, section);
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

/* Runs `commands` in a temporary nft context. A long-lived context would cache the kernel's rules
 * (at least 0.7 MiB) and still reread them for each change. */
static int run(const struct tt_buf *commands, struct tt_err *err)
{
    if (!tt_buf_ok(commands)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the nftables ruleset exceeds the size limit");
    }
    if (commands->len == 0) {
        return TT_OK;
    }
    struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
    if (nft == NULL) {
        return TT_FAIL(err, TT_ENOMEM, "failed to initialize nftables");
    }
    int r = run_with(nft, commands->ptr, err);
    nft_ctx_free(nft);
    return r;
}

static void write_all(struct ruleset *ruleset, struct tt_buf *commands)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    tt_buf_printf(commands, "add table ip %s\ndelete table ip %s\nadd table ip %s\n%s",
                  ruleset->table, ruleset->table, ruleset->table, ruleset->base);
    while (tt_map_next(ruleset->sections, &cursor, &key, &value)) {
        const struct section *section = value;
        tt_buf_c(commands, section->add != NULL ? section->add : "");
    }
}

static void write_changes(struct ruleset *ruleset, struct tt_buf *commands)
{
    const struct tt_list *head = &ruleset->changed;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct section *section = TT_CONTAINER_OF(node, const struct section, link);
        tt_buf_c(commands, section->applied != NULL ? section->applied : "");
    }
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct section *section = TT_CONTAINER_OF(node, const struct section, link);
        tt_buf_c(commands, section->add != NULL ? section->add : "");
    }
}

static void mark_applied(struct ruleset *ruleset)
{
    struct tt_list *node;
    while ((node = tt_list_pop_front(&ruleset->changed)) != NULL) {
        struct section *section = TT_CONTAINER_OF(node, struct section, link);
        tt_free(section->applied);
        section->applied = section->remove != NULL ? tt_xstrdup(section->remove) : NULL;
        if (section->add == NULL) {
            TT_AUTO_FREE char *key = TT_TAKE(section->key); /* the map reads it while freeing */
            (void)tt_map_remove(ruleset->sections, tt_str_c(key)); /* always present */
        }
    }
}

int ruleset_commit(struct ruleset *ruleset, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf commands;
    tt_buf_init(&commands, TEXT_MAX);
    int r = TT_EIO;
    if (ruleset->is_in_sync) {
        write_changes(ruleset, &commands);
        r = run(&commands, NULL); /* on any error, try a full replacement */
        tt_buf_reset(&commands);
    }
    if (r != TT_OK) {
        write_all(ruleset, &commands);
        r = run(&commands, err);
    }
    ruleset->is_in_sync = r == TT_OK;
    if (r == TT_OK) {
        mark_applied(ruleset);
    }
    return r;
}

/* ---- lifecycle ---- */

struct ruleset *ruleset_new(const char *table, struct tt_str base)
{
    TT_ASSERT(strlen(table) < NAME_MAX_SIZE);
    struct ruleset *ruleset = TT_NEW(struct ruleset);
    memcpy(ruleset->table, table, strlen(table) + 1);
    ruleset->base = tt_str_xdup(base);
    ruleset->sections = tt_map_new(SECTIONS_MAX, section_free);
    tt_list_init(&ruleset->changed);
    return ruleset;
}

void ruleset_free(struct ruleset *ruleset)
{
    if (ruleset != NULL) {
        tt_map_free(ruleset->sections);
        tt_free(ruleset->base);
        tt_free(ruleset);
    }
}

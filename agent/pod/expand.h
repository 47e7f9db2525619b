/* $(NAME) in a container's values, command and arguments → the value of a variable.
 *
 * A pod's author chooses both how often a name stands in a text and how long its value is: a few
 * hundred kilobytes would become terabytes. So each name is looked up once where it stands, and
 * what comes out is bounded for all texts of a container together, by what the kernel lets a
 * program start with.
 * Ownership: results live in the arena, names and values of variables are borrowed until fini.
 * Thread: one. Errors: TT_ETOOLARGE with what is too long. Source: Kubernetes API, Container;
 * execve(2), "Limits on size of arguments and environment". */
#ifndef AGENT_POD_EXPAND_H
#define AGENT_POD_EXPAND_H

#include "agent/runtime/runtime.h"
#include "base/map.h"

enum {
    EXPAND_VARIABLES_MAX = 4096, /* of one container */
    EXPAND_TEXT_MAX = 128 << 10, /* one argument, or NAME=VALUE, with its NUL */
    EXPAND_TOTAL_MAX = 2 << 20,  /* all of them: a quarter of the usual stack */
};
struct expander {
    struct tt_arena *arena; /* borrowed; of what comes out */
    struct tt_map *newest;  /* owned; name → struct rt_env, the last one added */
    size_t left;            /* bytes that variables and words may still have together */
};
void expander_init(struct expander *expander, struct tt_arena *arena);
void expander_fini(struct expander *expander);
/* Makes a variable known to all that is expanded from now on; it hides an earlier one. */
int expander_add(struct expander *expander, const struct rt_env *variable,
                 struct tt_err *err) TT_MUST_USE;
/* No later variable hides it. */
bool expander_is_newest(const struct expander *expander, const struct rt_env *variable);
/* A value: counted when it is added. */
int expander_value(const struct expander *expander, struct tt_str text, const char **ret_text,
                   struct tt_err *err) TT_MUST_USE;
/* A word of the command or an argument. */
int expander_word(struct expander *expander, struct tt_str text, const char **ret_text,
                  struct tt_err *err) TT_MUST_USE;

#endif

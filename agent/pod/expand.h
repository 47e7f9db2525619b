/* Expands $(NAME) references in a container's variables, command and arguments.
 *
 * A pod's author controls both the number of references and the length of each value, so a few
 * hundred kilobytes could expand to terabytes. Expansion is therefore not recursive, and a
 * container's total output is bounded by the kernel's limit for exec. Source: Kubernetes API,
 * Container; execve(2), "Limits on size of arguments and environment".
 *
 * Ownership: results are allocated in the arena; variables are borrowed until expander_fini.
 * Thread: a single thread.
 * Errors: TT_ETOOLARGE, naming what is too long. */
#ifndef AGENT_POD_EXPAND_H
#define AGENT_POD_EXPAND_H

#include "agent/runtime/runtime.h"
#include "base/map.h"

enum {
    EXPAND_VARIABLES_MAX = 4096, /* per container */
    EXPAND_TEXT_MAX = 128 << 10, /* one argument or NAME=VALUE, with its NUL */
    EXPAND_TOTAL_MAX = 2 << 20,  /* total; a quarter of the default stack */
};
struct expander {
    struct tt_arena *arena; /* borrowed; holds the results */
    struct tt_map *newest;  /* owned; name -> latest struct rt_env */
    size_t left;            /* remaining bytes of EXPAND_TOTAL_MAX */
};
void expander_init(struct expander *expander, struct tt_arena *arena);
void expander_fini(struct expander *expander);
/* Defines `variable` for later $(NAME) expansions, shadowing any earlier one with the same name,
 * and counts its size towards the container's total limit. Borrows `variable` until
 * expander_fini. */
int expander_add(struct expander *expander, const struct rt_env *variable,
                 struct tt_err *err) TT_MUST_USE;
/* Reports whether `variable` is the latest definition of its name. */
bool expander_is_newest(const struct expander *expander, const struct rt_env *variable);
/* Expands the $(NAME) references in an environment variable's value into *ret_text. Undefined
 * references stay unchanged, and "$$" becomes "$". Its size counts towards the container's total
 * limit later, in expander_add. */
int expander_value(const struct expander *expander, struct tt_str text, const char **ret_text,
                   struct tt_err *err) TT_MUST_USE;
/* Expands one element of a container's command or arguments into *ret_text, and counts its size
 * towards the container's total limit. Replaces $(NAME) with the variable's value and "$$" with
 * "$"; undefined references stay unchanged. */
int expander_word(struct expander *expander, struct tt_str text, const char **ret_text,
                  struct tt_err *err) TT_MUST_USE;

#endif

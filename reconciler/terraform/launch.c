/* The variables are those that Go's HTTP client and the clouds' SDKs read. */
#include "reconciler/terraform/launch.h"

#include "base/buf.h"

enum { ENV_SIZE_MAX = 64 << 10 };

/* Appends a variable, unless its value is empty. A NUL ends the value, so that it cannot add
 * another variable. */
static void add(struct tt_buf *env, const char *name, struct tt_str value)
{
    if (value.len > 0) {
        tt_buf_printf(env, "%s=%.*s", name, TT_STR_ARG(value));
        tt_buf_char(env, '\0');
    }
}

int tf_launch_prepare(const struct tt_install_options *options, struct tt_arena *arena,
                      struct tf_launch *launch, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf env;
    tt_buf_init(&env, ENV_SIZE_MAX);
    add(&env, "HTTPS_PROXY", tt_str_c(options->proxy));
    add(&env, "HTTP_PROXY", tt_str_c(options->proxy));
    add(&env, "NO_PROXY", tt_str_c(options->no_proxy));
    char *copy = tt_buf_ok(&env) ? tt_arena_alloc(arena, env.len + 1) : NULL;
    if (copy == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the provider's environment is too large");
    }
    memcpy(copy, env.len > 0 ? env.ptr : "", env.len);
    launch->env = tt_str(copy, env.len);
    return TT_OK;
}

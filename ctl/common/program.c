/* Derives the program's name from the file name under which it was started. */
#include "ctl/common/program.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>

#include "base/buf.h"

static const char *file_name(void)
{
#ifdef __linux__
    return program_invocation_short_name;
#else
    return getprogname();
#endif
}

const char *ctl_program_name(void)
{
    return strcmp(file_name(), "kubectl-tutti") == 0 ? "kubectl tutti" : "tuttictl";
}

bool ctl_program_is_completer(void)
{
    return strcmp(file_name(), "kubectl_complete-tutti") == 0;
}

void ctl_program_print(FILE *out, const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf text;
    va_list args;
    ptrdiff_t at;
    tt_buf_init(&text, 16 << 20);
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    struct tt_str rest = tt_buf_view(&text);
    while ((at = tt_str_find_str(rest, TT_STR("tuttictl "))) >= 0) {
        (void)fprintf(out, "%.*s%s ", (int)at, rest.ptr, ctl_program_name());
        rest = tt_str_skip(rest, (size_t)at + strlen("tuttictl "));
    }
    (void)fprintf(out, "%.*s", TT_STR_ARG(rest));
}

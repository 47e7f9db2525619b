/* Looks up the embedded files of the console by their URL path. */
#include "console/assets.h"

#include <string.h>

const struct tt_console_asset *tt_console_asset(const char *path)
{
    for (size_t i = 0; i < console_assets_count; i++) {
        if (strcmp(console_assets[i].path, path) == 0) {
            return &console_assets[i];
        }
    }
    return NULL;
}

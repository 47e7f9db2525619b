/* The plugin ships next to this executable and is copied, so that it stays available while the
 * executable is replaced. The configuration is written last, because it activates the plugin. */
#include "agent/network/plugin_files.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"

#define PLUGIN        "tutti"
#define CONFIGURATION "00-tutti.conflist" /* runtimes use the first file by name */

enum { PATH_SIZE = 1200, PROGRAM_MAX = 64 << 20, PROGRAM_MODE = 0755, CONFIG_MODE = 0600 };

static int read_plugin(struct tt_buf *ret_program, struct tt_err *err)
{
    char path[PATH_SIZE];
    ssize_t size = readlink("/proc/self/exe", path, sizeof path - sizeof "/tutti-cni");
    if (size <= 0) {
        return TT_FAIL_ERRNO(err, errno, "find the directory of this executable");
    }
    path[size] = '\0';
    char *slash = strrchr(path, '/');
    TT_ASSERT(slash != NULL);
    (void)snprintf(slash, sizeof "/tutti-cni", "/tutti-cni");
    int r = tt_file_read(path, PROGRAM_MAX, ret_program, err);
    return r == TT_OK ? r : TT_WRAP(err, r, "read the bundled CNI plugin");
}

/* Writes the executable unless an identical one is already installed. */
static int install_binary(const char *directory, const char *name, const struct tt_buf *program,
                          struct tt_err *err)
{
    char path[PATH_SIZE];
    TT_AUTO_BUF struct tt_buf present = {.ptr = NULL};
    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    if (tt_file_read(path, PROGRAM_MAX, &present, NULL) == TT_OK &&
        tt_str_eq(tt_buf_view(&present), tt_buf_view(program)) && access(path, X_OK) == 0) {
        return TT_OK;
    }
    return tt_file_write_atomic(path, tt_buf_view(program), PROGRAM_MODE, err);
}

static int install_binaries(const char *directory, struct tt_err *err)
{
    char loopback[PATH_SIZE];
    TT_AUTO_BUF struct tt_buf program = {.ptr = NULL};
    (void)snprintf(loopback, sizeof loopback, "%s/loopback", directory);
    int r = read_plugin(&program, err);
    if (r == TT_OK) {
        r = tt_dir_create(directory, PROGRAM_MODE, err);
    }
    if (r == TT_OK) {
        r = install_binary(directory, PLUGIN, &program, err);
    }
    if (r == TT_OK && !tt_path_exists(loopback)) { /* an existing one works too */
        r = install_binary(directory, "loopback", &program, err);
    }
    return r;
}

int plugin_files_install(const char *plugin_dir, const char *config_dir, const char *socket,
                         struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_json_writer json;
    char path[PATH_SIZE];
    int r = install_binaries(plugin_dir, err);
    if (r == TT_OK) {
        r = tt_dir_create(config_dir, PROGRAM_MODE, err);
    }
    if (r != TT_OK) {
        return r;
    }
    tt_buf_init(&text, 4096);
    tt_json_begin(&json, &text);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "cniVersion", "1.0.0");
    tt_json_c(&json, "name", "tutti");
    tt_json_array(&json, "plugins");
    tt_json_object(&json, NULL);
    tt_json_c(&json, "type", PLUGIN);
    tt_json_c(&json, "socket", socket);
    tt_json_object(&json, "capabilities");
    tt_json_bool(&json, "portMappings", true);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
    tt_json_array_end(&json);
    tt_json_object_end(&json);
    (void)snprintf(path, sizeof path, "%s/" CONFIGURATION, config_dir);
    return tt_file_write_atomic(path, tt_buf_view(&text), CONFIG_MODE, err);
}

bool plugin_files_exist(const char *plugin_dir, const char *config_dir)
{
    char plugin[PATH_SIZE], loopback[PATH_SIZE], config[PATH_SIZE];
    struct stat status;
    (void)snprintf(plugin, sizeof plugin, "%s/" PLUGIN, plugin_dir);
    (void)snprintf(loopback, sizeof loopback, "%s/loopback", plugin_dir);
    (void)snprintf(config, sizeof config, "%s/" CONFIGURATION, config_dir);
    return stat(plugin, &status) == 0 && (status.st_mode & S_IXUSR) != 0 &&
           tt_path_exists(loopback) && tt_path_exists(config);
}

void plugin_files_uninstall(const char *config_dir)
{
    char path[PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/" CONFIGURATION, config_dir);
    (void)unlink(path); /* usually absent */
}

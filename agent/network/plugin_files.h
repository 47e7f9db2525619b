/* Installs the CNI plugin binary and the configuration that makes a container runtime use it.
 *
 * Ownership: arguments are borrowed.
 * Thread: a single thread that may block on files.
 * Errors: file errors, including the path. */
#ifndef AGENT_NETWORK_PLUGIN_FILES_H
#define AGENT_NETWORK_PLUGIN_FILES_H

#include "base/str.h"

/* Installs the CNI plugin (tutti-cni, from this executable's directory) and its configuration in
 * the container runtime's directories. Also installs the plugin as "loopback" if that is missing.
 * `socket` is the path of the CNI server (cni_server.h). */
int plugin_files_install(const char *plugin_dir, const char *config_dir, const char *socket,
                         struct tt_err *err) TT_MUST_USE;
/* Reports whether the files of plugin_files_install exist, and the plugin is executable. */
bool plugin_files_exist(const char *plugin_dir, const char *config_dir);
/* Removes tutti's CNI configuration file from `config_dir`, if it exists, so that the container
 * runtime falls back to its other configurations. The plugin binary is kept. */
void plugin_files_uninstall(const char *config_dir);

#endif

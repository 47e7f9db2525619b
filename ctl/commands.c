/* Lists the command tables. A new file of commands needs one row in TABLES. */
#include "ctl/commands.h"

#include <string.h>

struct table {
    const char *title;                  /* help section; NULL continues the previous one */
    const struct ctl_command *commands; /* terminated by a NULL name */
};

/* Help prints the tables in this order. */
#define TABLES(X)                                                                                  \
    X("Inspecting resources", ctl_get_commands)                                                    \
    X(NULL, ctl_describe_commands)                                                                 \
    X(NULL, ctl_explain_commands)                                                                  \
    X(NULL, ctl_logs_commands)                                                                     \
    X(NULL, ctl_session_commands)                                                                  \
    X(NULL, ctl_top_commands)                                                                      \
    X(NULL, ctl_kpi_commands)                                                                      \
    X(NULL, ctl_why_commands)                                                                      \
    X(NULL, ctl_console_commands)                                                                  \
    X(NULL, ctl_wait_commands)                                                                     \
    X("Stacks and plans", ctl_plan_commands)                                                       \
    X(NULL, ctl_graph_commands)                                                                    \
    X(NULL, ctl_diff_commands)                                                                     \
    X(NULL, ctl_output_commands)                                                                   \
    X(NULL, ctl_render_commands)                                                                   \
    X(NULL, ctl_rollback_commands)                                                                 \
    X(NULL, ctl_import_containers_commands)                                                        \
    X(NULL, ctl_sync_commands)                                                                     \
    X("Terraform", ctl_terraform_commands)                                                         \
    X(NULL, ctl_import_commands)                                                                   \
    X("Managing resources", ctl_apply_commands)                                                    \
    X(NULL, ctl_edit_commands)                                                                     \
    X(NULL, ctl_delete_commands)                                                                   \
    X(NULL, ctl_rollout_commands)                                                                  \
    X(NULL, ctl_wake_commands)                                                                     \
    X(NULL, ctl_revision_commands)                                                                 \
    X("Workflows", ctl_workflow_create_commands)                                                   \
    X(NULL, ctl_execution_commands)                                                                \
    X(NULL, ctl_worker_commands)                                                                   \
    X(NULL, ctl_execution_list_commands)                                                           \
    X(NULL, ctl_history_commands)                                                                  \
    X(NULL, ctl_flow_commands)                                                                     \
    X(NULL, ctl_workflow_import_commands)                                                          \
    X(NULL, ctl_workflow_commands)                                                                 \
    X("Events", ctl_publish_commands)                                                              \
    X(NULL, ctl_inspect_commands)                                                                  \
    X("Cost", ctl_cost_import_commands)                                                            \
    X(NULL, ctl_waste_commands)                                                                    \
    X(NULL, ctl_cost_commands)                                                                     \
    X("Compliance", ctl_compliance_commands)                                                       \
    X(NULL, ctl_policy_test_commands)                                                              \
    X("Cluster management", ctl_cluster_commands)                                                  \
    X(NULL, ctl_check_commands)                                                                    \
    X(NULL, ctl_doctor_commands)                                                                   \
    X(NULL, ctl_member_commands)                                                                   \
    X(NULL, ctl_backup_commands)                                                                   \
    X(NULL, ctl_encryption_commands)                                                               \
    X(NULL, ctl_resume_commands)                                                                   \
    X("Audit", ctl_audit_verify_commands)                                                          \
    X(NULL, ctl_audit_commands)                                                                    \
    X("Sites", ctl_site_commands)                                                                  \
    X(NULL, ctl_site_join_commands)                                                                \
    X("Certificates and credentials", ctl_invite_commands)                                         \
    X(NULL, ctl_user_join_commands)                                                                \
    X(NULL, ctl_pki_commands)                                                                      \
    X(NULL, ctl_rotate_ca_commands)                                                                \
    X(NULL, ctl_identity_commands)                                                                 \
    X(NULL, ctl_join_commands)                                                                     \
    X(NULL, ctl_rotate_commands)                                                                   \
    X(NULL, ctl_access_key_commands)                                                               \
    X("Client configuration", ctl_login_commands)                                                  \
    X(NULL, ctl_kubeconfig_commands)                                                               \
    X(NULL, ctl_completion_commands)

#define DECLARE(title, commands) extern const struct ctl_command commands[];
TABLES(DECLARE)

#define ROW(title, commands) {title, commands},
static const struct table tables[] = {TABLES(ROW)};
enum { TABLE_COUNT = sizeof tables / sizeof tables[0] };

/* Returns the number of arguments that spell the name, or 0. */
static int match(const char *name, int argc, char **argv)
{
    if (name == NULL || argc == 0) {
        return 0;
    }
    size_t size = strlen(argv[0]);
    if (strncmp(name, argv[0], size) != 0) {
        return 0;
    }
    if (name[size] == '\0') {
        return 1;
    }
    return argc > 1 && name[size] == ' ' && strcmp(name + size + 1, argv[1]) == 0 ? 2 : 0;
}

const struct ctl_command *ctl_commands_find(int argc, char **argv, int *ret_used)
{
    const struct ctl_command *found = NULL; /* "events publish" takes precedence over "events" */
    for (size_t t = 0; t < TABLE_COUNT; t++) {
        for (const struct ctl_command *c = tables[t].commands; c->name != NULL; c++) {
            int used = match(c->name, argc, argv);
            if (used == 0) {
                used = match(c->alias, argc, argv);
            }
            if (used > (found != NULL ? *ret_used : 0)) {
                *ret_used = used;
                found = c;
            }
        }
    }
    return found;
}

const struct ctl_command *ctl_commands_at(size_t index)
{
    for (size_t t = 0; t < TABLE_COUNT; t++) {
        for (const struct ctl_command *c = tables[t].commands; c->name != NULL; c++) {
            if (index-- == 0) {
                return c;
            }
        }
    }
    return NULL;
}

/* tools/reference.py needs at least two spaces between the name and the summary. */
static void print_command(const struct ctl_command *command, FILE *out)
{
    (void)fprintf(out, "  %-24s  %s\n", command->name, command->summary);
}

void ctl_commands_print(FILE *out)
{
    for (size_t t = 0; t < TABLE_COUNT; t++) {
        if (tables[t].title != NULL) {
            (void)fprintf(out, "\n%s:\n", tables[t].title);
        }
        for (const struct ctl_command *c = tables[t].commands; c->name != NULL; c++) {
            print_command(c, out);
        }
    }
}

size_t ctl_commands_family(const char *word, FILE *out)
{
    size_t size = strlen(word);
    size_t count = 0;
    for (size_t t = 0; t < TABLE_COUNT; t++) {
        for (const struct ctl_command *c = tables[t].commands; c->name != NULL; c++) {
            bool belongs = strncmp(c->name, word, size) == 0 && c->name[size] == ' ';
            count += belongs;
            if (belongs && out != NULL) {
                print_command(c, out);
            }
        }
    }
    return count;
}

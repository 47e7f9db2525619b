/* tuttictl completion and options.
 *
 * The shell scripts contain no command names: they run `tuttictl __complete WORD…`, which derives
 * the candidates for the last word from the command tables and from the cluster. The output has the
 * format that kubectl expects from a plugin: one "CANDIDATE<tab>DESCRIPTION" per line, and then
 * ":4", or ":0" if the shell should complete file names. A failed request yields no candidates. */
#include <ctype.h>

#include "ctl/commands.h"
#include "ctl/common/targets.h"
#include "lib/json/json.h"

enum { TIMEOUT_S = 2 };

static const char BASH[] = "# Completion of tuttictl for bash.\n"
                           "_tuttictl() {\n"
                           "    local words lines line text=${COMP_LINE:0:COMP_POINT}\n"
                           "    read -ra words <<<\"$text\"\n"
                           "    [[ $text == *[[:space:]] ]] && words+=('')\n"
                           "    mapfile -t lines < <(\"${words[0]}\" __complete \"${words[@]:1}\" "
                           "2>/dev/null </dev/null)\n"
                           "    COMPREPLY=()\n"
                           "    for line in \"${lines[@]}\"; do\n"
                           "        line=${line%%$'\\t'*}\n"
                           "        case $line in\n"
                           "        :0) compopt -o default 2>/dev/null ;;\n"
                           "        :*) ;;\n"
                           "        *) COMPREPLY+=(\"${line#*=}\") ;;\n"
                           "        esac\n"
                           "    done\n"
                           "}\n"
                           "complete -F _tuttictl tuttictl\n";
static const char ZSH[] =
    "#compdef tuttictl\n"
    "_tuttictl() {\n"
    "  local -a lines list\n"
    "  lines=(${(f)\"$($words[1] __complete \"${(@)words[2,CURRENT]}\" 2>/dev/null "
    "</dev/null)\"})\n"
    "  if [[ $lines[-1] = :0 ]]; then\n"
    "    compset -P '--*='\n"
    "    _files\n"
    "    return\n"
    "  fi\n"
    "  list=(${${${lines[1,-2]}//:/\\\\:}/$'\\t'/:})\n"
    "  _describe tuttictl list\n"
    "}\n"
    "if [[ $funcstack[1] = _tuttictl ]]; then _tuttictl; else compdef _tuttictl tuttictl; fi\n";
static const char FISH[] =
    "# Completion of tuttictl for fish.\n"
    "function __tuttictl_complete\n"
    "    set -l words (commandline -opc)\n"
    "    set -l word (commandline -ct)\n"
    "    set -l program $words[1]\n"
    "    set -e words[1]\n"
    "    set -l lines ($program __complete $words \"$word\" 2>/dev/null </dev/null)\n"
    "    if test \"$lines[-1]\" = :0\n"
    "        __fish_complete_path \"$word\"\n"
    "    else\n"
    "        string match -v ':*' -- $lines\n"
    "    end\n"
    "end\n"
    "complete -c tuttictl -f -a '(__tuttictl_complete)'\n";

/* The command line before the word that is being completed. */
struct line {
    const struct ctl_command *command; /* NULL until the words name one */
    const struct ctl_option *pending;  /* the option whose value is being completed */
    struct ctl_common common;
    char *words[CTL_WORDS_MAX]; /* positional; the command's name is removed once it is known */
    int word_count;
    struct tt_str word; /* what the user has typed so far */
    struct tt_str lead; /* the part of `word` before the candidate: "deploy/" or "--namespace=" */
};

/* Reports whether a shell reads `word` as one literal argument. Some kinds allow any character in a
 * name, and bash inserts a candidate without quoting it. */
static bool is_literal(struct tt_str word)
{
    for (size_t i = 0; i < word.len; i++) {
        unsigned char c = (unsigned char)word.ptr[i];
        if (!isalnum(c) && (c == '\0' || strchr("-._:@", c) == NULL)) {
            return false;
        }
    }
    return word.len > 0 && isalnum((unsigned char)word.ptr[0]);
}

static void offer(const struct line *line, struct tt_str candidate, const char *description)
{
    if (tt_str_starts(candidate, tt_str_skip(line->word, line->lead.len))) {
        ctl_print("%.*s%.*s%s%s\n", TT_STR_ARG(line->lead), TT_STR_ARG(candidate),
                  description ? "\t" : "", description ? description : "");
    }
}

static const struct ctl_option *option_at(const struct ctl_command *command, size_t index)
{
    const struct ctl_option *own = command != NULL ? command->options : NULL;
    for (; own != NULL && own->name != NULL; own++, index--) {
        if (index == 0) {
            return own;
        }
    }
    bool connects = command == NULL || command->needs_session || command->has_connection_options;
    return connects && ctl_connection_options[index].name ? &ctl_connection_options[index] : NULL;
}

/* Reads an option, and leaves it pending if its value is the next word. */
static void read_option(struct line *line, const char *word, const char **ret_value)
{
    const struct ctl_option *option;
    line->pending = NULL;
    for (size_t i = 0; (option = option_at(line->command, i)) != NULL; i++) {
        if (ctl_option_match(option, word, ret_value)) {
            line->pending = option->kind == TT_OPTION_FLAG ? NULL : option;
            return;
        }
    }
}

static void store_value(struct line *line, const char *value)
{
    for (const struct ctl_option *o = ctl_connection_options; o->name != NULL; o++) {
        if (o == line->pending && o->kind == TT_OPTION_STRING) {
            memcpy((char *)&line->common + o->offset, &value, sizeof value);
        }
    }
    line->pending = NULL;
}

/* Returns false after "--", which is followed by another program's arguments. */
static bool read_line(struct line *line, int argc, char **argv)
{
    for (int i = 0; i < argc; i++) {
        const char *value = argv[i];
        int used = 0;
        if (strcmp(argv[i], "--") == 0 || line->word_count == CTL_WORDS_MAX) {
            return false;
        }
        if (line->pending == NULL && argv[i][0] == '-') {
            read_option(line, argv[i], &value);
        } else if (line->pending == NULL) {
            line->words[line->word_count++] = argv[i];
        }
        if (line->pending != NULL && value != NULL) {
            store_value(line, value);
        }
        if (line->command == NULL) {
            line->command = ctl_commands_find(line->word_count, line->words, &used);
            line->word_count -= used;
        }
    }
    return true;
}

static void offer_commands(const struct line *line)
{
    const struct ctl_command *command;
    for (size_t i = 0; line->word_count < 2 && (command = ctl_commands_at(i)) != NULL; i++) {
        struct tt_str rest = tt_str_c(command->name);
        struct tt_str first;
        (void)tt_str_cut(&rest, ' ', &first);
        bool is_new = true;
        for (size_t k = 0; k < i && rest.len > 0; k++) {
            is_new &= strncmp(ctl_commands_at(k)->name, command->name, first.len + 1) != 0;
        }
        if (line->word_count == 0 && is_new) {
            offer(line, first, rest.len == 0 ? command->summary : NULL);
        } else if (line->word_count == 1 && tt_str_eq_c(first, line->words[0])) {
            offer(line, rest, command->summary);
        }
    }
}

static void offer_options(const struct line *line)
{
    const struct ctl_option *option;
    for (size_t i = 0; (option = option_at(line->command, i)) != NULL; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("--%s", option->name);
        if (option->kind != TT_OPTION_ALIAS) {
            offer(line, tt_str_c(name), option->help);
        }
    }
}

/* Offers the names of the objects of `type`, or the resource types if `type` is empty. */
static void offer_from_cluster(const struct line *line, struct tt_str type)
{
    TT_AUTO(ctl_session) session = NULL;
    TT_AUTO(ctl_resources) resources = NULL;
    CTL_AUTO_RESPONSE struct ctl_response list = {0};
    TT_AUTO_BUF struct tt_buf path;
    const struct ctl_resource *resource = NULL;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    if (ctl_session_open(&line->common, &session, &err) != TT_OK ||
        ctl_resources_load(session, &resources, &err) != TT_OK) {
        return;
    }
    for (size_t i = 0; type.len == 0 && i < ctl_resources_count(resources); i++) {
        offer(line, ctl_resources_at(resources, i)->plural, NULL);
    }
    if (type.len == 0 || ctl_resources_find(resources, type, &resource, &err) != TT_OK) {
        return;
    }
    ctl_resource_path(resource, ctl_session_namespace(session), TT_STR(""), &path);
    if (ctl_get(session, tt_buf_view(&path), &list, &err) != TT_OK) {
        return;
    }
    yyjson_arr_iter items =
        yyjson_arr_iter_with(tt_json_get(yyjson_doc_get_root(list.doc), "items"));
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        struct tt_str name = tt_json_get_str(item, "metadata.name");
        if (is_literal(name)) {
            offer(line, name, NULL);
        }
    }
}

/* Offers a positional argument according to the command's synopsis. Returns true if the argument
 * may be a file instead. */
static bool offer_argument(struct line *line)
{
    const char *usage = line->command->usage + strspn(line->command->usage, "[");
    ptrdiff_t slash = tt_str_find(line->word, '/');
    bool takes_pod = strncmp(usage, "POD", 3) == 0;
    if (!takes_pod && strncmp(usage, "TYPE", 4) != 0) {
        return true;
    }
    if (slash > 0) {
        line->lead = tt_str_head(line->word, (size_t)slash + 1);
        offer_from_cluster(line, tt_str_head(line->word, (size_t)slash));
    } else if (line->word_count == 0) {
        offer_from_cluster(line, tt_str_c(takes_pod ? "pods" : ""));
    } else if (!takes_pod) {
        offer_from_cluster(line, tt_str_c(line->words[0]));
    }
    return false;
}

/* Prints the candidates for `word`. Returns true if the shell should complete file names. */
static bool offer_word(struct line *line, const char *word)
{
    const char *value = NULL;
    if (line->pending == NULL && word[0] == '-' && strchr(word, '=') != NULL) {
        read_option(line, word, &value);
        line->lead = tt_str(word, strcspn(word, "=") + 1);
    }
    if (line->pending != NULL) {
        if (strcmp(line->pending->name, "namespace") != 0) {
            return true;
        }
        offer_from_cluster(line, TT_STR("namespaces"));
    } else if (word[0] == '-') {
        offer_options(line);
    } else if (line->command == NULL) {
        offer_commands(line);
    } else {
        return offer_argument(line);
    }
    return false;
}

void ctl_commands_complete(int argc, char **argv)
{
    const char *word = argc > 0 ? argv[argc - 1] : "";
    struct line line = {.common.timeout_s = TIMEOUT_S, .word = tt_str_c(word), .lead = TT_STR("")};
    bool wants_files = !read_line(&line, argc - 1, argv) || offer_word(&line, word);
    ctl_print(":%d\n", wants_files ? 0 : 4);
}

static int run_completion(const struct ctl_args *args, struct tt_err *err)
{
    static const char *const scripts[][2] = {{"bash", BASH}, {"zsh", ZSH}, {"fish", FISH}};
    for (size_t i = 0; i < sizeof scripts / sizeof scripts[0]; i++) {
        if (strcmp(args->words[0], scripts[i][0]) == 0) {
            ctl_print("%s", scripts[i][1]);
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST, "unknown shell \"%s\": use bash, zsh or fish",
                   args->words[0]);
}

static int run_options(const struct ctl_args *args, struct tt_err *err)
{
    (void)args; /* the command has no arguments and cannot fail */
    (void)err;
    ctl_connection_options_print();
    return TT_OK;
}

const struct ctl_command ctl_completion_commands[] = {
    {
        .name = "completion",
        .usage = "bash|zsh|fish",
        .summary = "Print the completion script for a shell.",
        .help =
            "The script completes commands, options, resource types and object names. To complete\n"
            "the kubectl plugin instead, link the executable as kubectl_complete-tutti in "
            "$PATH.\n\n"
            "Examples:\n"
            "  source <(tuttictl completion bash)\n"
            "  source <(tuttictl completion zsh)\n"
            "  tuttictl completion fish | source",
        .args_min = 1,
        .args_max = 1,
        .run = run_completion,
    },
    {
        .name = "options",
        .usage = "",
        .summary = "List the options that select a cluster and credentials.",
        .help =
            "Every command that connects to a cluster accepts these options, before or after its\n"
            "name.",
        .run = run_options,
    },
    {.name = NULL},
};

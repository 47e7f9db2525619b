# tt_embed(target symbol pattern [COMPACT_JSON])
#
# Compiles the files that match `pattern` (relative to the source root, searched recursively) into
# `target`, sorted by file name regardless of their folder. It defines these symbols (base/embed.h):
#
#   const struct tt_embedded_file <symbol>[];
#   const size_t <symbol>_count;
#
# COMPACT_JSON removes the whitespace between JSON tokens and preserves everything else.
function(tt_embed target symbol pattern)
  cmake_parse_arguments(P "COMPACT_JSON" "" "" ${ARGN})
  file(GLOB_RECURSE files CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/${pattern})
  if(NOT files)
    message(FATAL_ERROR "cannot embed ${symbol}: no file matches ${pattern}")
  endif()
  list(SORT files COMPARE FILE_BASENAME)
  tt_embed_files(${target} ${symbol} "${files}" ${P_COMPACT_JSON})
endfunction()

# Embeds a list of absolute paths, which may be outputs of the build, as tt_embed does.
function(tt_embed_files target symbol files compact_json)
  set(generated ${CMAKE_BINARY_DIR}/embedded/${symbol}.c)
  set(script ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/embed_files.cmake)
  add_custom_command(OUTPUT ${generated}
    COMMAND ${CMAKE_COMMAND} -DOUT=${generated} -DSYMBOL=${symbol} -DCOMPACT_JSON=${compact_json}
      "-DFILES=${files}" -P ${script}
    DEPENDS ${files} ${script} VERBATIM)
  target_sources(${target} PRIVATE ${generated})
endfunction()

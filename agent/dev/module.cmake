# Embeds the executable of the pause image. It runs in an empty container, so it is compiled for the
# target without the project's flags, sanitizers or C runtime.
set(pause ${CMAKE_BINARY_DIR}/embedded/pause)
set(pause_source ${CMAKE_CURRENT_LIST_DIR}/pause/main.c)
add_custom_command(OUTPUT ${pause}
  COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/embedded
  COMMAND ${CMAKE_C_COMPILER} "$<$<BOOL:${CMAKE_SYSROOT}>:--sysroot=${CMAKE_SYSROOT}>"
    -Os -s -static -nostartfiles -fno-stack-protector -Wl,-e,pause_start,--build-id=none,-z,norelro
    -o ${pause} ${pause_source}
  DEPENDS ${pause_source} COMMAND_EXPAND_LISTS VERBATIM)
tt_embed_files(${target} dev_pause_files "${pause}" FALSE)

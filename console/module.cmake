# Bundles the console and embeds it (bundle.py). The build fails if a size budget is exceeded.
find_program(TT_ESBUILD esbuild REQUIRED)
set(root ${CMAKE_SOURCE_DIR}/console)
file(GLOB_RECURSE inputs CONFIGURE_DEPENDS ${root}/*.ts ${root}/*.tsx ${root}/*.css ${root}/*.svg)
set(generated ${CMAKE_BINARY_DIR}/embedded/console_assets.c)
add_custom_command(OUTPUT ${generated}
  COMMAND Python3::Interpreter -B ${root}/bundle.py ${TT_ESBUILD} ${CMAKE_BINARY_DIR}/console ${generated}
  DEPENDS ${inputs} ${root}/bundle.py VERBATIM)
target_sources(${target} PRIVATE ${generated})

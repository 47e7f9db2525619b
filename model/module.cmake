# Embeds the schema files in one generated C file. They are sorted by file name, whatever their
# folder, because that order determines the order of discovery responses.
file(GLOB_RECURSE schemas CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/model/*.json)
list(SORT schemas COMPARE FILE_BASENAME)
set(generated ${CMAKE_BINARY_DIR}/model/schema/builtin_schemas.c)
set(script ${CMAKE_SOURCE_DIR}/model/schema/embed.cmake)
add_custom_command(OUTPUT ${generated}
  COMMAND ${CMAKE_COMMAND} -DOUT=${generated} "-DFILES=${schemas}" -P ${script}
  DEPENDS ${schemas} ${script} VERBATIM)
target_sources(${target} PRIVATE ${generated})

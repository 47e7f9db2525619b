# tuttictl-static: tuttictl without shared libraries (ADR 0312). The target exists only if
# TT_YYJSON_SOURCE is the directory of yyjson.c, because Debian has no static library of yyjson.
if(NOT TT_YYJSON_SOURCE)
  return()
endif()

add_library(yyjson_static STATIC EXCLUDE_FROM_ALL ${TT_YYJSON_SOURCE}/yyjson.c)
set_target_properties(yyjson_static PROPERTIES INTERPROCEDURAL_OPTIMIZATION OFF)
target_compile_options(yyjson_static PRIVATE -g0 -fstack-protector-strong
  -ffile-prefix-map=${TT_YYJSON_SOURCE}=yyjson)

# Name the archives by file, because their targets would add the shared libraries.
set(archives)
set(pending ctl)
while(pending)
  list(POP_FRONT pending folder)
  tt_target_name(${folder} library)
  list(APPEND archives $<TARGET_FILE:${library}>)
  get_target_property(folders ${library} TT_FOLDERS)
  if(folders)
    list(APPEND pending ${folders})
  endif()
endwhile()
list(REMOVE_DUPLICATES archives)

add_executable(tuttictl-static EXCLUDE_FROM_ALL ctl/main.c ctl/static/main.c base/os.c)
add_dependencies(tuttictl-static tt_ctl)
set_target_properties(tuttictl-static PROPERTIES LINK_DEPENDS "${archives}")
target_compile_definitions(tuttictl-static PRIVATE TT_PORTABLE)
target_link_options(tuttictl-static PRIVATE -static-pie -Wl,--gc-sections)
target_link_libraries(tuttictl-static PRIVATE tt_flags -Wl,--start-group ${archives} -Wl,--end-group
  yyjson_static -lssl -lcrypto -lnghttp2 -lllhttp -lprotobuf-c -luv_a -lyaml -lz -lm)

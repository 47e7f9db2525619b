# Functions that turn the folders of the source tree into libraries, programs and unit tests.

add_custom_target(unit_tests)

# Sets `out` to the target of a folder: lib/json becomes tt_lib_json.
function(tt_target_name dir out)
  string(REPLACE "/" "_" name "tt_${dir}")
  set(${out} ${name} PARENT_SCOPE)
endfunction()

# Links `target` against the libraries of the given folders.
function(tt_link target)
  foreach(dep ${ARGN})
    tt_target_name(${dep} dep_target)
    if(NOT TARGET ${dep_target})
      message(FATAL_ERROR "${target} depends on ${dep}, which is not a library listed before it in "
        "tests/lint/layers.txt")
    endif()
    target_link_libraries(${target} PUBLIC ${dep_target})
  endforeach()
endfunction()

# Links the library of a folder against third-party libraries.
function(tt_third_party dir)
  tt_target_name(${dir} target)
  target_link_libraries(${target} PUBLIC ${ARGN})
endfunction()

# Includes the precompiled headers in every source of `target` (ADR 0302). Parsing them takes longer
# than compiling a typical source. The dev preset does without, so it detects a missing #include.
function(tt_precompile target)
  if(NOT TT_PRECOMPILE)
    return()
  endif()
  if(target STREQUAL "tt_base")
    target_precompile_headers(${target} PRIVATE <openssl/ssl.h> <yyjson.h>)
  else()
    target_precompile_headers(${target} REUSE_FROM tt_base)
    target_compile_options(${target} PRIVATE -fPIC) # must match tt_base; programs default to -fPIE
  endif()
endfunction()

# Sets `out` to the C files below `root`/`dir`, except those of a library nested in `dir`.
function(tt_glob_sources root dir out)
  file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE ${root} ${root}/${dir}/*.c)
  foreach(layer ${TT_LAYERS})
    if(layer MATCHES "^${dir}/")
      list(FILTER files EXCLUDE REGEX "^${layer}/")
    endif()
  endforeach()
  list(TRANSFORM files PREPEND ${root}/)
  set(${out} ${files} PARENT_SCOPE)
endfunction()

# Adds one test program for each *_test.c below tests/unit/`dir`. The other C files there are helpers
# that these tests share. The test unit/a/b_test is built by the target a_b_test.
function(tt_unit_tests dir library)
  tt_glob_sources(${CMAKE_SOURCE_DIR}/tests/unit ${dir} tests)
  set(helpers ${tests})
  list(FILTER tests INCLUDE REGEX "_test\\.c$")
  list(FILTER helpers EXCLUDE REGEX "_test\\.c$")
  if(helpers)
    add_library(${library}_tests STATIC EXCLUDE_FROM_ALL ${helpers})
    target_link_libraries(${library}_tests PRIVATE tt_flags PUBLIC ${library} PkgConfig::cmocka)
    tt_precompile(${library}_tests)
    set(library ${library}_tests)
  endif()
  foreach(source ${tests})
    file(RELATIVE_PATH name ${CMAKE_SOURCE_DIR}/tests/unit ${source})
    string(REGEX REPLACE "\\.c$" "" name ${name})
    string(REPLACE "/" "_" target ${name})
    add_executable(${target} ${source})
    target_link_libraries(${target} PRIVATE tt_flags ${library} PkgConfig::cmocka)
    tt_precompile(${target})
    file(STRINGS ${source} counts_steps REGEX "^#include \"tests/support/steps.h\"")
    if(counts_steps)
      foreach(function memchr memcmp memmem strlen strtod tt_str_eq_nocase)
        target_link_options(${target} PRIVATE -Wl,--wrap=${function})
      endforeach()
    endif()
    file(STRINGS ${source} mocks REGEX "^__typeof__.* __wrap_")
    string(REGEX MATCHALL "__wrap_[a-z_]+" mocks "${mocks}")
    list(TRANSFORM mocks REPLACE "__wrap_" "-Wl,--wrap=")
    target_link_options(${target} PRIVATE ${mocks})
    set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
    add_dependencies(unit_tests ${target})
    add_test(NAME unit/${name} COMMAND ${target} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    set_tests_properties(unit/${name} PROPERTIES LABELS unit TIMEOUT 600)
    if(TT_SANITIZE STREQUAL "thread")
      # The interceptor checks the whole haystack, which makes a loop over matches quadratic.
      set_tests_properties(unit/${name} PROPERTIES ENVIRONMENT
        "TSAN_OPTIONS=intercept_memmem=0 suppressions=${CMAKE_SOURCE_DIR}/tests/support/tsan.txt")
    endif()
  endforeach()
endfunction()

# Adds the library of a folder and its unit tests. An optional module.cmake in the folder can add
# generated sources to ${target}.
function(tt_module dir)
  tt_target_name(${dir} target)
  tt_glob_sources(${CMAKE_SOURCE_DIR} ${dir} sources)
  list(FILTER sources EXCLUDE REGEX "/main\\.c$")
  if(NOT sources)
    return()
  endif()
  add_library(${target} STATIC ${sources})
  set_target_properties(${target} PROPERTIES TT_FOLDERS "${ARGN}")
  target_link_libraries(${target} PRIVATE tt_flags)
  target_include_directories(${target} PUBLIC ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  tt_link(${target} ${ARGN})
  tt_precompile(${target})
  include(${CMAKE_SOURCE_DIR}/${dir}/module.cmake OPTIONAL)
  if(NOT TT_FUZZ)
    tt_unit_tests(${dir} ${target})
  endif()
endfunction()

# Adds a library for each line "folder: dependencies" of the layers file.
function(tt_modules path)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
  file(STRINGS ${path} lines REGEX "^[a-z][a-z0-9_/]*:[^*]*$")
  list(TRANSFORM lines REPLACE ":.*" "" OUTPUT_VARIABLE TT_LAYERS)
  foreach(line ${lines})
    string(REGEX MATCHALL "[^: ]+" folders "${line}")
    tt_module(${folders})
  endforeach()
endfunction()

# Builds the generated protobuf code as its own target, with relaxed warnings.
function(tt_proto_module dir)
  file(GLOB protos CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/${dir}/*.proto)
  set(generated)
  foreach(proto ${protos})
    get_filename_component(name ${proto} NAME_WE)
    set(out ${CMAKE_BINARY_DIR}/${dir}/${name}.pb-c)
    add_custom_command(OUTPUT ${out}.c ${out}.h
      COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/${dir}
      COMMAND ${TT_PROTOC} --proto_path=${CMAKE_SOURCE_DIR} --c_out=${CMAKE_BINARY_DIR} ${dir}/${name}.proto
      WORKING_DIRECTORY ${CMAKE_SOURCE_DIR} DEPENDS ${proto} VERBATIM)
    list(APPEND generated ${out}.c ${out}.h)
  endforeach()
  tt_target_name(${dir} target)
  add_library(${target} STATIC ${generated})
  set_target_properties(${target} PROPERTIES C_CLANG_TIDY "")
  target_compile_options(${target} PRIVATE -w -Ulinux)
  target_include_directories(${target} SYSTEM PUBLIC ${CMAKE_BINARY_DIR})
  target_link_libraries(${target} PUBLIC PkgConfig::protobufc)
endfunction()

# Links an allocator that replaces malloc, except in sanitizer builds, which have their own.
function(tt_allocator target library)
  if(library AND NOT TT_SANITIZE)
    target_compile_definitions(${target} PRIVATE TT_MIMALLOC)
    target_link_libraries(${target} PRIVATE -Wl,--push-state,--no-as-needed ${library} -Wl,--pop-state)
  endif()
endfunction()

function(tt_program name main)
  cmake_parse_arguments(P "" "ALLOCATOR" "DEPS" ${ARGN})
  add_executable(${name} ${main})
  target_link_libraries(${name} PRIVATE tt_flags)
  tt_link(${name} ${P_DEPS})
  # Packages bundle the libraries that some distributions lack (tools/release.sh).
  set_target_properties(${name} PROPERTIES BUILD_RPATH "$ORIGIN/../lib/tutti")
  target_link_options(${name} PRIVATE -Wl,--disable-new-dtags) # also applies to indirect dependencies
  tt_allocator(${name} "${P_ALLOCATOR}")
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
endfunction()

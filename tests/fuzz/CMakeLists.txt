# One program for each *_fuzz.c, with its seed inputs in corpus/<name>/.
#
# In the fuzz preset (clang) the programs use libFuzzer, and the tests run each for ten seconds. For a
# longer run: build/fuzz/fuzz/<name> -max_total_time=3600 CORPUS_DIR
# In the other presets replay.c takes the place of libFuzzer.
add_custom_target(fuzzers)
add_library(fuzz_replay OBJECT EXCLUDE_FROM_ALL replay.c)
target_link_libraries(fuzz_replay PRIVATE tt_flags tt_base)

# Writes the string literals that match LITERAL, in the lines that match LINE, to dictionary/NAME.inc.
function(fuzz_dictionary name line literal)
  execute_process(COMMAND grep -rhE --include=*.[ch] "${line}" api model reconciler store
    COMMAND grep -oE "\"${literal}\"" COMMAND env LC_ALL=C sort -u COMMAND sed "s/$/,/"
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE words COMMAND_ERROR_IS_FATAL ANY)
  file(CONFIGURE OUTPUT dictionary/${name}.inc CONTENT "${words}")
endfunction()
fuzz_dictionary(keys "(dev|io)/" "[a-z.-]*(tutti.dev|kubernetes.io|k8s.io)/[a-zA-Z.-]+")
fuzz_dictionary(conditions "ondition|CONDITION|target|\"(True|False)\"" "[A-Z][a-z][A-Za-z]+")

file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_fuzz.c)
foreach(fuzzer ${fuzzers})
  get_filename_component(name ${fuzzer} NAME_WE)
  add_executable(${name} ${fuzzer})
  # The libraries are static, so a program contains only what it calls.
  target_link_libraries(${name} PRIVATE tt_flags tt_server tt_agent)
  tt_precompile(${name})
  if(name MATCHES "^controllers_")
    target_link_libraries(${name} PRIVATE PkgConfig::cmocka) # for the unit tests' world
    target_include_directories(${name} PRIVATE ${PROJECT_BINARY_DIR})
  endif()
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/fuzz)
  add_dependencies(fuzzers ${name})
  file(GLOB seeds CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name}/*)
  if(TT_FUZZ)
    target_compile_options(${name} PRIVATE -fsanitize=fuzzer)
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    # libFuzzer writes new inputs to the first directory.
    set(directories ${CMAKE_BINARY_DIR}/fuzz/${name}.found)
    file(MAKE_DIRECTORY ${directories})
    set(crashes ${directories}/crash-)
    if(seeds)
      list(APPEND directories ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
    endif()
    add_test(NAME fuzz/${name} COMMAND ${name} -max_total_time=10 -rss_limit_mb=2048 -timeout=60
      -artifact_prefix=${crashes} ${directories})
  else()
    target_link_libraries(${name} PRIVATE fuzz_replay)
    add_test(NAME fuzz/${name} COMMAND ${name} ${seeds})
    set_tests_properties(fuzz/${name} PROPERTIES ENVIRONMENT TT_FUZZ_COVERAGE=1)
  endif()
  set_tests_properties(fuzz/${name} PROPERTIES LABELS fuzz TIMEOUT 600)
endforeach()

# An API server without Raft and controllers, for the integration tests of the API.
add_executable(api_testd api_testd.c)
target_link_libraries(api_testd PRIVATE tt_flags tt_api_routes)
set_target_properties(api_testd PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Libraries for LD_PRELOAD. Other programs load them too, so they have no sanitizers.
foreach(name stall crash)
  add_library(${name} MODULE ${name}.c)
  target_compile_definitions(${name} PRIVATE _GNU_SOURCE)
  target_compile_options(${name} PRIVATE -U_FORTIFY_SOURCE -Wall -Wextra -Werror)
  set_target_properties(${name} PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endforeach()

# Serializes requests and parses responses for the comparison with botocore.
add_executable(aws_codec aws_codec.c)
target_link_libraries(aws_codec PRIVATE tt_flags tt_lib_aws)
set_target_properties(aws_codec PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Fetches from Git repositories without a server.
add_executable(git_fetch git_fetch.c)
target_link_libraries(git_fetch PRIVATE tt_flags tt_reconciler_provider)
set_target_properties(git_fetch PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

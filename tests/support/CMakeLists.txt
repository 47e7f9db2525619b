# An API server without Raft and controllers, for the integration tests of the API.
add_executable(api_testd api_testd.c)
target_link_libraries(api_testd PRIVATE tt_flags tt_api_routes)
set_target_properties(api_testd PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# The library that ./dev test --stall preloads. Other programs load it too, so it has no sanitizers.
add_library(stall MODULE stall.c)
target_compile_definitions(stall PRIVATE _GNU_SOURCE)
target_compile_options(stall PRIVATE -U_FORTIFY_SOURCE -Wall -Wextra -Werror)
set_target_properties(stall PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# An API server without Raft and controllers, for the integration tests of the API.
add_executable(api_testd api_testd.c)
target_link_libraries(api_testd PRIVATE tt_flags tt_api_routes)
set_target_properties(api_testd PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Tests of the web console in headless Chromium: every *_test.py here, as integration/console/NAME.
# The suites share one lock, because a browser keeps a core busy.
file(GLOB suites CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.py)
foreach(suite ${suites})
  string(REPLACE "_test.py" "" name ${suite})
  add_test(NAME integration/console/${name}
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${suite})
  set_tests_properties(integration/console/${name} PROPERTIES LABELS "integration;needs:browser"
    COST 140 RESOURCE_LOCK browser TIMEOUT 1500 SKIP_RETURN_CODE 77
    ENVIRONMENT TUTTI_BUILD=${CMAKE_BINARY_DIR})
endforeach()

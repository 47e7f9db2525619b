# Generates the service models from botocore's data (models.py).
set(TT_BOTOCORE_DATA /usr/lib/python3/dist-packages/botocore/data CACHE PATH "botocore's data folder")
if(NOT EXISTS ${TT_BOTOCORE_DATA}/endpoints.json)
  message(FATAL_ERROR "${TT_BOTOCORE_DATA} is missing. Run ./dev build, which installs python3-botocore.")
endif()
set(generated ${CMAKE_BINARY_DIR}/embedded/aws_models.c)
add_custom_command(OUTPUT ${generated}
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_LIST_DIR}/models.py ${TT_BOTOCORE_DATA} ${generated}
  DEPENDS ${CMAKE_CURRENT_LIST_DIR}/models.py ${TT_BOTOCORE_DATA}/endpoints.json VERBATIM)
target_sources(${target} PRIVATE ${generated})
set_source_files_properties(${generated} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)

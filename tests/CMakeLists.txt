# Each kind of test has its own folder. Unit tests are registered by tt_module.
foreach(kind support sim fuzz integration console bench)
  add_subdirectory(${kind})
endforeach()

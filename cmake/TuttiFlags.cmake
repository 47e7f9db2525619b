# Compiler and linker flags: every warning is an error, and hardening is always on.
include(CheckCCompilerFlag)
set(CMAKE_C_STANDARD 17)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
# With strict aliasing, gcc 12 moves loads of a list head past stores to it (ADR 0032).
add_compile_options(-fno-strict-aliasing)
# char is unsigned on arm64. Members of different architectures must compute the same results.
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
  add_compile_options(-fsigned-char -mbranch-protection=standard)
endif()
set(TT_SANITIZE "" CACHE STRING "address,undefined | thread | empty")
option(TT_SANITIZE_FULL "include the pointer checks of UBSan" OFF)
option(TT_COVERAGE "instrument for coverage" OFF)
option(TT_FUZZ "build the fuzzers (clang, libFuzzer)" OFF)
option(TT_PRECOMPILE "precompile the largest third-party headers" OFF)

# Optional tools that shorten rebuilds. Release builds use the default linker.
find_program(TT_CCACHE ccache)
if(TT_CCACHE AND NOT CMAKE_C_COMPILER_LAUNCHER)
  set(CMAKE_C_COMPILER_LAUNCHER ${TT_CCACHE})
endif()
# Not mold: for some section sizes, version 1.10 never finishes or writes an unloadable program.
find_program(TT_LLD ld.lld)
if(TT_LLD AND CMAKE_BUILD_TYPE STREQUAL "Debug")
  add_link_options(-fuse-ld=lld)
endif()

add_library(tt_flags INTERFACE)
target_include_directories(tt_flags INTERFACE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
target_compile_definitions(tt_flags INTERFACE _GNU_SOURCE)
foreach(flag
    -Wall -Wextra -Wpedantic -Wconversion -Wsign-conversion -Wshadow -Wformat=2 -Wstrict-prototypes -Wmissing-prototypes
    -Wold-style-definition -Wundef -Wcast-qual -Wcast-align=strict -Wpointer-arith -Wwrite-strings -Wvla -Wswitch-enum
    -Wimplicit-fallthrough=5 -Wnull-dereference -Wduplicated-cond -Wduplicated-branches -Wlogical-op
    -fstack-protector-strong -fstack-clash-protection -fcf-protection -ftrivial-auto-var-init=zero)
  string(MAKE_C_IDENTIFIER "TT_HAVE${flag}" have)
  check_c_compiler_flag(${flag} ${have})
  if(${have})
    target_compile_options(tt_flags INTERFACE ${flag})
  endif()
endforeach()
# Warnings are errors only with the reference compilers, because other versions have other warnings.
if((CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 13) OR
   (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 15))
  target_compile_options(tt_flags INTERFACE -Werror)
endif()
if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
  if(TT_SANITIZE STREQUAL "")
    target_compile_options(tt_flags INTERFACE -Wstack-usage=16384)
  endif()
  if(NOT TT_SANITIZE STREQUAL "" OR TT_COVERAGE)
    # Instrumented code gives gcc false positives for these.
    target_compile_options(tt_flags INTERFACE -Wno-null-dereference -Wno-maybe-uninitialized -Wno-restrict)
  endif()
else()
  target_compile_options(tt_flags INTERFACE -Wno-gnu-statement-expression -Wno-gnu-zero-variadic-macro-arguments -Wno-unknown-warning-option
    # gcc is the reference for these two: clang also reports OpenSSL macros and assertion messages.
    -Wno-cast-qual -Wno-string-conversion)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release" OR CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo")
  set(CMAKE_C_FLAGS_RELEASE "-O2 -g1") # line tables are enough for profiles and backtraces
  # Omit local paths, so that the build is reproducible in any directory.
  # The link step needs the option too: it recompiles (LTO), and its output determines the build ID.
  set(prefix_map -ffile-prefix-map=${CMAKE_SOURCE_DIR}=. -ffile-prefix-map=${CMAKE_BINARY_DIR}=build)
  if(CMAKE_SYSROOT)
    list(APPEND prefix_map -ffile-prefix-map=${CMAKE_SYSROOT}=sysroot)
  endif()
  add_compile_options(${prefix_map})
  add_link_options(${prefix_map})
  # Link-time optimisation saves 5 to 10 % of CPU per write. -O3 adds nothing to that.
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION ON)
  add_compile_options(-fno-plt) # -z now binds all symbols at startup, so the PLT only adds a jump
  target_compile_definitions(tt_flags INTERFACE _FORTIFY_SOURCE=3)
endif()
target_link_options(tt_flags INTERFACE -Wl,-z,relro,-z,now)
if(TT_SANITIZE)
  add_compile_options(-fsanitize=${TT_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_compile_options(-fno-semantic-interposition) # compiles about 5 % faster
  if(NOT TT_SANITIZE_FULL)
    # These checks instrument every pointer access, and mostly overlap with ASan (ADR 0887).
    add_compile_options(-fno-sanitize=null,alignment,object-size,pointer-overflow)
  endif()
  add_link_options(-fsanitize=${TT_SANITIZE})
endif()
if(TT_COVERAGE)
  add_compile_options(--coverage)
  add_link_options(--coverage)
endif()
if(TT_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link,address,undefined)
  add_link_options(-fsanitize=address,undefined)
endif()

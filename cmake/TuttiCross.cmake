# Toolchain for another architecture: Debian's cross compiler for TT_TRIPLET, and the libraries that
# tools/sysroot.sh unpacks in CMAKE_SYSROOT.
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES TT_TRIPLET)
set(CMAKE_SYSTEM_NAME Linux)
string(REGEX REPLACE "-.*" "" CMAKE_SYSTEM_PROCESSOR ${TT_TRIPLET})
set(CMAKE_C_COMPILER ${TT_TRIPLET}-gcc)
set(CMAKE_LIBRARY_ARCHITECTURE ${TT_TRIPLET})

# The compiler comes with its own glibc, which gets no security updates. Prefer the sysroot's.
set(libraries ${CMAKE_SYSROOT}/usr/lib/${TT_TRIPLET})
set(CMAKE_EXE_LINKER_FLAGS_INIT "-B${libraries} -L${libraries} -Wl,-rpath-link,${libraries}")

set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${libraries}/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig)

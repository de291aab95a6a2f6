# SPDX-License-Identifier: Apache-2.0
#
# The toolchain file for what scripts/install-conda put in $HOLDFAST_CONDA_PREFIX. No header or library of the host is used.

set(HOLDFAST_CONDA_PREFIX $ENV{HOLDFAST_CONDA_PREFIX} CACHE PATH "The folder of the conda-forge toolchain")
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES HOLDFAST_CONDA_PREFIX)

set(conda_target ${CMAKE_HOST_SYSTEM_PROCESSOR}-conda-linux-gnu)
set(CMAKE_C_COMPILER ${HOLDFAST_CONDA_PREFIX}/bin/${conda_target}-gcc)
set(CMAKE_CXX_COMPILER ${HOLDFAST_CONDA_PREFIX}/bin/${conda_target}-g++)
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -DNDEBUG" CACHE STRING "")

set(CMAKE_PREFIX_PATH ${HOLDFAST_CONDA_PREFIX})
set(CMAKE_FIND_ROOT_PATH ${HOLDFAST_CONDA_PREFIX} ${HOLDFAST_CONDA_PREFIX}/${conda_target}/sysroot)
foreach(kind IN ITEMS INCLUDE LIBRARY PACKAGE)
  set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()
set(ENV{PKG_CONFIG_PATH} "")
set(ENV{PKG_CONFIG_LIBDIR} ${HOLDFAST_CONDA_PREFIX}/lib/pkgconfig)
set(CMAKE_BUILD_RPATH ${HOLDFAST_CONDA_PREFIX}/lib)

# conda rewrites the compiler when it installs it, so its time stamp does not identify it.
set(HOLDFAST_CCACHE_SETTINGS "CCACHE_COMPILERCHECK=%compiler% --version")

# SPDX-License-Identifier: Apache-2.0
#
# Compiler options. `holdfast_options` is linked by every target of ours and not by generated code.

# The arm64 test has only Debian's cross-compiler.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING)
  message(FATAL_ERROR "Holdfast needs GCC 16, and ${CMAKE_CXX_COMPILER} is ${CMAKE_CXX_COMPILER_VERSION}")
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_COLOR_DIAGNOSTICS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)

if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "" FORCE)
endif()

# The cache works across checkouts (paths below the source tree count as relative) and with
# precompiled headers (which need the sloppiness). Depend mode saves a preprocessor run on a miss.
# File times must count, or a file edited during its compile is cached with the old object.
find_program(HOLDFAST_CCACHE ccache)
if(HOLDFAST_CCACHE)
  # A profile identifies a local function by its file's path. ccache leaves the paths of a build that uses a profile
  # absolute, so the build that records it must not get relative ones.
  set(ccache_base_dir ${PROJECT_SOURCE_DIR})
  if(HOLDFAST_PROFILE)
    set(ccache_base_dir "")
  endif()
  set(CMAKE_CXX_COMPILER_LAUNCHER
      env CCACHE_BASEDIR=${ccache_base_dir} CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
      CCACHE_SLOPPINESS=pch_defines,time_macros
      ${HOLDFAST_CCACHE_SETTINGS} ${HOLDFAST_CCACHE})
endif()
add_compile_options(-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)

# Releases keep the default linker, with which link-time optimisation is measured.
find_program(mold_program mold NO_CACHE)
if(mold_program AND NOT CMAKE_BUILD_TYPE STREQUAL Release)
  # GCC adds libatomic, which nothing here needs, through a linker script that Debian 13's mold cannot read.
  add_link_options(-fuse-ld=mold $<$<CXX_COMPILER_ID:GNU>:-fno-link-libatomic>)
endif()

# Debian's Abseil includes <ciso646>, which has a #warning.
add_compile_options(-Wno-cpp)

# conda-forge's Abseil and protobuf deprecate calls that are still the right ones with Debian's.
if(HOLDFAST_CONDA_PREFIX)
  add_compile_options(-Wno-deprecated-declarations)
endif()

# hiredis asks its users for it; precompiled headers need it to be the same everywhere.
add_compile_definitions(_FILE_OFFSET_BITS=64)

if(HOLDFAST_SANITIZE)
  add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer)
  add_link_options(-fsanitize=address,undefined)
elseif(HOLDFAST_SANITIZE_THREADS)
  add_compile_options(-fsanitize=thread)
  add_link_options(-fsanitize=thread)
endif()

# GCC clears a record of a few hundred bytes with `rep stos`, which takes longer to start than libc's
# memset to finish. Not for development: clang-tidy reads those commands, and does not know the option.
if(CMAKE_BUILD_TYPE STREQUAL Release AND CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  add_compile_options(-mstringop-strategy=libcall -fno-plt)
endif()

# What is packaged is laid out for what it does most: scripts/build makes it twice, first so that it
# records how it runs.
set(HOLDFAST_PROFILE "" CACHE STRING "'record' how the programs run, beside their object files, or 'use' that")
if(HOLDFAST_PROFILE STREQUAL record)
  add_compile_options(-fprofile-generate -fprofile-update=prefer-atomic)
  add_link_options(-fprofile-generate)
elseif(HOLDFAST_PROFILE STREQUAL use)
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION ON)
  # What was never run is no less important.
  add_compile_options(-fprofile-use -fprofile-partial-training -fprofile-correction
                      -Wno-missing-profile -Wno-error=coverage-mismatch)
  # What is inlined where it never was draws false ones, some of them from the linker.
  add_compile_options(-Wno-maybe-uninitialized -Wno-stringop-overflow)
  add_link_options(-Wno-maybe-uninitialized -Wno-stringop-overflow)
endif()

add_library(holdfast_options INTERFACE)
target_include_directories(holdfast_options INTERFACE ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/generated)
target_compile_options(holdfast_options INTERFACE -Wall -Wextra -Wpedantic -Wconversion
                       $<$<BOOL:${HOLDFAST_WERROR}>:-Werror>)
# GCC takes the sources that a unity file includes for headers.
target_compile_options(holdfast_options INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)

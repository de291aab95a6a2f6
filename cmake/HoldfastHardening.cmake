# SPDX-License-Identifier: Apache-2.0
#
# Exploit mitigations for what is shipped. scripts/check-hardening verifies them.
if(NOT CMAKE_BUILD_TYPE STREQUAL Release OR APPLE)
  return()
endif()

# Not -fPIC, which would make the static libraries' code slower.
if(NOT CMAKE_POSITION_INDEPENDENT_CODE)
  add_compile_options(-fPIE)
endif()
if(HOLDFAST_STATIC_CLI)
  string(APPEND CMAKE_EXE_LINKER_FLAGS " -static-pie")
else()
  string(APPEND CMAKE_EXE_LINKER_FLAGS " -pie")
endif()
add_link_options(LINKER:-z,relro,-z,now,-z,noexecstack)

# The linker needs them too, because it generates the code under link-time optimisation.
add_compile_options(-fstack-protector-strong -fstack-clash-protection)
add_link_options(-fstack-protector-strong -fstack-clash-protection)

# Some compilers define it themselves.
add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)

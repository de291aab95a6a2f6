# SPDX-License-Identifier: Apache-2.0
#
# The library holdfast_version, which implements src/base/version.h. Each build runs this file as a script to look up
# the commit. A new commit recompiles one small source.
#
# The commit is $HOLDFAST_COMMIT, or git's, or the one that `git archive` wrote into archived-commit, or "unknown".

if(CMAKE_SCRIPT_MODE_FILE)
  set(commit "$ENV{HOLDFAST_COMMIT}")
  if(commit STREQUAL "" AND EXISTS ${SOURCE}/.git)
    execute_process(COMMAND git describe --always --dirty --abbrev=7 --exclude=* WORKING_DIRECTORY ${SOURCE}
      OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  endif()
  if("${commit}" STREQUAL "")
    file(STRINGS ${CMAKE_CURRENT_LIST_DIR}/archived-commit commit REGEX "^[0-9a-f]+$")
    string(SUBSTRING "${commit}" 0 7 commit)
  endif()
  if(commit STREQUAL "")
    set(commit unknown)
  elseif(NOT commit MATCHES "^[A-Za-z0-9._+-]+$")
    message(FATAL_ERROR "HOLDFAST_COMMIT may have only letters, digits and ._+-")
  endif()
  file(CONFIGURE OUTPUT ${OUTPUT} @ONLY CONTENT [[
#include "src/base/version.h"

const char* holdfast::Version() { return "@VERSION@"; }
const char* holdfast::Commit() { return "@commit@"; }
const char* holdfast::VersionAndCommit() { return "@VERSION@ (commit @commit@)"; }
]])
  return()
endif()

set(version_source ${PROJECT_BINARY_DIR}/generated/version.cc)
add_custom_target(holdfast_commit
  COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR} -DVERSION=${PROJECT_VERSION} -DOUTPUT=${version_source}
          -P ${CMAKE_CURRENT_LIST_FILE}
  BYPRODUCTS ${version_source}
  COMMENT "Looking up the commit"
  VERBATIM)
add_library(holdfast_version STATIC EXCLUDE_FROM_ALL ${version_source})
add_dependencies(holdfast_version holdfast_commit)
target_link_libraries(holdfast_version PRIVATE holdfast_options)

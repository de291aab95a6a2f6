# SPDX-License-Identifier: Apache-2.0
#
# Unity builds: a target's sources in one folder are compiled as one translation unit, so file-local
# names must be unique within a folder. CMake's UNITY_BUILD includes sources by absolute path, which
# defeats ccache across checkouts.

set(HOLDFAST_SEPARATE "" CACHE STRING
    "Regular expression: matching sources are compiled on their own ('.' turns unity builds off)")

# holdfast_unity_file(FILE include...)
#
# Writes a source that includes the others. An unchanged file keeps its timestamp.
function(holdfast_unity_file file)
  list(TRANSFORM ARGN REPLACE "^(.+)$" "#include \"\\1\"\n")
  string(JOIN "" text ${ARGN})
  file(CONFIGURE OUTPUT ${file} CONTENT "${text}" @ONLY)
endfunction()

# holdfast_unity_sources(RESULT TARGET source...)
#
# Sets RESULT to the translation units to compile in place of the sources.
function(holdfast_unity_sources result target)
  set(units)
  set(groups)
  foreach(source IN LISTS ARGN)
    get_filename_component(source ${source} ABSOLUTE)
    file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${source})
    # linux/tcp.h conflicts with libc's tcp.h.
    file(STRINGS ${source} separate REGEX "^#include <linux/tcp" LIMIT_COUNT 1)
    if(separate OR (HOLDFAST_SEPARATE AND path MATCHES "${HOLDFAST_SEPARATE}"))
      list(APPEND units ${source})
      holdfast_optimise(${path} ${source})
    else()
      get_filename_component(folder ${path} DIRECTORY)
      # These components have small folders that instantiate the same templates.
      string(REGEX REPLACE "^(src/engine|client/cli)/.*" "\\1" folder ${folder})
      if(path MATCHES "^client/cli/common/.*options\\.cc$") # they include CLI11, which takes as long as a whole folder
        set(folder client/cli/options)
      endif()
      string(REGEX REPLACE "^(src/store/redis)/(net|protocol|scripting|failover|watch|node)$" "\\1" folder ${folder})
      string(MAKE_C_IDENTIFIER ${folder} group)
      list(APPEND groups ${group})
      list(APPEND members_${group} ${path})
    endif()
  endforeach()
  list(REMOVE_DUPLICATES groups)
  foreach(group IN LISTS groups)
    set(unit ${CMAKE_CURRENT_BINARY_DIR}/unity/${target}/${group}.cc)
    holdfast_unity_file(${unit} ${members_${group}})
    list(APPEND units ${unit})
    list(GET members_${group} 0 member)
    holdfast_optimise(${member} ${unit})
  endforeach()
  set(${result} ${units} PARENT_SCOPE)
endfunction()

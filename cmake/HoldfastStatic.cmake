# SPDX-License-Identifier: Apache-2.0
#
# Links `holdfast` with the archives of its libraries. Their package files name only the shared ones.

get_property(targets DIRECTORY PROPERTY IMPORTED_TARGETS)
foreach(target IN LISTS targets)
  get_target_property(configs ${target} IMPORTED_CONFIGURATIONS)
  list(TRANSFORM configs PREPEND IMPORTED_LOCATION_)
  foreach(property IN LISTS configs ITEMS IMPORTED_LOCATION)
    get_target_property(library ${target} ${property})
    if(library MATCHES "^(.+)\\.so[.0-9]*$")
      set_target_properties(${target} PROPERTIES ${property} ${CMAKE_MATCH_1}.a)
    endif()
  endforeach()
endforeach()

set_property(TARGET re2::re2 APPEND PROPERTY INTERFACE_LINK_LIBRARIES
  re2 $<TARGET_NAME_IF_EXISTS:absl::absl_check> $<TARGET_NAME_IF_EXISTS:absl::absl_log>)
set_target_properties(holdfast PROPERTIES LINK_SEARCH_START_STATIC ON LINK_SEARCH_END_STATIC ON SKIP_BUILD_RPATH ON)
target_compile_definitions(holdfast PRIVATE HOLDFAST_STATIC_CLI)

# conda-forge's libstdc++ refers to these weakly, so the linker would leave them out and a call would crash.
foreach(name IN ITEMS cond_broadcast cond_destroy cond_signal cond_wait create detach getspecific join key_create key_delete
                      mutex_lock mutex_unlock once rwlock_rdlock rwlock_unlock rwlock_wrlock setspecific)
  target_link_options(holdfast PRIVATE LINKER:--undefined=pthread_${name})
endforeach()

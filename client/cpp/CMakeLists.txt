# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_lock DEPS holdfast_client)
target_include_directories(holdfast_lock PUBLIC include)
add_subdirectory(testing)

if(NOT PROJECT_IS_TOP_LEVEL) # the names that the installed package has
  target_compile_features(holdfast_lock INTERFACE cxx_std_23)
  add_library(holdfast::holdfast ALIAS holdfast_lock)
  add_library(holdfast::testing ALIAS holdfast_testing)
elseif(HOLDFAST_CLIENT_ONLY)
  include(CMakePackageConfigHelpers)
  include(GNUInstallDirs)
  set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/holdfast)
  set(archives holdfast_lock holdfast_client holdfast_proto holdfast_base) # in link order
  configure_package_config_file(holdfastConfig.cmake.in holdfastConfig.cmake
    INSTALL_DESTINATION ${package_dir} PATH_VARS CMAKE_INSTALL_LIBDIR CMAKE_INSTALL_INCLUDEDIR)
  write_basic_package_version_file(holdfastConfigVersion.cmake COMPATIBILITY SameMajorVersion)
  install(TARGETS ${archives} holdfast_testing)
  install(DIRECTORY include/ TYPE INCLUDE)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/holdfastConfig.cmake ${CMAKE_CURRENT_BINARY_DIR}/holdfastConfigVersion.cmake
    DESTINATION ${package_dir})
endif()

# SPDX-License-Identifier: Apache-2.0
if(NOT HOLDFAST_WITH_ADMIN)
  set(left_out admin/http_server.cc metrics/exposition.cc metrics/metric_list.cc metrics/process_metrics.cc)
endif()
if(NOT HOLDFAST_WITH_HTTP)
  file(GLOB http_sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} http/*.cc)
  list(REMOVE_ITEM http_sources http/api.cc http/origin.cc)
  if(HOLDFAST_WITH_ADMIN)
    list(REMOVE_ITEM http_sources http/microhttpd_message.cc)
  endif()
  list(APPEND left_out ${http_sources})
endif()
add_subdirectory(codec)
add_subdirectory(session)
file(GLOB own_libraries RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS codec/*.cc session/*.cc)
list(APPEND left_out ${own_libraries})
# Everything else but main, so that tests can run a daemon inside their own process.
holdfast_library(holdfast_server RECURSE EXCLUDE main.cc ${left_out}
  DEPS holdfast_session holdfast_codec holdfast_engine holdfast_store holdfast_store_memory holdfast_store_redis holdfast_store_redlock
       holdfast_store_versioned holdfast_store_zookeeper holdfast_store_etcd holdfast_store_postgres
       holdfast_proto holdfast_base holdfast_version gRPC::grpc++ spdlog::spdlog CLI11::CLI11
       yaml-cpp::yaml-cpp nlohmann_json::nlohmann_json PkgConfig::libuv admin_libraries http_libraries
       absl::failure_signal_handler absl::stacktrace ${CMAKE_DL_LIBS})
holdfast_private_messages(holdfast_server fleet/records.proto)
holdfast_private_messages(holdfast_server grpc/status_details.proto)
file(GLOB web_files CONFIGURE_DEPENDS admin/web/*.html admin/web/*.css admin/web/*.js admin/web/*.svg)
embed_files(holdfast_server HEADER server/admin/embedded_web.h NAMESPACE holdfast::server::web FILES ${web_files})
embed_files(holdfast_server HEADER server/http/embedded_openapi.h NAMESPACE holdfast::server::spec
  FILES ${CMAKE_CURRENT_SOURCE_DIR}/http/openapi.json)
holdfast_program(holdfastd SOURCE main.cc DEPS holdfast_server allocator)

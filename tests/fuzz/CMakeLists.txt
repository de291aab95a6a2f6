# SPDX-License-Identifier: Apache-2.0
file(GLOB targets CONFIGURE_DEPENDS targets/*.cc)

if(NOT HOLDFAST_FUZZ)
  holdfast_test(parser_properties LABEL unit SOURCES property_test.cc ${targets} DEPS holdfast_server)
  # Never linked. It gives clang-tidy a compile command for the entry points.
  add_library(fuzzer_entry OBJECT fuzzer.cc)
  target_link_libraries(fuzzer_entry PRIVATE holdfast_options)
  return()
endif()

# The parsers and what they call, instead of the whole tree.
set(patterns
  src/base/*.cc
  src/engine/api/{validate,engine_options}.cc
  src/store/url.cc
  src/store/{etcd,postgres,zookeeper,redis/net}/*_url.cc
  src/store/memory/{record_codec,cbor_record}.cc
  src/store/table/{record_numbers,record_rules,op_memory,key_line}.cc
  src/store/versioned/*_codec.cc
  src/store/zookeeper/record_text.cc
  src/store/redis/net/unreachable.cc
  src/store/redis/protocol/*.cc
  server/access/{policy,policy_fields,policy_parser,prefix_set}.cc
  server/codec/{convert,decode,field_count}.cc
  server/config/{byte_size,option*,store_*,yaml_document}.cc
  server/session/resume_secret.cc
  server/hold/{handle,hold_request,idempotency}.cc
  server/http/requests.cc
  server/process/random_ids.cc)
list(JOIN patterns " " patterns)
execute_process(COMMAND bash -c "ls ${patterns}" WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
  OUTPUT_VARIABLE parsers OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
string(REPLACE "\n" ";" parsers "${parsers}")
list(TRANSFORM parsers PREPEND ${CMAKE_SOURCE_DIR}/)

holdfast_unity_sources(units fuzzer ${parsers} ${targets})
add_executable(fuzzer fuzzer.cc ${units})
foreach(messages src/store/memory/record.proto src/store/versioned/state.proto)
  holdfast_private_messages(fuzzer ../../${messages})
endforeach()
target_compile_options(fuzzer PRIVATE -fsanitize=fuzzer)
target_link_libraries(fuzzer PRIVATE holdfast_options holdfast_proto holdfast_version hiredis PkgConfig::libpq yaml-cpp::yaml-cpp CLI11::CLI11
  absl::flat_hash_map absl::statusor absl::strings absl::time OpenSSL::Crypto)
# The table of URL schemes also refers to the stores' constructors, which no target calls.
target_link_options(fuzzer PRIVATE -fsanitize=fuzzer -no-pie -Wl,--unresolved-symbols=ignore-all)

# SPDX-License-Identifier: Apache-2.0

# holdfast_proto_library(NAME PROTOS file...)
#
# C++ messages and gRPC stubs of .proto files that lie below the calling folder, which is also the root
# of their imports. Headers are included by that path: "holdfast/v1/lock.pb.h". Our warnings do not
# apply to generated code, neither here nor where its headers are included.
function(holdfast_proto_library name)
  cmake_parse_arguments(ARG "" "" "PROTOS" ${ARGN})
  if(NOT ARG_PROTOS)
    add_library(${name} INTERFACE)
    return()
  endif()

  set(out ${PROJECT_BINARY_DIR}/generated/proto)
  file(MAKE_DIRECTORY ${out})
  set(sources)
  set(stubs)
  foreach(proto IN LISTS ARG_PROTOS)
    file(RELATIVE_PATH path ${CMAKE_CURRENT_SOURCE_DIR} ${proto})
    string(REGEX REPLACE "\\.proto$" "" stem ${path})
    set(generated ${out}/${stem}.pb.cc ${out}/${stem}.pb.h ${out}/${stem}.grpc.pb.cc ${out}/${stem}.grpc.pb.h)
    add_custom_command(
      OUTPUT ${generated}
      COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=${out} --grpc_out=${out}
              --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin> ${proto}
      DEPENDS ${ARG_PROTOS}
      VERBATIM)
    list(APPEND sources ${generated})
    holdfast_optimise(proto/${path} ${generated})
    # Our stubs share most of their template instances. Message sources have colliding local names.
    if(stem MATCHES "^holdfast/")
      set_source_files_properties(${out}/${stem}.grpc.pb.cc PROPERTIES HEADER_FILE_ONLY ON)
      list(APPEND stubs ${stem}.grpc.pb.cc)
    endif()
  endforeach()
  holdfast_unity_file(${out}/${name}_stubs.cc ${stubs})
  list(APPEND sources ${out}/${name}_stubs.cc)
  holdfast_optimise(proto/stubs ${out}/${name}_stubs.cc)

  add_library(${name} STATIC ${sources})
  target_include_directories(${name} SYSTEM PUBLIC ${out})
  target_link_libraries(${name} PUBLIC gRPC::grpc++ protobuf::libprotobuf)
  # -w silences everything; -Wpedantic is there because GCC's precompiled headers depend on it, and our
  # own code shares these.
  target_compile_options(${name} PRIVATE -Wpedantic -w)
  holdfast_precompile(${name} gRPC::grpc++)
endfunction()

# holdfast_private_messages(NAME file.proto)
#
# C++ messages of a .proto file of the calling folder, compiled into the library NAME, which alone can include
# them, by the file's path in the repository: "src/store/memory/record.pb.h".
function(holdfast_private_messages name proto)
  set(out ${PROJECT_BINARY_DIR}/generated/private)
  file(MAKE_DIRECTORY ${out})
  file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${proto})
  string(REGEX REPLACE "\\.proto$" "" stem ${path})
  set(generated ${out}/${stem}.pb.cc ${out}/${stem}.pb.h)
  add_custom_command(
    OUTPUT ${generated}
    COMMAND protobuf::protoc -I ${PROJECT_SOURCE_DIR} --cpp_out=${out} ${PROJECT_SOURCE_DIR}/${path}
    DEPENDS ${PROJECT_SOURCE_DIR}/${path}
    VERBATIM)
  set_source_files_properties(${generated} PROPERTIES COMPILE_OPTIONS -w)
  holdfast_optimise(${path} ${generated})
  target_sources(${name} PRIVATE ${generated})
  target_include_directories(${name} SYSTEM PRIVATE ${out})
endfunction()

// SPDX-License-Identifier: Apache-2.0
//
// How many fields a message has, seen from its bytes. Two bytes can become an object of a hundred:
// so this is looked at before anything is made of them. Allocates nothing, and stops early.
#pragma once

#include <google/protobuf/descriptor.h>
#include <grpcpp/support/byte_buffer.h>

#include <cstddef>

namespace holdfast::server {

// The fields of `bytes` as a `type`, those of the messages in them included; more than `most` where
// there are more, or a group is among very many bytes, which no message of ours has. 0 where the
// bytes are too few to have more than `most`. Of bytes that are no message those before the fault
// are counted: the parser refuses it.
size_t CountFields(const grpc::ByteBuffer& bytes, const google::protobuf::Descriptor& type,
                   size_t most);

// The same of the field `number` of the outermost message alone.
size_t CountEntries(const grpc::ByteBuffer& bytes, int number, size_t most);

}  // namespace holdfast::server

// SPDX-License-Identifier: Apache-2.0
#include "server/codec/field_count.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>
#include <grpcpp/support/proto_buffer_reader.h>

namespace holdfast::server {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::internal::WireFormatLite;
using google::protobuf::io::CodedInputStream;

constexpr size_t kBytesOfField = 2;  // at least
// Messages of ours nest three deep.
constexpr int kMaxCountedDepth = 8;

struct Counter {
  CodedInputStream* input;
  size_t most;
  size_t fields = 0;

  bool full() const { return fields > most; }

  // False: full, or no message.
  bool Count(const Descriptor& type, int depth) {
    while (const uint32_t tag = input->ReadTag()) {
      ++fields;
      const WireFormatLite::WireType wire = WireFormatLite::GetTagWireType(tag);
      if (wire == WireFormatLite::WIRETYPE_START_GROUP) fields = most + 1;
      if (full()) return false;
      const FieldDescriptor* const field =
          type.FindFieldByNumber(WireFormatLite::GetTagFieldNumber(tag));
      const bool message = field != nullptr && field->type() == FieldDescriptor::TYPE_MESSAGE &&
                           wire == WireFormatLite::WIRETYPE_LENGTH_DELIMITED &&
                           depth < kMaxCountedDepth;
      if (message ? !CountInner(*field->message_type(), depth)
                  : !WireFormatLite::SkipField(input, tag)) {
        return false;
      }
    }
    return input->ConsumedEntireMessage();
  }

  bool CountInner(const Descriptor& type, int depth) {
    uint32_t length = 0;
    if (!input->ReadVarint32(&length) || length > INT32_MAX) return false;
    const CodedInputStream::Limit limit = input->PushLimit(static_cast<int>(length));
    // What is wrong inside is the parser's to say; what follows is looked at all the same.
    const bool good = Count(type, depth + 1);
    const int left = input->BytesUntilLimit();
    if (full() || (!good && (left < 0 || !input->Skip(left)))) return false;
    input->PopLimit(limit);
    return true;
  }
};

}  // namespace

size_t CountFields(const grpc::ByteBuffer& bytes, const Descriptor& type, size_t most) {
  if (bytes.Length() <= kBytesOfField * most) return 0;
  grpc::ByteBuffer copy = bytes;  // shares the slices; the reader wants one of its own
  grpc::ProtoBufferReader reader(&copy);
  if (!reader.status().ok()) return 0;
  CodedInputStream input(&reader);
  Counter counter{&input, most};
  counter.Count(type, 0);
  return counter.fields;
}

size_t CountEntries(const grpc::ByteBuffer& bytes, int number, size_t most) {
  if (bytes.Length() <= kBytesOfField * most) return 0;
  grpc::ByteBuffer copy = bytes;
  grpc::ProtoBufferReader reader(&copy);
  if (!reader.status().ok()) return 0;
  CodedInputStream input(&reader);
  size_t entries = 0;
  while (const uint32_t tag = input.ReadTag()) {
    entries += WireFormatLite::GetTagFieldNumber(tag) == number;
    if (entries > most || !WireFormatLite::SkipField(&input, tag)) break;
  }
  return entries;
}

}  // namespace holdfast::server

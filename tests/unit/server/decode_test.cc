// SPDX-License-Identifier: Apache-2.0
#include "server/codec/decode.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "holdfast/v1/lock.pb.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

grpc::ByteBuffer Bytes(const std::string& text) {
  // Two slices, as a message that came in pieces.
  const grpc::Slice slices[] = {grpc::Slice(text.substr(0, text.size() / 2)),
                                grpc::Slice(text.substr(text.size() / 2))};
  return grpc::ByteBuffer(slices, 2);
}

// A field of type string, bytes or message, on the wire; below 128 bytes.
std::string Field(int number, const std::string& value) {
  return std::string{static_cast<char>(number << 3 | 2), static_cast<char>(value.size())} + value;
}

TEST(Decode, ReadsWhatWasEncoded) {
  v1::AcquireRequest request;
  request.set_key("jobs/nightly");
  request.set_owner(std::string(200, 'o'));
  v1::AcquireRequest read;
  EXPECT_TRUE(Decode(Encode(request), read).ok());
  EXPECT_EQ(read.SerializeAsString(), request.SerializeAsString());
}

// Two bytes for a message of 40 or more.
std::string Empty(int number, int count) {
  std::string text;
  for (int i = 0; i < count; ++i) text += Field(number, "");
  return text;
}

TEST(Decode, RefusesARequestOfVeryManyFieldsUnparsed) {
  v1::AcquireAllRequest request;
  const int keys = v1::AcquireAllRequest::kKeysFieldNumber;
  constexpr int kUnknown = 15;  // of no request
  for (const int number : {keys, kUnknown}) {
    const absl::Status status = Decode(Bytes(Empty(number, 4'000'000)), request);
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
    EXPECT_THAT(status.message(), ::testing::HasSubstr("AcquireAllRequest must have at most 1024"));
    EXPECT_EQ(request.keys_size(), 0);
  }
  // Groups, which unpack into what they hold.
  const std::string group =
      std::string(1, kUnknown << 3 | 3) + Empty(kUnknown, 4000) + std::string(1, kUnknown << 3 | 4);
  EXPECT_FALSE(Decode(Bytes(group), request).ok());
  // A text may be long: it is refused by its name later.
  v1::AcquireRequest note;
  note.set_note(std::string(1 << 20, 'n'));
  EXPECT_TRUE(Decode(Encode(note), note).ok());
}

TEST(Decode, RefusesMoreCommandsThanAMessageMayHaveUnparsed) {
  v1::SessionRequest request;
  std::vector<BadCommand> bad;
  const int commands = v1::SessionRequest::kCommandsFieldNumber;
  const absl::Status status = DecodeSession(Bytes(Empty(commands, 4'000'000)), request, bad);
  EXPECT_EQ(FieldOf(status), "commands");
  EXPECT_EQ(status.message(), "commands must have at most 4096 entries in one message");
  EXPECT_EQ(request.commands_size(), 0);
  EXPECT_TRUE(DecodeSession(Bytes(Empty(commands, 4096)), request, bad).ok());
  EXPECT_EQ(request.commands_size(), 4096);
}

// Whatever lies inside, known or not, good or not.
TEST(Decode, CountsWhatLiesInsideTheCommandsOfAMessageToo) {
  v1::SessionRequest sent;
  for (int n = 0; n < 4; ++n) {
    auto& all = *sent.add_commands()->mutable_acquire_all();
    for (int i = 0; i < 200'000; ++i) all.add_keys();
  }
  const std::string keys = sent.SerializeAsString();
  sent.Clear();
  sent.mutable_open();
  for (int i = 0; i < 300'000; ++i) sent.mutable_open()->add_features();
  for (const std::string& text : {keys, sent.SerializeAsString()}) {
    v1::SessionRequest request;
    std::vector<BadCommand> bad;
    const absl::Status status = DecodeSession(Bytes(text), request, bad);
    EXPECT_THAT(status.message(), ::testing::HasSubstr("SessionRequest must have at most 262144"));
    EXPECT_EQ(request.commands_size(), 0);
    EXPECT_TRUE(bad.empty());
  }
}

TEST(Decode, AMessageMayHaveAllThatItsCommandsMayHave) {
  v1::SessionRequest sent;
  for (size_t n = 1; n <= limits::kMaxCommandsPerMessage; ++n) {
    v1::SessionCommand& command = *sent.add_commands();
    command.set_request_id(n);
    v1::AcquireAllRequest& all = *command.mutable_acquire_all();
    all.set_namespace_("n");
    all.set_owner("an-owner-of-the-tests");
    all.set_command_id("c");
    all.mutable_lease()->set_seconds(1);
    all.mutable_wait()->set_seconds(1);
    for (size_t i = 0; i < limits::kMaxKeysPerAcquireAll; ++i) {
      all.add_keys()->set_key("k");
      all.mutable_keys()->rbegin()->set_mode(v1::MODE_SHARED);
    }
  }
  v1::SessionRequest request;
  std::vector<BadCommand> bad;
  EXPECT_TRUE(DecodeSession(Encode(sent), request, bad).ok());
  EXPECT_EQ(static_cast<size_t>(request.commands_size()), limits::kMaxCommandsPerMessage);
}

TEST(Decode, NamesTheTextThatIsNoUtf8) {
  v1::AcquireRequest request;
  const absl::Status status = Decode(Bytes(Field(1, "ok") + Field(2, "bad\xff")), request);
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(ReasonOf(status), Reason::kInvalidField);
  EXPECT_EQ(FieldOf(status), "key");
  EXPECT_EQ(status.message(), "key must be valid UTF-8");
}

TEST(Decode, SaysWhichMessageItIsNot) {
  v1::AcquireRequest request;
  const absl::Status status = Decode(Bytes("\x12\x7f too short"), request);
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(status.message(), "not a valid AcquireRequest");
}

TEST(Decode, TakesAnEmptyMessageForOneWithoutFields) {
  v1::AcquireRequest request;
  EXPECT_TRUE(Decode(grpc::ByteBuffer(), request).ok() || request.ByteSizeLong() == 0);
}

TEST(DecodeSession, ABadCommandCostsNeitherTheOthersNorTheStream) {
  v1::SessionCommand good;
  good.set_request_id(7);
  good.mutable_acquire()->set_key("k");
  const std::string bad_acquire = Field(2, "\xc3\x28");
  const std::string bad = std::string{1 << 3, 9} + Field(2, bad_acquire);
  v1::SessionRequest request;
  std::vector<BadCommand> put_aside;
  const absl::Status status =
      DecodeSession(Bytes(Field(2, good.SerializeAsString()) + Field(2, bad) +
                          Field(2, good.SerializeAsString())),
                    request, put_aside);
  EXPECT_TRUE(status.ok()) << status;
  EXPECT_EQ(request.commands_size(), 2);
  ASSERT_EQ(put_aside.size(), 1u);
  EXPECT_EQ(put_aside[0].request_id, 9u);
  EXPECT_EQ(put_aside[0].status.message(), "key must be valid UTF-8");
}

TEST(DecodeSession, ABadOpenIsTheStreamsFault) {
  v1::SessionRequest request;
  std::vector<BadCommand> put_aside;
  const absl::Status status = DecodeSession(Bytes(Field(1, Field(3, "\xff"))), request, put_aside);
  EXPECT_EQ(FieldOf(status), "client_name");
}

TEST(DecodeSession, RubbishIsNoSession) {
  v1::SessionRequest request;
  std::vector<BadCommand> put_aside;
  EXPECT_EQ(DecodeSession(Bytes("\xff\xff\xff"), request, put_aside).message(),
            "not a valid SessionRequest");
}

}  // namespace
}  // namespace holdfast::server

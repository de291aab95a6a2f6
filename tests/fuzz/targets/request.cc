// SPDX-License-Identifier: Apache-2.0
#include <google/protobuf/text_format.h>

#include <algorithm>

#include "server/codec/convert.h"
#include "server/codec/decode.h"
#include "server/codec/field_count.h"
#include "src/base/status.h"
#include "src/engine/api/validate.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

// As gRPC delivers it: in pieces.
grpc::ByteBuffer Sliced(absl::string_view bytes, size_t piece) {
  std::vector<grpc::Slice> slices(1);
  for (size_t at = 0; at < bytes.size(); at += piece) {
    slices.emplace_back(bytes.data() + at, std::min(piece, bytes.size() - at));
  }
  return {slices.data(), slices.size()};
}

template <typename Message>
std::optional<Message> DecodeLikeProtobuf(absl::string_view input) {
  Message ours;
  Message reference;
  const absl::Status status = server::Decode(Sliced(input, 7), ours);
  if (!status.ok()) {
    Require(ReasonOf(status) == Reason::kInvalidField, "a bad request is INVALID_FIELD");
    return std::nullopt;
  }
  Require(reference.ParseFromString(std::string(input)), "only what protobuf accepts is accepted");
  Require(reference.SerializeAsString() == ours.SerializeAsString(), "the message is protobuf's");
  return ours;
}

void ValidateAcquire(v1::AcquireRequest request) {
  const auto command = server::ToAcquire(std::move(request), {}, "default");
  if (!command.ok() || !engine::Validate(*command, /*on_stream=*/true, {}).ok()) return;
  Require(CheckKey(command->name.key).ok() && CheckNamespace(command->name.ns).ok(),
          "a valid acquire has a valid name");
  Require(command->wait >= absl::ZeroDuration() && command->wait <= limits::kMaxWait,
          "a valid acquire has a bounded wait");
}

bool DecodeSessionMessage(absl::string_view input) {
  v1::SessionRequest message;
  std::vector<server::BadCommand> bad;
  if (!server::DecodeSession(Sliced(input, 5), message, bad).ok()) return false;
  v1::SessionRequest reference;
  if (reference.ParseFromString(std::string(input))) {
    Require(static_cast<size_t>(reference.commands_size()) == message.commands_size() + bad.size(),
            "each command is either decoded or refused");
  }
  if (const auto open = server::ToOpenSession(std::move(*message.mutable_open()), {}, "default");
      open.ok()) {
    engine::Validate(*open, {}).IgnoreError();
  }
  for (v1::SessionCommand& command : *message.mutable_commands()) {
    if (command.has_acquire()) ValidateAcquire(command.acquire());
  }
  return true;
}

bool RunRequest(absl::string_view input) {
  const google::protobuf::LogSilencer quiet;
  // A small limit, so that small inputs are walked too.
  constexpr size_t kMostFields = 8;
  const auto& type = *v1::SessionRequest::descriptor();
  Require((server::CountFields(Sliced(input, 3), type, kMostFields) > kMostFields) ==
              (server::CountFields(Sliced(input, input.size()), type, kMostFields) > kMostFields),
          "slicing does not change the count of fields");
  server::CountEntries(Sliced(input, 3), v1::SessionRequest::kCommandsFieldNumber, kMostFields);
  if (auto acquire = DecodeLikeProtobuf<v1::AcquireRequest>(input))
    ValidateAcquire(*std::move(acquire));
  if (auto all = DecodeLikeProtobuf<v1::AcquireAllRequest>(input)) {
    const auto command = server::ToAcquireAll(*std::move(all), {}, "default");
    if (command.ok()) engine::Validate(*command, /*on_stream=*/false, {}).IgnoreError();
  }
  if (auto renew = DecodeLikeProtobuf<v1::RenewRequest>(input)) {
    const auto command = server::ToRenew(*std::move(renew), {}, "default");
    if (command.ok()) engine::Validate(*command, {}).IgnoreError();
  }
  return DecodeSessionMessage(input);
}

template <typename Message>
std::string FromText(const std::string& text) {
  Message message;
  Require(google::protobuf::TextFormat::ParseFromString(text, &message), "the seed is valid");
  return message.SerializeAsString();
}

std::vector<std::string> RequestSeeds() {
  const std::string acquire =
      R"(key: "k" owner: "an-owner-of-16-bytes" lease {seconds: 5} wait {nanos: 7} mode: MODE_PERMIT limit: 3 note: "n")";
  const std::string all =
      R"(keys {key: "a"} keys {key: "b" mode: MODE_SHARED} max_hold {seconds: 60})";
  const std::string claim = R"(key: "k" owner: "an-owner-of-16-bytes" hold_id: "h")";
  return {FromText<v1::AcquireRequest>(acquire), FromText<v1::AcquireAllRequest>(all),
          FromText<v1::RenewRequest>(claim),
          FromText<v1::SessionRequest>("open {protocol: 1 ttl {seconds: 9} reconnect_grace "
                                       "{seconds: 9} resume {session_id: 's' holds {" +
                                       claim + "}}}"),
          FromText<v1::SessionRequest>("commands {request_id: 1 acquire {" + acquire +
                                       "}} commands {request_id: 2 acquire_all {" + all +
                                       "}} commands {request_id: 3 release {" + claim +
                                       "}} commands {request_id: 4 ping {}}")};
}

}  // namespace

Target RequestTarget() { return {"request", RunRequest, RequestSeeds}; }

}  // namespace holdfast::fuzz

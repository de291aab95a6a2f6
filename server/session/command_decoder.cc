// SPDX-License-Identifier: Apache-2.0
#include "server/session/command_decoder.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// Commands are large, so each is moved only once, into its place in the batch.
template <typename Command>
absl::Status AppendIfOk(absl::StatusOr<Command>&& command, Commands& out) {
  if (!command.ok()) return command.status();
  out.emplace_back(*std::move(command));
  return absl::OkStatus();
}

}  // namespace

CommandDecoder::CommandDecoder(engine::CommandHead head, SharedText default_namespace)
    : head_(std::move(head)),
      default_namespace_(std::move(default_namespace)),
      request_ids_(limits::kMaxRequestIdRanges) {}

void CommandDecoder::Decode(v1::SessionRequest& message, absl::Span<const BadCommand> bad,
                            BootTime received, DecodedCommands& out) {
  const uint64_t channel = head_.reply_to.channel;
  for (const BadCommand& command : bad) {
    const absl::Status used = UseRequestId(command.request_id);
    out.refusals.push_back(Refusal(channel, command.request_id, used.ok() ? command.status : used));
  }
  out.commands.reserve(static_cast<size_t>(message.commands_size()));
  for (v1::SessionCommand& command : *message.mutable_commands()) {
    absl::Status status = UseRequestId(command.request_id());
    if (status.ok()) status = Append(command, received, out.commands);
    if (!status.ok()) {
      out.refusals.push_back(Refusal(channel, command.request_id(), std::move(status)));
      continue;
    }
    if (!session_id_.empty()) Bind(out.commands.back());
    if (!command.has_cancel()) out.awaited.push_back(command.request_id());
  }
}

void CommandDecoder::BindToSession(SharedText session_id, const ResumeSecret* secret,
                                   Commands& decoded) {
  session_id_ = std::move(session_id);
  secret_ = secret;
  for (engine::Command& command : decoded) Bind(command);
}

absl::Status CommandDecoder::UseRequestId(uint64_t request_id) {
  if (request_id == 0) return InvalidField("request_id", "must not be 0");
  switch (request_ids_.Add(request_id)) {
    case IdRanges::Added::kNew:
      return absl::OkStatus();
    case IdRanges::Added::kKnown:
      return InvalidField("request_id",
                          absl::StrCat("must not be used twice in a stream: ", request_id));
    case IdRanges::Added::kFull:
      break;
  }
  return Fail(Reason::kLimitReached, "request_id",
              "this stream's request ids leave too many gaps; use consecutive ids");
}

absl::Status CommandDecoder::Append(v1::SessionCommand& command, BootTime received,
                                    Commands& out) const {
  engine::CommandHead head = head_;
  head.reply_to.request_id = command.request_id();
  head.received = received;
  const SharedText& ns = default_namespace_;
  switch (command.command_case()) {
    case v1::SessionCommand::kAcquire:
      return AppendIfOk(ToAcquire(std::move(*command.mutable_acquire()), std::move(head), ns), out);
    case v1::SessionCommand::kAcquireAll:
      return AppendIfOk(
          ToAcquireAll(std::move(*command.mutable_acquire_all()), std::move(head), ns), out);
    case v1::SessionCommand::kRenew:
      return AppendIfOk(ToRenew(std::move(*command.mutable_renew()), std::move(head), ns), out);
    case v1::SessionCommand::kRelease:
      out.emplace_back(ToRelease(std::move(*command.mutable_release()), std::move(head), ns));
      break;
    case v1::SessionCommand::kFeed:
      out.emplace_back(engine::Feed{std::move(head), command.feed().hold_id()});
      break;
    case v1::SessionCommand::kLostAck:
      out.emplace_back(engine::LostAck{std::move(head), command.lost_ack().hold_id()});
      break;
    case v1::SessionCommand::kPing:
      out.emplace_back(engine::Ping{std::move(head)});
      break;
    case v1::SessionCommand::kDetach:
      out.emplace_back(engine::Detach{std::move(head)});
      break;
    case v1::SessionCommand::kCancel:
      out.emplace_back(
          engine::Cancel{{head.reply_to.channel, command.cancel().cancelled_request_id()}});
      break;
    case v1::SessionCommand::COMMAND_NOT_SET:
      return InvalidField("command", "must be set");
  }
  return absl::OkStatus();
}

void CommandDecoder::Bind(engine::Command& command) const {
  const auto bind = [this](auto* acquire) {
    if (acquire == nullptr) return;
    // An acquire that arrives after the session's end must not become a sessionless lock.
    if (acquire->session_id.empty()) acquire->session_id = session_id_;
    // With a derived owner, any daemon finds the grant again if its reply was lost.
    if (secret_ != nullptr && acquire->owner.empty() && !acquire->command_id.empty()) {
      acquire->owner = secret_->OwnerOf(acquire->command_id);
      if constexpr (requires { acquire->owner_is_derived; }) acquire->owner_is_derived = true;
    }
  };
  bind(std::get_if<engine::Acquire>(&command));
  bind(std::get_if<engine::AcquireAll>(&command));
}

engine::Event Refusal(uint64_t channel, uint64_t request_id, absl::Status status) {
  // In steps, because GCC 12 otherwise reports the variant's unused space as uninitialized.
  engine::Event event;
  event.channel = channel;
  event.body = engine::Reply{request_id, std::move(status)};
  return event;
}

absl::Status InvalidField(absl::string_view field, absl::string_view rule) {
  return Fail(Reason::kInvalidField, field, absl::StrCat(field, " ", rule));
}

}  // namespace holdfast::server

// SPDX-License-Identifier: Apache-2.0
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "server/hold/hold_request.h"
#include "server/http/requests.h"
#include "server/process/random_ids.h"
#include "src/base/status.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

HoldName SeedHoldName() { return {7, "default", "k", "0123456789abcdefghij", "hold.1_7000"}; }

bool IsDecoded(const absl::Status& status) {
  Require(status.ok() || ReasonOf(status) == Reason::kInvalidField, "an error is INVALID_FIELD");
  Require(status.message().size() < 256, "an error is short");
  Require(!absl::StrContains(status.message(), SeedHoldName().Serialize()),
          "no error quotes a handle");
  return status.ok();
}

auto FieldsOf(const engine::Acquire& command) {
  return std::tie(command.name, command.wait, command.lease, command.max_hold, command.min_hold,
                  command.mode, command.limit, command.ordering, command.note);
}

bool DecodesAsAcquire(absl::string_view body) {
  v1::AcquireRequest acquire;
  v1::HoldRequest hold;
  const bool is_acquire = IsDecoded(server::DecodeAcquire(body, acquire));
  if (!IsDecoded(server::DecodeHold(body, hold))) return is_acquire;
  Require(IsUtf8(hold.key()) && IsUtf8(hold.note()), "text is UTF-8");
  const auto command = server::ToAcquire(hold, {}, "default");
  if (!IsDecoded(command.status())) return true;
  Require(command->max_hold != absl::ZeroDuration(), "a hold is never unlimited");
  Require(command->owner.empty() && command->session_id.empty() && command->command_id.empty(),
          "a body names no owner, session or command");
  if (!is_acquire) return true;
  const auto plain = server::ToAcquire(std::move(acquire), {}, "default");
  Require(plain.ok() && FieldsOf(*plain) == FieldsOf(*command),
          "a hold has the fields of an acquire");
  return true;
}

bool DecodesAsHandle(absl::string_view body) {
  v1::RenewRequest renew;
  server::LockHandle handle;
  const bool is_renew = IsDecoded(server::DecodeRenew(body, renew));
  if (!IsDecoded(server::DecodeRelease(body, handle))) return is_renew;
  const std::string text = handle.Serialize();
  const auto again = server::LockHandle::Parse(text);
  Require(again.ok() && again->Serialize() == text, "a handle can be written and read again");
  Require(is_renew != handle.session.has_value() && is_renew == HoldName::Parse(text).ok(),
          "only a sessionless lock can be renewed, here or by a library");
  return true;
}

bool RunHttpRequest(absl::string_view body) {
  const bool is_acquire = DecodesAsAcquire(body);
  return DecodesAsHandle(body) || is_acquire;
}

std::vector<std::string> HttpRequestSeeds() {
  server::RandomIds ids;
  const server::ResumeSecret secret{"abcdefghijklmnopqrstuvwxyz",
                                    server::NewResumeSecret(ids).epoch};
  const server::LockHandle hold{SeedHoldName(), {{secret, Mode::kPermit, 3}}};
  return {
      R"({"key":"order:\u00fc","namespace":"n","wait":"1m30s","lease":"250ms","max_hold":"1d"})",
      R"({"key":"k","mode":"permit","limit":3,"ordering":"fifo","min_hold":"0s"})",
      R"({"key":"k","process":{"boot_id":"b","pid":1,"pid_namespace":4026531836}})",
      R"({"key":"a key that is long enough to survive mutations","note":"and a note like it"})",
      absl::StrCat(R"({"lease":"5s","handle":")", SeedHoldName().Serialize(), "\"}"),
      absl::StrCat(R"({"handle":")", SeedHoldName().Serialize(), "\"}"),
      absl::StrCat(R"({"handle":")", hold.Serialize(), "\"}")};
}

}  // namespace

Target HttpRequestTarget() { return {"http_request", RunHttpRequest, HttpRequestSeeds}; }

}  // namespace holdfast::fuzz

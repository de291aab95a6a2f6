// SPDX-License-Identifier: Apache-2.0
#include "server/http/requests.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/types/span.h"
#include "server/codec/convert.h"
#include "src/base/durations.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using nlohmann::json;
using FieldNames = absl::Span<const absl::string_view>;

constexpr absl::string_view kAcquireFields[] = {"key",      "namespace", "wait", "lease",
                                                "max_hold", "min_hold",  "mode", "limit",
                                                "ordering", "note"};
constexpr absl::string_view kProcessFields[] = {"boot_id", "pid_namespace", "pid", "socket_device",
                                                "socket_inode"};
constexpr size_t kMaxQuotedNameBytes = 32;  // less than any handle
constexpr size_t kMaxIdempotencyKeyBytes = 255;

absl::Status BadField(absl::string_view field, absl::string_view rule) {
  field = field.substr(0, kMaxQuotedNameBytes);
  return Fail(Reason::kInvalidField, field, absl::StrCat(field, " ", rule));
}

absl::Status ParseObject(absl::string_view body, json& object) {
  // The parser would take a NUL for the end, and keep the last of two equal names.
  if (absl::StrContains(body, '\0'))
    return BadField("body", "must be JSON in UTF-8, but has a NUL byte, as UTF-16 and UTF-32 do");
  absl::Status status;
  std::set<std::pair<int, std::string>> seen;
  const auto check = [&](int depth, json::parse_event_t event, const json& value) {
    if (event == json::parse_event_t::key &&
        !seen.emplace(depth, value.get<std::string>()).second) {
      status.Update(BadField(value.get<std::string>(), "must be given only once"));
    }
    return true;
  };
  try {
    object = json::parse(body.begin(), body.end(), check);
  } catch (const json::parse_error& error) {  // its message may quote a handle
    return BadField("body",
                    absl::StrCat("must be JSON in UTF-8; the error is at byte ", error.byte));
  } catch (const json::out_of_range&) {
    return BadField("body", "has a number that is too large");
  }
  return object.is_object() ? status : BadField("body", "must be a JSON object");
}

absl::Status SetEnum(const json& value, const FieldDescriptor* field, absl::string_view name,
                     Message& to) {
  std::vector<std::string> words;
  for (int i = 1; i < field->enum_type()->value_count(); ++i) {
    const auto* const option = field->enum_type()->value(i);
    words.push_back(absl::AsciiStrToLower(option->name().substr(option->name().find('_') + 1)));
    if (value.is_string() && absl::EqualsIgnoreCase(value.get<std::string>(), words.back())) {
      to.GetReflection()->SetEnum(&to, field, option);
      return absl::OkStatus();
    }
  }
  return BadField(name, absl::StrCat("must be one of \"", absl::StrJoin(words, "\", \""), "\""));
}

// For JSON Schema, and for languages with one type of number, 3.0 is an integer.
bool IsUnsigned(const json& value) {
  if (!value.is_number_float()) return value.is_number_unsigned();
  const double number = value.get<double>();
  return number >= 0 && number < 0x1p53 && std::trunc(number) == number;
}

absl::Status SetInteger(const json& value, const FieldDescriptor* field, absl::string_view name,
                        Message& to) {
  if (!IsUnsigned(value)) return BadField(name, "must be a non-negative integer");
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_UINT64) {
    to.GetReflection()->SetUInt64(&to, field, value.get<uint64_t>());
    return absl::OkStatus();
  }
  if (value.get<uint64_t>() > UINT32_MAX) return BadField(name, "is too large");
  to.GetReflection()->SetUInt32(&to, field, value.get<uint32_t>());
  return absl::OkStatus();
}

absl::Status SetField(const json& value, const FieldDescriptor* field, absl::string_view name,
                      Message& to) {
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_STRING:
      if (!value.is_string()) return BadField(name, "must be a string");
      to.GetReflection()->SetString(&to, field, value.get<std::string>());
      return absl::OkStatus();
    case FieldDescriptor::CPPTYPE_MESSAGE: {
      const absl::StatusOr<absl::Duration> duration =
          ParseDuration(value.is_string() ? value.get<std::string>() : "", name);
      if (!duration.ok())
        return BadField(name, R"(must be a duration in a string, such as "250ms", "5s" or "3m")");
      ToMessage(*duration, *static_cast<google::protobuf::Duration*>(
                               to.GetReflection()->MutableMessage(&to, field)));
      return absl::OkStatus();
    }
    case FieldDescriptor::CPPTYPE_BOOL:
      if (!value.is_boolean()) return BadField(name, "must be true or false");
      to.GetReflection()->SetBool(&to, field, value.get<bool>());
      return absl::OkStatus();
    case FieldDescriptor::CPPTYPE_ENUM:
      return SetEnum(value, field, name, to);
    default:
      return SetInteger(value, field, name, to);
  }
}

// Skips nested objects, and the allowed names that the message lacks: the caller decodes those.
absl::Status SetFields(const json& object, FieldNames allowed, Message& to,
                       absl::string_view prefix = "") {
  for (const auto& [key, value] : object.get_ref<const json::object_t&>()) {
    const std::string name = absl::StrCat(prefix, key);
    if (std::find(allowed.begin(), allowed.end(), key) == allowed.end()) {
      return BadField(
          name, absl::StrCat("is an unknown field; the fields are ", absl::StrJoin(allowed, ", ")));
    }
    const FieldDescriptor* const field = to.GetDescriptor()->FindFieldByName(key);
    if (field == nullptr || field->message_type() == v1::ClientProcess::descriptor()) continue;
    if (absl::Status status = SetField(value, field, name, to); !status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::Status DecodeWithHandle(absl::string_view body, FieldNames allowed, Message& to,
                              LockHandle& handle) {
  json object;
  absl::Status status = ParseObject(body, object);
  if (status.ok()) status = SetFields(object, allowed, to);
  if (!status.ok()) return status;
  if (!object["handle"].is_string()) return BadField("handle", "must be set to a string");
  absl::StatusOr<LockHandle> parsed = LockHandle::Parse(object["handle"].get<std::string>());
  if (!parsed.ok()) return parsed.status();
  handle = *std::move(parsed);
  return absl::OkStatus();
}

}  // namespace

absl::Status DecodeAcquire(absl::string_view body, v1::AcquireRequest& request) {
  json object;
  const absl::Status status = ParseObject(body, object);
  return status.ok() ? SetFields(object, kAcquireFields, request) : status;
}

absl::Status DecodeHold(absl::string_view body, v1::HoldRequest& request) {
  std::vector<absl::string_view> allowed(std::begin(kAcquireFields), std::end(kAcquireFields));
  allowed.emplace_back("process");
  json object;
  absl::Status status = ParseObject(body, object);
  if (status.ok()) status = SetFields(object, allowed, request);
  if (!status.ok()) return status;
  if (!object.contains("process")) return absl::OkStatus();
  if (!object["process"].is_object()) return BadField("process", "must be an object");
  status = SetFields(object["process"], kProcessFields, *request.mutable_process(), "process.");
  // Otherwise the client would expect a release at its end, and not get one.
  constexpr std::pair<const char*, const char*> kRequired[] = {
      {"pid", "must be the id of the process that does the work"},
      {"pid_namespace", "must be the inode number of /proc/self/ns/pid"},
      {"boot_id", "must be the content of /proc/sys/kernel/random/boot_id"}};
  for (const auto& [name, rule] : kRequired) {
    if (!object["process"].contains(name))
      status.Update(BadField(absl::StrCat("process.", name), rule));
  }
  return status;
}

absl::Status DecodeRenew(absl::string_view body, v1::RenewRequest& request) {
  LockHandle handle;
  absl::Status status = DecodeWithHandle(body, {"handle", "lease"}, request, handle);
  if (!status.ok()) return status;
  if (handle.session.has_value()) {
    return BadField("handle",
                    "is that of a hold, which only the daemon renews; read its validity from the "
                    "hold's response");
  }
  request.set_namespace_(handle.name.key_namespace);
  request.set_key(handle.name.key);
  request.set_owner(handle.name.owner);
  request.set_hold_id(handle.name.hold_id);
  return absl::OkStatus();
}

absl::Status DecodeRelease(absl::string_view body, LockHandle& handle) {
  v1::ReleaseRequest no_other_fields;
  return DecodeWithHandle(body, {"handle"}, no_other_fields, handle);
}

absl::Status DecodeForceRelease(absl::string_view body, v1::ForceReleaseRequest& request) {
  json object;
  if (absl::Status status = ParseObject(body, object); !status.ok()) return status;
  return SetFields(object, {"key", "namespace", "hold_id", "immediate", "note"}, request);
}

absl::Status DecodeInspect(const HttpRequest::Values& query, v1::InspectRequest& request) {
  json object = json::object();
  for (const auto& [name, value] : query) {
    if (!object.emplace(name, value).second) return BadField(name, "must be given only once");
  }
  return SetFields(object, {"key", "namespace"}, request);
}

bool HasEncodedBody(const HttpRequest& request) {
  const std::string coding = request.Header("content-encoding");
  return !coding.empty() && !absl::EqualsIgnoreCase(coding, "identity") &&
         !json::accept(request.body);
}

absl::StatusOr<std::string> IdempotencyKeyOf(const HttpRequest& request) {
  const size_t count = request.headers.count("idempotency-key");
  if (count == 0) return std::string();
  std::string key = request.Header("idempotency-key");
  if (key.size() > 1 && key.front() == '"' && key.back() == '"')
    key = key.substr(1, key.size() - 2);
  if (count == 1 && key.size() >= limits::kMinBareCommandIdBytes &&
      key.size() <= kMaxIdempotencyKeyBytes)
    return key;
  return BadField("Idempotency-Key",
                  absl::StrCat("must be one random value of ", limits::kMinBareCommandIdBytes,
                               " to ", kMaxIdempotencyKeyBytes,
                               " bytes, such as a UUID, because any client that sends the same "
                               "value gets the same lock"));
}

}  // namespace holdfast::server

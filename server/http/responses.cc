// SPDX-License-Identifier: Apache-2.0
#include "server/http/responses.h"

#include <microhttpd.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "server/codec/convert.h"
#include "server/hold/release_call.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using nlohmann::json;

int64_t WholeMillis(absl::Duration duration) {
  return std::max<int64_t>(absl::ToInt64Milliseconds(duration), 0);
}

// Another program's lock, or a name that an error quotes, need not be UTF-8.
std::string JsonLine(const json& object) {
  return object.dump(-1, ' ', false, json::error_handler_t::replace) + "\n";
}

HttpResponse JsonResponse(const json& object) {
  return {200, JsonLine(object), "application/json"};
}

json ScalarJson(const Message& from, const FieldDescriptor* field) {
  const auto& values = *from.GetReflection();
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_STRING:
      return values.GetString(from, field);
    case FieldDescriptor::CPPTYPE_BOOL:
      return values.GetBool(from, field);
    case FieldDescriptor::CPPTYPE_UINT32:
      return values.GetUInt32(from, field);
    case FieldDescriptor::CPPTYPE_INT64:
      return values.GetInt64(from, field);
    case FieldDescriptor::CPPTYPE_ENUM: {
      const absl::string_view name = values.GetEnum(from, field)->name();
      if (values.GetEnumValue(from, field) == 0) return nullptr;
      const size_t prefix = field->enum_type()->value(0)->name().rfind("UNSPECIFIED");
      return absl::AsciiStrToLower(name.substr(prefix));
    }
    default:
      return nullptr;
  }
}

// Unlike protobuf's JSON form, this keeps the fields' names, and has numbers for tokens and times.
json MessageJson(const Message& from) {  // NOLINT(misc-no-recursion): no message contains itself
  const auto& values = *from.GetReflection();
  json object = json::object();
  for (int i = 0; i < from.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* const field = from.GetDescriptor()->field(i);
    const std::string name(field->name());
    if (field->message_type() == nullptr) {
      if (json value = ScalarJson(from, field); !value.is_null()) object[name] = std::move(value);
    } else if (field->is_repeated()) {
      json& items = object[name] = json::array();
      for (int item = 0; item < values.FieldSize(from, field); ++item) {
        items.push_back(MessageJson(values.GetRepeatedMessage(from, field, item)));
      }
    } else if (!values.HasField(from, field)) {
      continue;
    } else if (field->message_type() == google::protobuf::Duration::descriptor()) {
      object[name + "_ms"] = WholeMillis(DurationOf(
          static_cast<const google::protobuf::Duration&>(values.GetMessage(from, field))));
    } else {
      object[name] = MessageJson(values.GetMessage(from, field));
    }
  }
  return object;
}

unsigned HttpStatusOf(const absl::Status& error) {
  if (MeansLockHasEnded(error)) return 410;
  switch (ReasonOf(error)) {
    case Reason::kInvalidField:
      return 400;
    case Reason::kUnauthenticated:
      return 401;
    case Reason::kPermissionDenied:
      return 403;
    case Reason::kCommandMismatch:
      return 422;
    case Reason::kLimitReached:
      return 429;
    case Reason::kStoreError:
      return 500;
    case Reason::kUnsupported:
      return 501;
    default:
      return absl::IsFailedPrecondition(error) ? 409 : 503;
  }
}

// Errors name the fields of the gRPC API, some of which have another name here.
json ErrorJson(const absl::Status& error) {
  std::string detail(error.message());
  std::string field = FieldOf(error);
  if (field == "command_id" && ReasonOf(error) != Reason::kInvalidField) {
    field = "Idempotency-Key";
    absl::StrReplaceAll({{"command_id", field}}, &detail);
  } else if ((field == "owner" || field == "hold_id") && ReasonOf(error) != Reason::kInvalidField) {
    field = "handle";
  }
  json object = {{"reason", std::string(ReasonName(ReasonOf(error)))}, {"detail", detail}};
  if (!field.empty()) object["field"] = field;
  return object;
}

HttpResponse ProblemResponse(unsigned status, json members) {
  members["type"] = "about:blank";
  members["title"] = MHD_get_reason_phrase_for(status);
  members["status"] = status;
  return {status, JsonLine(members), "application/problem+json"};
}

json ValidityJson(const Validity& validity) {
  json object;
  object["elapsed_ms"] = WholeMillis(validity.elapsed);
  object["valid_for_ms"] = WholeMillis(validity.remaining);
  return object;
}

// `lease` is a Grant or a RenewAnswer.
template <typename Lease>
json LeaseJson(const Lease& lease) {
  json object = ValidityJson(ValidityOf(lease));
  if (lease.max_hold_remaining.has_value())
    object["max_hold_remaining_ms"] = WholeMillis(*lease.max_hold_remaining);
  return object;
}

json GrantJson(const engine::Grant& grant, const LockHandle& handle) {
  json object = LeaseJson(grant);
  object["handle"] = handle.Serialize();
  object["fencing_token"] = grant.token;
  return object;
}

std::string EventLine(const char* event, json members) {
  members["event"] = event;
  return JsonLine(members);
}

}  // namespace

HttpResponse Problem(const absl::Status& error) { return Problem(HttpStatusOf(error), error); }

HttpResponse Problem(unsigned status, const absl::Status& error) {
  HttpResponse response = ProblemResponse(status, ErrorJson(error));
  if (status == 401) response.headers.emplace_back("WWW-Authenticate", "Bearer");
  if (status == 429 || status == 503) {
    constexpr absl::Duration kSecond = absl::Seconds(1);
    const absl::Duration delay = std::max(RetryAfterOf(error).value_or(kSecond), kSecond);
    response.headers.emplace_back("Retry-After",
                                  absl::StrCat(absl::Ceil(delay, kSecond) / kSecond));
  }
  return response;
}

HttpResponse Problem(const engine::NotAcquired& refusal) {
  v1::AcquireResponse message;
  ToMessage(refusal, message);
  json members = MessageJson(message);
  members.erase("outcome");
  members.erase("cycle");  // each owner here has one key, so it is in no deadlock
  members["reason"] = std::string(
      absl::StripPrefix(v1::NotAcquiredReason_Name(message.reason()), "NOT_ACQUIRED_REASON_"));
  members["detail"] = refusal.reason == engine::NotAcquiredReason::kBusy
                          ? "the key is locked"
                          : "the key was still locked when the wait ended";
  return ProblemResponse(409, std::move(members));
}

HttpResponse GrantResponse(const engine::Grant& grant) {
  return JsonResponse(GrantJson(grant, LockHandle::Of(grant, std::nullopt)));
}

HttpResponse RenewResponse(const engine::RenewAnswer& renewal) {
  return JsonResponse(LeaseJson(renewal));
}

HttpResponse ReleaseResponse() { return JsonResponse({{"released", true}}); }

HttpResponse ForceReleaseResponse(const engine::ForceAnswer& answer) {
  v1::ForceReleaseResponse message;
  ToMessage(answer, message);
  return JsonResponse(MessageJson(message));
}

HttpResponse InspectResponse(const engine::InspectAnswer& lock) {
  v1::KeyState state;
  ToMessage(lock, state);
  return JsonResponse(MessageJson(state));
}

HttpResponse HealthyResponse() { return JsonResponse({{"healthy", true}}); }

HttpResponse HoldResponse(const engine::Grant& grant, const LockHandle& handle, bool direct) {
  json members = GrantJson(grant, handle);
  members["direct"] = direct;
  return {200,
          EventLine("granted", std::move(members)),
          "application/x-ndjson",
          {{"X-Accel-Buffering", "no"}}};
}

std::string ValidLine(const Validity& validity) {
  return EventLine("valid", ValidityJson(validity));
}

std::string DrainingLine(absl::Duration limit) {
  return EventLine("draining", {{"limit_ms", WholeMillis(limit)}});
}

std::string LostLine(LossReason reason) {
  const std::string name(v1::LossReason_Name(static_cast<int>(reason)));
  return EventLine("lost", {{"reason", std::string(absl::StripPrefix(name, "LOSS_REASON_"))},
                            {"detail", DescribeLoss(reason)}});
}

std::string ReleasedLine() { return EventLine("released", json::object()); }

std::string EndedLine(const absl::Status& why) {
  return EventLine(
      "ended", {{"reason", std::string(ReasonName(ReasonOf(why)))}, {"detail", kUnrenewedText}});
}

}  // namespace holdfast::server

// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/news_codec.h"

#include <utility>

#include "src/store/table/record_numbers.h"
#include "src/store/versioned/batch_tokens.h"
#include "src/store/versioned/state.pb.h"

namespace holdfast::versioned {

std::string EncodeNews(const std::vector<KeyNews>& news) {
  stored::News all;
  for (const KeyNews& one : news) {
    stored::News::One& to = *all.add_one();
    to.set_kind(static_cast<int64_t>(one.kind));
    to.set_ns(std::string(one.name.ns));
    to.set_key(std::string(one.name.key));
    to.set_owner(std::string(one.owner));
    to.set_hold_id(std::string(one.hold_id));
    to.set_session(std::string(one.session));
    to.set_mode(static_cast<int64_t>(one.mode));
    to.set_token(one.token);
    to.set_note(std::string(one.note));
    to.set_reason(static_cast<int64_t>(one.reason));
    to.set_lease_ns(absl::ToInt64Nanoseconds(one.lease));
    to.set_queue_length(one.queue_length);
  }
  return all.SerializeAsString();
}

std::vector<KeyNews> DecodeNews(absl::string_view bytes, int64_t revision) {
  stored::News all;
  std::vector<KeyNews> news;
  if (!all.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return news;
  for (const stored::News::One& from : all.one()) {
    const bool known_kind = from.kind() >= static_cast<int64_t>(KeyNews::Kind::kGranted) &&
                            from.kind() <= static_cast<int64_t>(KeyNews::Kind::kWaiting);
    const bool known_reason = from.reason() >= static_cast<int64_t>(LossReason::kLeaseExpired) &&
                              from.reason() <= static_cast<int64_t>(LossReason::kDrained);
    const Mode mode = table::ModeFrom(from.mode());
    if (!known_kind || !known_reason || !IsKnown(mode)) continue;
    KeyNews one;
    one.kind = static_cast<KeyNews::Kind>(from.kind());
    one.name = {from.ns(), from.key()};
    one.owner = from.owner();
    one.hold_id = from.hold_id();
    one.session = from.session();
    one.mode = mode;
    one.token = TokenOf(from.token(), revision);
    one.note = from.note();
    one.reason = static_cast<LossReason>(from.reason());
    one.lease = absl::Nanoseconds(from.lease_ns());
    one.queue_length = static_cast<uint32_t>(from.queue_length());
    news.push_back(std::move(one));
  }
  return news;
}

}  // namespace holdfast::versioned

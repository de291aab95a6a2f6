// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/key_text.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "client/cli/common/client_text.h"
#include "client/cli/common/mode.h"
#include "client/cli/common/quote.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"
#include "src/base/limits.h"

namespace holdfast::cli {
namespace {

using nlohmann::json;

int64_t FloorMillis(const google::protobuf::Duration& duration) {
  return absl::ToInt64Milliseconds(client::FromMessage(duration));
}

std::string TimeText(const google::protobuf::Duration& duration) {
  return DurationText(client::FromMessage(duration));
}

json WaiterJson(const v1::WaiterInLine& waiter) {
  json object = {{"daemon", waiter.daemon()},
                 {"ordering", waiter.ordering() == v1::ORDERING_FIFO ? "FIFO" : "BARGING"}};
  if (waiter.owner_fingerprint().empty()) return object;
  if (waiter.has_client()) object["client"] = ToJson(waiter.client());
  object["owner_fingerprint"] = waiter.owner_fingerprint();
  object["note"] = waiter.note();
  if (!waiter.traceparent().empty()) object["traceparent"] = waiter.traceparent();
  object["mode"] = ModeName(waiter.mode());
  object["waiting_for_ms"] = FloorMillis(waiter.waiting_for());
  object["gives_up_in_ms"] = FloorMillis(waiter.gives_up_in());
  return object;
}

json BlockerJson(const v1::Blocker& blocker) {
  const std::string kind = v1::BlockerKind_Name(blocker.kind());
  json object = {{"kind", std::string(absl::StripPrefix(kind, "BLOCKER_KIND_"))},
                 {"message", blocker.message()}};
  if (blocker.has_ends_within()) object["ends_within_ms"] = FloorMillis(blocker.ends_within());
  return object;
}

// An older daemon sends no blockers, so what its other fields say stands in.
std::vector<std::string> BlockerTexts(const v1::KeyState& state) {
  std::vector<std::string> texts;
  for (const v1::Blocker& blocker : state.blockers()) texts.push_back(Plain(blocker.message()));
  if (!texts.empty()) return texts;
  if (state.has_kept_for()) {
    texts.push_back(absl::StrCat(state.limit() > 0 ? "a permit is " : "",
                                 "in a minimum hold or release delay for another ",
                                 TimeText(state.kept_for())));
  }
  if (state.pinned()) texts.emplace_back("pinned by an open transaction (assert_held)");
  return texts;
}

// What follows the key in its first line.
std::string Headline(const v1::KeyState& state) {
  std::vector<std::string> parts;
  const std::string mode = ModeWord(state.mode());
  if (state.holders().empty()) {
    parts.emplace_back(state.free() && BlockerTexts(state).empty() ? "free" : "no holder");
  } else if (!IsLimited(state.mode())) {
    parts.push_back(absl::StrCat("token ", state.fencing_token()));
  }
  if (!mode.empty()) {
    parts.push_back(IsLimited(state.mode()) ? absl::StrCat(mode, "s of ", state.limit()) : mode);
  }
  if (state.other_limit() > 0) {
    parts.push_back(absl::StrCat("limits differ (also ", state.other_limit(), ")"));
  }
  if (state.holder_count() > 1) parts.push_back(absl::StrCat(state.holder_count(), " holders"));
  if (state.queue_length() > 0) parts.push_back(absl::StrCat(state.queue_length(), " waiting"));
  return absl::StrJoin(parts, ", ");
}

std::string PeerText(const v1::ClientInfo& client) {
  return client.peer().empty() ? "" : absl::StrCat(", from ", Plain(client.peer()));
}

// What a busy message leaves out.
std::string HolderDetails(const v1::Holder& holder) {
  std::string text = PeerText(holder.client());
  if (!holder.hold_id().empty()) absl::StrAppend(&text, ", hold ", Plain(holder.hold_id()));
  if (holder.hold_count() > 1) absl::StrAppend(&text, ", count ", holder.hold_count());
  if (IsLimited(holder.mode())) absl::StrAppend(&text, ", token ", holder.fencing_token());
  return text;
}

std::string WaiterText(const v1::WaiterInLine& waiter) {
  const std::string fifo = waiter.ordering() == v1::ORDERING_FIFO ? ", FIFO" : "";
  if (waiter.owner_fingerprint().empty()) {
    return absl::StrCat("waits at another daemon, ", waiter.daemon(), fifo);
  }
  std::string text = absl::StrCat(waiter.owner_fingerprint(), " waits");
  if (!waiter.note().empty()) absl::StrAppend(&text, " (", Plain(waiter.note()), ")");
  const std::string mode = ModeWord(waiter.mode());
  absl::StrAppend(&text, " for ", TimeText(waiter.waiting_for()), ", times out in ",
                  TimeText(waiter.gives_up_in()), mode.empty() ? "" : absl::StrCat(", ", mode),
                  fifo);
  if (waiter.has_client())
    absl::StrAppend(&text, ", ", Describe(waiter.client()), PeerText(waiter.client()));
  if (!waiter.traceparent().empty())
    absl::StrAppend(&text, ", trace ", Plain(waiter.traceparent()));
  return text;
}

}  // namespace

json ToJson(const v1::Holder& holder) {
  json object = {{"owner_fingerprint", holder.owner_fingerprint()},
                 {"hold_id", holder.hold_id()},
                 {"mode", ModeName(holder.mode())},
                 {"note", holder.note()},
                 {"hold_count", holder.hold_count()},
                 {"fencing_token", holder.fencing_token()},
                 {"has_session", holder.has_session()},
                 {"foreign", holder.foreign()}};
  if (!holder.traceparent().empty()) object["traceparent"] = holder.traceparent();
  if (!holder.client_name().empty()) object["client_name"] = holder.client_name();
  if (!holder.peer().empty()) object["peer"] = holder.peer();
  if (holder.has_client()) object["client"] = ToJson(holder.client());
  if (holder.has_held_for()) object["held_for_ms"] = FloorMillis(holder.held_for());
  if (holder.has_expires_in()) object["expires_in_ms"] = FloorMillis(holder.expires_in());
  if (holder.has_max_hold_remaining())
    object["max_hold_remaining_ms"] = FloorMillis(holder.max_hold_remaining());
  if (holder.has_min_hold_remaining())
    object["min_hold_remaining_ms"] = FloorMillis(holder.min_hold_remaining());
  return object;
}

json ToJson(const v1::KeyState& state) {
  json object = {{"key", state.key()},
                 {"free", state.free()},
                 {"fencing_token", state.fencing_token()},
                 {"queue_length", state.queue_length()},
                 {"holder_count", state.holder_count()},
                 {"holders", json::array()}};
  if (!state.free()) object["mode"] = ModeName(state.mode());
  if (state.limit() > 0) object["limit"] = state.limit();
  if (state.other_limit() > 0) object["other_limit"] = state.other_limit();
  for (const v1::Holder& holder : state.holders()) object["holders"].push_back(ToJson(holder));
  object["waiters"] = json::array();
  for (const v1::WaiterInLine& waiter : state.waiters())
    object["waiters"].push_back(WaiterJson(waiter));
  if (state.pinned()) object["pinned"] = true;
  if (state.has_kept_for()) object["kept_for_ms"] = FloorMillis(state.kept_for());
  object["blockers"] = json::array();
  for (const v1::Blocker& blocker : state.blockers())
    object["blockers"].push_back(BlockerJson(blocker));
  return object;
}

std::string Describe(const v1::KeyState& state) {
  std::string text = absl::StrCat(state.key(), "  ", Headline(state), "\n");
  for (const v1::Holder& holder : state.holders()) {
    absl::StrAppend(&text, "  ", Describe(holder), HolderDetails(holder), "\n");
  }
  if (const int64_t more = int64_t{state.holder_count()} - state.holders_size(); more > 0) {
    absl::StrAppend(&text, "  and ", more, " more\n");
  }
  for (const std::string& blocker : BlockerTexts(state))
    absl::StrAppend(&text, "  ", blocker, "\n");
  for (const v1::WaiterInLine& waiter : state.waiters()) {
    absl::StrAppend(&text, "  ", WaiterText(waiter), "\n");
  }
  return text;
}

std::string Describe(const v1::Holder& holder) {
  std::string text = absl::StrCat("held by ", holder.owner_fingerprint());
  if (!holder.note().empty()) absl::StrAppend(&text, " (", Plain(holder.note()), ")");
  if (holder.foreign()) absl::StrAppend(&text, " (a program without Holdfast)");
  if (holder.has_held_for()) {
    absl::StrAppend(&text, " for ", TimeText(holder.held_for()));
  }
  if (holder.has_expires_in()) {
    absl::StrAppend(&text, ", expires in ", TimeText(holder.expires_in()));
  } else {
    absl::StrAppend(&text, ", no expiry");
  }
  const bool is_final =
      holder.has_max_hold_remaining() &&
      client::FromMessage(holder.max_hold_remaining()) <= client::FromMessage(holder.expires_in());
  if (is_final) {
    absl::StrAppend(&text, " and is no longer renewed (max hold or force-release)");
  } else if (holder.has_session() && !holder.client().daemon_gone()) {
    absl::StrAppend(&text, " unless its session renews it");
  } else if (!holder.foreign()) {
    absl::StrAppend(&text, holder.has_session() ? " unless its session resumes"
                                                : " unless its holder renews it");
  }
  if (holder.has_max_hold_remaining() && !is_final) {
    absl::StrAppend(&text, ", max hold in ", TimeText(holder.max_hold_remaining()));
  }
  if (holder.has_min_hold_remaining()) {
    absl::StrAppend(&text, ", minimum hold for ", TimeText(holder.min_hold_remaining()));
  }
  if (holder.has_client()) {
    absl::StrAppend(&text, ", ", Describe(holder.client()));
  } else if (!holder.client_name().empty()) {  // from a daemon before 0.2.0
    absl::StrAppend(&text, ", client ", Plain(holder.client_name()), " at ", Plain(holder.peer()));
  }
  if (!holder.traceparent().empty())
    absl::StrAppend(&text, ", trace ", Plain(holder.traceparent()));
  return text;
}

std::string DescribeBusy(const v1::KeyState& state) {
  std::vector<std::string> parts;
  const int shown = std::min<int>(state.holders_size(), limits::kMaxHoldersInAnswer);
  parts.reserve(shown);
  for (int i = 0; i < shown; ++i) parts.push_back(Describe(state.holders(i)));
  if (const int64_t more = int64_t{state.holder_count()} - shown; more > 0) {
    parts.push_back(absl::StrCat("and ", more, " more"));
  }
  for (std::string& blocker : BlockerTexts(state)) parts.push_back(std::move(blocker));
  if (shown > 0 && state.blockers().empty() && IsLimited(state.holders(0).mode())) {
    parts.emplace_back("it is in use as a semaphore");
  }
  if (parts.empty()) {
    parts.emplace_back(
        "it has no holder, but was kept locked for a waiter, or by a minimum hold (--at-least), a "
        "release delay, or a PostgreSQL transaction that called assert_held");
  }
  if (state.queue_length() > 0) parts.push_back(absl::StrCat(state.queue_length(), " waiting"));
  return absl::StrCat(": ", absl::StrJoin(parts, "; "));
}

}  // namespace holdfast::cli

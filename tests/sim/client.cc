// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/client.h"

#include <algorithm>
#include <utility>

#include "client/lib/command_book.h"
#include "client/lib/convert.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"

namespace holdfast::sim {
namespace {

using client::FromMessage;
using client::ToMessage;

constexpr size_t kMaxRequests = 5;
// A steady client misses a progress heartbeat only if it is away for longer.
constexpr absl::Duration kSteadyFeed = absl::Seconds(1);

Mode ModeOf(v1::Mode mode) {
  return mode == v1::MODE_UNSPECIFIED ? Mode::kExclusive : static_cast<Mode>(mode);
}

template <typename Message>
void Name(const Hold& hold, Message& message) {
  message.set_key(std::string(hold.name.key));
  message.set_owner(hold.owner);
  message.set_hold_id(hold.hold_id);
}

}  // namespace

Client::Client(World* world, const Workload* workload, Fleet* fleet, Checker* checker,
               std::string name, bool has_session)
    : world_(*world),
      workload_(*workload),
      fleet_(*fleet),
      checker_(*checker),
      name_(std::move(name)),
      has_session_(has_session),
      owners_{"", "the-owner-of-" + name_} {
  if (world_.Chance(0.3)) owners_.emplace_back("an-owner-of-several");
  while (links_.size() < fleet_.size()) links_.emplace_back(world, workload_.link_delay);
  checker_.Add(this);
  Restart();
}

void Client::Restart() {
  process_ = &processes_.emplace_back(&world_, workload_.drift, [this] { AfterEvent(); });
  ActLater();
}

void Client::Exit(bool noticed) {
  world_.Note(name_, noticed ? " exits" : " vanishes");
  process_->Kill();
  Reset();
}

void Client::Reset() {
  holds_.clear();
  unacknowledged_.clear();
  requests_.clear();
}

void Client::Freeze(Nanos time) {
  world_.Note(name_, " is frozen for ms ", time / kMillisecond);
  checker_.Count("client freezes");
  process_->Freeze(time);
}

bool Client::WaitsFor(const KeyName& name, Nanos then) const {
  return std::ranges::any_of(requests_, [&](const Request& request) {
    return request.command.acquire().key() == name.key && request.sent_at <= then;
  });
}

Hold* Client::Find(const std::string& hold_id) {
  const auto hold = std::ranges::find(holds_, hold_id, &Hold::hold_id);
  return hold == holds_.end() ? nullptr : &*hold;
}

// ---- Acts

void Client::ActLater() {
  const Nanos gap = settling_ && !idle() ? std::min(workload_.gap, 20 * kMillisecond)
                    : settling_          ? std::max(workload_.gap, 250 * kMillisecond)
                                         : workload_.gap;
  process_->After(world_.Between(gap / 5, gap * 9 / 5), [this] {
    if (Prepare()) Act();
    ActLater();
  });
}

void Client::Act() {
  if (settling_) {
    AcknowledgeLosses();
    if (!holds_.empty()) Release(holds_.back());
  } else if (workload_.erratic) {
    ActErratically();
  } else {
    AcknowledgeLosses();
    FeedAll();
    for (int64_t key = 0; key < workload_.keys; ++key) ActSteadily(KeyAt(key));
  }
}

void Client::ActSteadily(const KeyName& key) {
  const bool busy = std::ranges::any_of(requests_, [&](const Request& request) {
    const v1::SessionCommand& command = request.command;
    return command.acquire().key() == key.key || command.release().key() == key.key ||
           command.renew().key() == key.key;
  });
  if (busy) return;
  const auto hold = std::ranges::find(holds_, key, &Hold::name);
  if (hold == holds_.end()) {
    const bool has_room = has_session_ || (holds_.empty() && requests_.empty());
    if (!has_room || !world_.Chance(0.3)) return;
    for (int64_t i = has_session_ ? workload_.burst : 1; i > 0; --i) Acquire(key, nullptr);
  } else if (world_.now() >= hold->work_until) {
    for (size_t i = holds_.size(); i-- > 0;) {
      if (holds_[i].name == key) Release(holds_[i]);
    }
  } else if (!has_session_) {
    if (world_.Chance(0.3)) Renew(*hold);
  } else if (hold->count == 1 && world_.Chance(0.05)) {
    Acquire(key, &*hold);
  }
}

void Client::ActErratically() {
  const int64_t dice = world_.Between(0, 99);
  Hold* const hold = holds_.empty()
                         ? nullptr
                         : &holds_[static_cast<size_t>(world_.Between(0, std::ssize(holds_) - 1))];
  if (dice < 45) {
    if (requests_.size() >= kMaxRequests) return;
    if (workload_.multi_key && dice < 15) return AcquireAll();
    if (hold != nullptr && world_.Chance(0.4)) return Acquire(hold->name, hold);
    Acquire(KeyAt(world_.Between(0, workload_.keys - 1)), nullptr);
  } else if (dice < 81) {
    if (hold != nullptr) Release(*hold);
  } else if (dice < 91) {
    if (hold != nullptr) has_session_&& world_.Chance(0.5) ? FeedAll() : Renew(*hold);
  } else if (dice < 98) {
    const auto acquire = std::ranges::find_if(requests_, client::IsAcquire, &Request::command);
    if (acquire != requests_.end()) GiveUp(acquire->id);
  } else {
    Freeze(world_.Millis(10, 1500));
  }
}

template <typename Target>
void Client::DrawMode(Target& target) {
  const bool is_usual = workload_.usual_mode.has_value() && world_.Chance(0.9);
  if (!is_usual && !workload_.erratic)
    return target.set_mode(world_.Chance(0.2) ? v1::MODE_SHARED : v1::MODE_EXCLUSIVE);
  if (!is_usual && (!workload_.all_modes || world_.Chance(0.3))) return;
  const LockMode& drawn =
      is_usual ? RulesOf(*workload_.usual_mode)
               : kLockModes[static_cast<size_t>(world_.Between(1, std::ssize(kLockModes) - 1))];
  target.set_mode(static_cast<v1::Mode>(drawn.mode));
  if (drawn.limited) target.set_limit(!workload_.erratic || world_.Chance(0.95) ? 2 : 3);
}

template <typename Terms>
void Client::DrawTerms(Terms& acquire) {
  const absl::Duration lease = world_.OneOf(workload_.leases);
  const auto leases = [&](int64_t low, int64_t high) {
    return ToMessage(lease * world_.Between(low, high) / 10);
  };
  *acquire.mutable_lease() = ToMessage(lease);
  Nanos wait = world_.Chance(0.3) ? 0 : world_.Between(kMillisecond, workload_.longest_wait);
  if (workload_.long_waits && world_.Chance(0.3)) wait = world_.Millis(30'000, 120'000);
  *acquire.mutable_wait() = ToMessage(ToDuration(wait));
  // An explicit 0 is no limit.
  *acquire.mutable_max_hold() = world_.Chance(0.75)   ? leases(0, 0)
                                : workload_.revocable ? leases(10, 30)
                                                      : leases(1000, 1000);
  const bool has_feed = has_session_ && workload_.revocable && world_.Chance(0.15);
  if (!workload_.erratic) {
    const bool has_owner = !has_session_ || workload_.burst == 1 || world_.Chance(0.5);
    if (has_owner) acquire.set_owner(absl::StrCat("the-owner-of-", name_, ".", last_id_));
    if (has_feed) *acquire.mutable_feed() = ToMessage(kSteadyFeed);
    return;
  }
  // A re-entry can add these to a hold, even one that is given up.
  if (has_feed) checker_.AllowLosses(LossReason::kFeedMissed);
  if (acquire.max_hold().ByteSizeLong() > 0) checker_.AllowLosses(LossReason::kMaxHold);
  const bool is_buyer = workload_.usual_mode.has_value() && world_.Chance(0.7);
  acquire.set_owner(is_buyer ? "" : world_.OneOf(owners_));
  if (has_feed) *acquire.mutable_feed() = ToMessage(world_.OneOf(workload_.leases));
  if (workload_.fifo && world_.Chance(0.7)) acquire.set_ordering(v1::ORDERING_FIFO);
  if (world_.Chance(0.05)) acquire.set_reentry(v1::REENTRY_REFUSE);
  if (world_.Chance(0.05) && FromMessage(acquire.max_hold()) == absl::ZeroDuration()) {
    *acquire.mutable_min_hold() = leases(1, 12);
  }
}

void Client::Acquire(const KeyName& key, const Hold* reentered) {
  v1::SessionCommand command;
  v1::AcquireRequest& acquire = *command.mutable_acquire();
  acquire.set_key(std::string(key.key));
  DrawMode(acquire);
  DrawTerms(acquire);
  if (reentered != nullptr) acquire.set_owner(reentered->owner);
  if (reentered != nullptr && !workload_.erratic) {
    acquire.set_mode(static_cast<v1::Mode>(reentered->mode));
    acquire.set_limit(reentered->limit);
    *acquire.mutable_lease() = ToMessage(reentered->lease);
    *acquire.mutable_feed() = ToMessage(reentered->feed);
    *acquire.mutable_max_hold() = ToMessage(absl::ZeroDuration());
  }
  Begin(std::move(command));
}

void Client::AcquireAll() {
  v1::SessionCommand command;
  v1::AcquireAllRequest& all = *command.mutable_acquire_all();
  const int64_t first = world_.Between(0, workload_.keys - 1);
  const int64_t stride = world_.Chance(0.5) ? 1 : workload_.keys - 1;
  for (int64_t i = world_.Between(1, workload_.keys); i > 0; --i) {
    v1::KeyAndMode& key = *all.add_keys();
    key.set_key(std::string(KeyAt((first + i * stride) % workload_.keys).key));
    DrawMode(key);
  }
  DrawTerms(all);
  Begin(std::move(command));
}

void Client::Release(Hold& hold) {
  checker_.Count("releases");
  v1::SessionCommand command;
  Name(hold, *command.mutable_release());
  command.mutable_release()->set_nested(hold.count > 1);
  const BootTime valid_until = process_->Now() + TimeLeft(hold);
  Begin(std::move(command));
  if (--hold.count > 0) return;
  if (checker_.strict()) checker_.OnLetGo(hold);
  requests_.back().released = hold;
  requests_.back().valid_until = valid_until;
  holds_.erase(holds_.begin() + (&hold - holds_.data()));
}

void Client::Renew(const Hold& hold) {
  v1::SessionCommand command;
  Name(hold, *command.mutable_renew());
  if (world_.Chance(0.7)) {
    const Nanos lease = world_.Between(ToNanos(limits::kMinLease), ToNanos(hold.lease));
    *command.mutable_renew()->mutable_lease() =
        ToMessage(world_.Chance(0.5) ? ToDuration(lease) : world_.OneOf(workload_.leases));
  }
  Begin(std::move(command));
}

void Client::FeedAll() {
  for (const Hold& hold : holds_) {
    if (hold.feed == absl::ZeroDuration()) continue;
    v1::SessionCommand command;
    command.mutable_feed()->set_hold_id(hold.hold_id);
    Begin(std::move(command));
  }
}

void Client::AcknowledgeLosses() {
  for (const Hold& hold : std::exchange(unacknowledged_, {})) {
    v1::SessionCommand command;
    command.mutable_lost_ack()->set_hold_id(hold.hold_id);
    Begin(std::move(command));
  }
}

void Client::Begin(v1::SessionCommand command) {
  if (world_.telling()) world_.Note(name_, " asks: ", command.ShortDebugString());
  requests_.push_back({++last_id_, std::move(command), world_.now()});
  Send(requests_.back());
}

void Client::GiveUp(uint64_t request_id) {
  world_.Note(name_, " gives up request ", request_id);
  checker_.Count("requests given up");
  std::erase_if(requests_, [&](const Request& request) { return request.id == request_id; });
  Cancel(request_id);
}

// ---- Responses

void Client::OnLost(const std::string& hold_id, const client::Loss& loss) {
  const auto hold = std::ranges::find(holds_, hold_id, &Hold::hold_id);
  if (hold == holds_.end()) return;
  if (has_session_) {
    lost_[hold_id] = loss.told;
    checker_.OnLost(*hold, loss);
    unacknowledged_.push_back(*hold);
  }
  holds_.erase(hold);
  if (has_session_ && workload_.erratic && world_.Chance(0.7) && Prepare()) AcknowledgeLosses();
}

void Client::OnReply(uint64_t request_id, const v1::SessionReply& reply) {
  const auto found = std::ranges::find(requests_, request_id, &Request::id);
  if (found == requests_.end()) return;
  const Request request = std::move(*found);
  requests_.erase(found);
  if (world_.telling()) world_.Note(name_, " gets: ", reply.ShortDebugString());
  const v1::SessionCommand& command = request.command;
  if (reply.has_error()) return OnError(request, reply.error());
  if (reply.acquire().has_grant()) {
    OnGrant(request, command.acquire(), command.acquire(), reply.acquire().grant());
  } else if (reply.has_acquire()) {
    const v1::NotAcquiredReason reason = reply.acquire().reason();
    checker_.Count(reason == v1::NOT_ACQUIRED_REASON_BUSY       ? "busy keys"
                   : reason == v1::NOT_ACQUIRED_REASON_DEADLOCK ? "deadlocks"
                                                                : "waits that timed out");
  } else if (reply.has_acquire_all()) {
    const v1::AcquireAllRequest& all = command.acquire_all();
    const int granted = reply.acquire_all().grants_size();
    checker_.Count(granted > 0 ? "multi-key grants" : "multi-key refusals");
    if (granted > 0 && granted != all.keys_size()) return Fail("not one grant for each key");
    for (int i = 0; i < granted; ++i) {
      OnGrant(request, all, all.keys(i), reply.acquire_all().grants(i));
    }
  } else if (reply.has_renew()) {
    const std::string& hold_id = command.renew().hold_id();
    if (lost_.contains(hold_id) && lost_.at(hold_id)) Fail(hold_id, " is renewed after its loss");
    Hold* const hold = Find(hold_id);
    if (hold == nullptr || !Relies(*hold)) return;
    checker_.Count("renewals");
    const v1::RenewResponse& renewed = reply.renew();
    client::GrantTimes times{FromMessage(renewed.waited()), FromMessage(renewed.lease()),
                             std::nullopt, FromMessage(renewed.safety_margin())};
    if (renewed.has_max_hold_remaining()) {
      times.max_hold_remaining = FromMessage(renewed.max_hold_remaining());
    }
    OnValidity(*hold, times);
  } else if (reply.has_release() && request.released.has_value() && has_session_) {
    const bool in_time = process_->Now() < request.valid_until;
    // An erratic client may have a re-entry in flight.
    const bool may_remain = workload_.erratic || request.released->joined;
    const bool is_last = !may_remain || reply.release().remaining_count() == 0;
    if (in_time && is_last) checker_.OnReleased(*request.released);
  }
}

template <typename Terms, typename Key>
void Client::OnGrant(const Request& request, const Terms& acquire, const Key& key,
                     const v1::Grant& grant) {
  const Mode mode = ModeOf(grant.mode());
  if (grant.key() != key.key()) Fail("a grant of another key: ", grant.hold_id());
  // It may have joined a hold of the same owner.
  if (!CanReenter(mode, ModeOf(key.mode()))) Fail("a grant in another mode: ", grant.hold_id());
  if (FromMessage(grant.waited()) > limits::kWakeRetry) checker_.Count("long waits");
  checker_.NoteChange();
  Hold* hold = Find(grant.hold_id());
  if (hold != nullptr) {
    checker_.Count("re-entries");
    if (hold->token != grant.fencing_token() || hold->mode != mode) {
      Fail("a re-entry with another token or mode: ", grant.hold_id());
    }
    ++hold->count;
    hold->lease = std::max(hold->lease, FromMessage(acquire.lease()));
  } else {
    hold = &holds_.emplace_back(
        Hold{.name = {"default", grant.key()},
             .owner = grant.owner(),
             .hold_id = grant.hold_id(),
             .mode = mode,
             .limit = key.limit(),
             .token = grant.fencing_token(),
             .lease = FromMessage(acquire.lease()),
             .feed = FromMessage(acquire.feed()),
             .asked_at = request.sent_at,
             .work_until = world_.now() + world_.Between(0, workload_.longest_work),
             .validity = std::nullopt});
    hold->joined = grant.hold_count() > 1 && !checker_.strict();
  }
  // As in the libraries, a re-entry that was in flight shares the loss of its hold.
  if (lost_.contains(hold->hold_id)) {
    unacknowledged_.push_back(*hold);
    return holds_.pop_back();
  }
  if (grant.has_max_hold_remaining()) {
    const Nanos end = world_.now() + ToNanos(FromMessage(grant.max_hold_remaining()));
    hold->max_hold_near = std::min(hold->max_hold_near, end - 200 * kMillisecond);
  }
  OnValidity(*hold, client::TimesOf(grant));
  if (hold->count == 1 && Relies(*hold)) checker_.OnNewHold(*hold);
}

void Client::OnError(const Request& request, const v1::Error& error) {
  switch (error.reason()) {
    case v1::ERROR_REASON_UNSPECIFIED:
      if (error.code() == static_cast<int>(absl::StatusCode::kUnavailable)) return;
      [[fallthrough]];
    case v1::ERROR_REASON_STORE_ERROR:
    case v1::ERROR_REASON_INVALID_FIELD:
    case v1::ERROR_REASON_COMMAND_MISMATCH:
    case v1::ERROR_REASON_UNSUPPORTED:
      return Fail("unexpected error: ", error.message());
    case v1::ERROR_REASON_UPGRADE_REFUSED:
    case v1::ERROR_REASON_MODE_MISMATCH:
    case v1::ERROR_REASON_LIMIT_MISMATCH:
      return checker_.Count("refusals of a mode");
    case v1::ERROR_REASON_PERMISSION_DENIED:
      return checker_.Count("denials");
    case v1::ERROR_REASON_LIMIT_REACHED:
      if (checker_.strict()) Fail("refused within its limits: ", error.message());
      return checker_.Count(error.field().starts_with("quota.") ? "quotas reached"
                                                                : "limits reached");
    default:
      if (request.command.has_renew() && !has_session_) {
        OnLost(request.command.renew().hold_id(), {});
      }
  }
}

}  // namespace holdfast::sim

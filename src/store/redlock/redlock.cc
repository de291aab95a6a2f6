// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/redlock.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace holdfast::redlock {
namespace {

// A server that is asked from within a turn may answer at once, and be asked again for that.
constexpr int kMaxRoundsPerTurn = 8;
// Estimates of a grace period's end that differ by less are the same one.
constexpr absl::Duration kGraceTolerance = absl::Milliseconds(50);
// Those who split the votes between them try again at different times: an attempt takes a few
// milliseconds.
constexpr int64_t kShortestPauseMs = 5;
constexpr int64_t kLongestPauseMs = 50;
// A server with this many more open requests than a quorum has gets no more until it catches up.
constexpr size_t kLongestLag = 10'000;

// Null: it is about no key, or does not care for the order.
const KeyName* NameOf(const Op& op) {
  return std::visit(
      [](const auto& one) -> const KeyName* {
        if constexpr (requires { one.hold.name; }) {
          return &one.hold.name;
        } else if constexpr (requires { one.name; }) {
          return &one.name;
        } else {
          return nullptr;
        }
      },
      op);
}

// Names two members that are one server process, which would have two votes; empty: there are none.
std::string FindDuplicate(const Members& members) {
  for (size_t i = 0; i < members.size(); ++i) {
    const SharedText& id = members[i]->server_id();
    for (size_t j = 0; j < i && !id.empty(); ++j) {
      if (members[j]->server_id() != id) continue;
      return absl::StrCat(members[j]->Describe(), " and ", members[i]->Describe(),
                          " are the same server (run id ", id,
                          "); a Redlock needs independent servers");
    }
  }
  return "";
}

}  // namespace

Redlock::Redlock(RedlockOptions options, std::vector<std::unique_ptr<Store>> servers,
                 const MakeAlarm& make_alarm)
    : options_(std::move(options)),
      clock_(*options_.clock),
      membership_(members_, options_),
      mending_(members_, clock_, this),
      broadcasts_(members_, &mending_, clock_, this),
      listings_(members_, &broadcasts_, this),
      watches_(members_, &broadcasts_, clock_, this),
      notifications_(members_, watches_, this),
      turns_(members_, options_),
      acquires_(members_, &mending_, &notifications_, &turns_, clock_, this),
      alarm_(make_alarm([this] { OnAlarm(); })),
      life_(absl::StrFormat("q%016x.", options_.random())) {
  Member::Owner* const owner = this;
  for (std::unique_ptr<Store>& server : servers) {
    if (Directory* const directory = server->directory()) directory_.Add(directory);
    members_.push_back(std::make_unique<Member>(members_.size(), std::move(server),
                                                options_.max_lease, clock_, owner));
  }
}

absl::Status Redlock::Start(StoreListener* listener) {
  listener_ = listener;
  membership_.Start();
  for (const std::unique_ptr<Member>& member : members_) {
    if (absl::Status status = member->Start(); !status.ok()) return status;
  }
  return absl::OkStatus();
}

void Redlock::Stop() {
  if (alarm_ == nullptr) return;
  listener_ = nullptr;
  alarm_.reset();
  for (const std::unique_ptr<Member>& member : members_) member->Stop();
  queue_.clear();
}

std::vector<StoreMember> Redlock::members() const {
  std::vector<StoreMember> states;
  states.reserve(members_.size());
  for (const auto& member : members_) states.push_back({member->Describe(), member->up()});
  return states;
}

std::string Redlock::Describe() const {
  return absl::StrCat("redlock:", absl::StrJoin(members_, ",", [](std::string* out, const auto& m) {
                        absl::StrAppend(out, m->Describe());
                      }));
}

void Redlock::Flush() {
  if (listener_ == nullptr) return;
  MindMembership();
  MindBacklogs();
  MindGrace();
  for (StoreRequest& request : std::exchange(queue_, {})) Begin(std::move(request));
  for (int round = 0; round == 0 || (round < kMaxRoundsPerTurn && AnyUnsent()); ++round) {
    for (const std::unique_ptr<Member>& member : members_) member->Flush();
  }
  SetAlarm();
}

bool Redlock::AnyUnsent() const {
  return std::any_of(members_.begin(), members_.end(),
                     [](const auto& member) { return member->has_unsent(); });
}

bool Redlock::Lane::MayBePassedBy(const Op& op) const {
  const auto* renewal = std::get_if<RenewOp>(&op);
  if (renewal == nullptr || renewal->hold.owner == owner) return false;
  const auto concerns_hold = [&](const auto& earlier) {
    if constexpr (requires { earlier.hold.owner; }) {
      return earlier.hold.owner == renewal->hold.owner;
    } else {
      return std::is_same_v<decltype(earlier), const ForceOp&>;
    }
  };
  return std::ranges::none_of(
      waiting, [&](const StoreRequest& earlier) { return std::visit(concerns_hold, earlier.op); });
}

void Redlock::Begin(StoreRequest request) {
  const KeyName* const name = NameOf(request.op);
  const auto lane = name == nullptr ? lanes_.end() : lanes_.find(*name);
  if (lane != lanes_.end() && !lane->second.MayBePassedBy(request.op)) {
    lane->second.waiting.push_back(std::move(request));
    return;
  }
  Carry(std::move(request));
  Proceed();
}

void Redlock::Proceed() {
  while (!decided_lanes_.empty()) {
    const KeyName name = std::move(decided_lanes_.back());
    decided_lanes_.pop_back();
    for (auto lane = lanes_.find(name); lane != lanes_.end() && !lane->second.acquires;
         lane = lanes_.find(name)) {
      if (lane->second.waiting.empty()) {
        lanes_.erase(lane);
        break;
      }
      StoreRequest next = std::move(lane->second.waiting.front());
      lane->second.waiting.pop_front();
      Carry(std::move(next));
    }
  }
}

void Redlock::Carry(StoreRequest request) {
  // No server's grace ends early: a promoted replica would be one of which nobody knows what it has
  // lost.
  if (std::holds_alternative<ReclaimedOp>(request.op)) return;
  if (!up_) {
    if (!HasAnswer(request)) return;
    return Answer(request.id, StoreFailure{StoreFailureKind::kUnreachable, false, why_down_});
  }
  if (auto* acquire = std::get_if<AcquireOp>(&request.op)) {
    if (acquire->is<operation::Acquire>() && !membership_.obstacle().empty()) {
      return Answer(request.id,
                    StoreFailure{StoreFailureKind::kRefused, false, membership_.obstacle()});
    }
    return acquires_.BeginAttempt(request.id, std::move(*acquire));
  }
  if (auto* op = std::get_if<ListOp>(&request.op))
    return listings_.List(request.id, std::move(*op));
  if (const auto* op = std::get_if<WatchOp>(&request.op)) return watches_.Watch(request.id, *op);
  if (const auto* op = std::get_if<UnwatchOp>(&request.op)) return watches_.Unwatch(*op);
  if (const auto* tell = std::get_if<TellOp>(&request.op)) {
    for (const std::unique_ptr<Member>& member : members_) member->Tell(*tell);
    return;
  }
  if (const auto* unsubscribe = std::get_if<UnsubscribeOp>(&request.op)) {
    return notifications_.Unsubscribe(unsubscribe->name);
  }
  if (const auto* subscribe = std::get_if<SubscribeOp>(&request.op))
    notifications_.Subscribe(subscribe->name);
  if (auto* pass_on = std::get_if<PassOnOp>(&request.op)) {
    turns_.OnPassOn(*pass_on);
    // The waiters then try again, and so learn whom the key is reserved for next.
    if (pass_on->kind == PassOnOp::Kind::kUnclaimed) {
      return Answer(request.id, Released{.freed = true, .kept_for = {}});
    }
    // The servers know none of the engine's places. It also means that a writer has given up.
    pass_on->kind = PassOnOp::Kind::kWriterGone;
    pass_on->place = {};
  }
  if (const auto* force = std::get_if<ForceOp>(&request.op)) {
    mending_.NoteForced(force->name, force->hold_id, SlowestResponse(options_.max_lease));
  }
  if (auto* release = std::get_if<ReleaseOp>(&request.op)) {
    mending_.Cancel(release->hold);
    if (release->op_id.empty() && release->kind == ReleaseKind::kOne) release->op_id = NewOp();
  }
  broadcasts_.AskAll(std::move(request));
}

void Redlock::OnAcquireBegun(const HoldRef& hold) {
  Lane& lane = lanes_[hold.name];
  lane.acquires = true;
  lane.owner = hold.owner;
}

void Redlock::OnAcquireDecided(const KeyName& name) {
  lanes_[name].acquires = false;
  decided_lanes_.push_back(name);
}

void Redlock::OnMemberEvent(size_t member, StoreEvent event) {
  switch (event.kind) {
    case StoreEvent::Kind::kUp:
      membership_.OnServerChanged(member);
      notifications_.Resubscribe(member);
      grace_detail_ = last_change_ = event.detail;
      MindHealth();
      return watches_.OnServerChanged(member);
    case StoreEvent::Kind::kDown:
      membership_.OnServerChanged(member);
      grace_detail_ = last_change_ = absl::StrCat(members_[member]->Describe(), ": ", event.detail);
      MindHealth();
      notifications_.MindAudience();
      return watches_.OnServerChanged(member);
    case StoreEvent::Kind::kGrace:
      grace_detail_ = event.detail;
      return;
    case StoreEvent::Kind::kWake:
      return notifications_.OnWake(member, std::move(event));
    case StoreEvent::Kind::kForced:
      mending_.NoteForced(event.name, event.hold_id, SlowestResponse(options_.max_lease));
      return Emit(std::move(event));
    case StoreEvent::Kind::kForgot:  // those who have holds renew them, and so put them back there
      membership_.OnServerChanged(member);
      if (started_) Emit(std::move(event));
      return;
    case StoreEvent::Kind::kNews:
    case StoreEvent::Kind::kNewsMissed:
      return watches_.OnNews(member, std::move(event));
    case StoreEvent::Kind::kAudience:
      return notifications_.MindAudience();
  }
}

void Redlock::MindHealth() {
  const auto is_up = [](const auto& member) { return member->up(); };
  const auto ups = static_cast<size_t>(std::count_if(members_.begin(), members_.end(), is_up));
  const size_t quorum = QuorumOf(members_.size());
  const auto is_down = [](const auto& member) { return member->is_known_down(); };
  const auto downs = static_cast<size_t>(std::count_if(members_.begin(), members_.end(), is_down));
  const std::string duplicate = FindDuplicate(members_);
  if (ups >= quorum && duplicate.empty() && membership_.joined()) {
    if (up_) return;
    started_ = up_ = true;
    return Emit({StoreEvent::Kind::kUp, {}, {}, Describe()});
  }
  why_down_ = absl::StrCat(ups, " of ", members_.size(), " servers are reachable, and ", quorum,
                           " are needed; ", last_change_);
  if (!duplicate.empty()) {
    why_down_ = duplicate;
  } else if (ups >= quorum) {
    const std::string& obstacle = membership_.obstacle();
    why_down_ = obstacle.empty() ? "this daemon's server list is being published" : obstacle;
    if (obstacle.empty() && !up_) return;
  } else if (downs <= members_.size() - quorum) {
    return;  // the others are about to come
  }
  if (std::exchange(up_, false)) FailAll();
  Emit({StoreEvent::Kind::kDown, {}, {}, why_down_});
}

void Redlock::MindMembership() {
  if (clock_.Now() < membership_.due()) return;
  if (membership_.Advance(/*may_join=*/FindDuplicate(members_).empty())) MindHealth();
}

void Redlock::MindBacklogs() {
  for (const std::unique_ptr<Member>& member : members_) {
    const auto far_ahead = std::ranges::count_if(members_, [&](const auto& other) {
      return other->up() && other->backlog() + kLongestLag <= member->backlog();
    });
    member->set_lagging(static_cast<size_t>(far_ahead) >= QuorumOf(members_.size()));
  }
}

// A server that comes up says a little later that it is in its grace period, so this is looked at
// once a turn.
void Redlock::MindGrace() {
  if (!up_ || !grace_detail_.has_value()) return;
  const std::string detail = *std::exchange(grace_detail_, std::nullopt);
  std::vector<absl::Duration> graces;
  for (const std::unique_ptr<Member>& member : members_) {
    if (member->up()) graces.push_back(member->grace());
  }
  // It is over as soon as a quorum is out of it.
  std::sort(graces.begin(), graces.end());
  const absl::Duration remaining = graces[QuorumOf(members_.size()) - 1];
  const bool known = grace_until_ != BootTime();
  const bool is_over = remaining == absl::ZeroDuration();
  const BootTime until = clock_.Now() + remaining;
  if (is_over ? !known : known && absl::AbsDuration(until - grace_until_) < kGraceTolerance) return;
  grace_until_ = is_over ? BootTime() : until;
  Emit({StoreEvent::Kind::kGrace, {}, remaining, detail});
}

void Redlock::FailAll() {
  std::vector<uint64_t> open;
  acquires_.ListOpen(&open);
  broadcasts_.ListOpen(&open);
  std::sort(open.begin(), open.end());
  for (const uint64_t id : open) {
    acquires_.Fail(id);
    broadcasts_.Fail(id);
  }
  Proceed();
  notifications_.Clear();
  watches_.Fail();
  turns_.LeaveAll();
}

void Redlock::WaitForRest(uint64_t id, const Votes& votes) {
  if (votes.meaningful() >= votes.quorum() && !votes.closed) {
    patience_.emplace(clock_.Now() + kPatience + votes.extra_wait, id);
  }
}

void Redlock::OnAlarm() {
  const BootTime now = clock_.Now();
  while (!patience_.empty() && patience_.begin()->first <= now) {
    const uint64_t id = patience_.begin()->second;
    patience_.erase(patience_.begin());
    acquires_.Close(id);
    broadcasts_.Close(id);
  }
  acquires_.RepairDue(now);
  watches_.Advance(now);
  for (const std::unique_ptr<Member>& member : members_) {
    if (member->retry_at() <= now) member->RetryOwed();
  }
  Proceed();
  SetAlarm();
}

void Redlock::SetAlarm() {
  BootTime next = patience_.empty() ? BootTime::Infinite() : patience_.begin()->first;
  next = std::min({next, acquires_.next_repair(), membership_.due(), watches_.due()});
  for (const std::unique_ptr<Member>& member : members_) next = std::min(next, member->retry_at());
  if (next.is_infinite() || alarm_ == nullptr) return;
  alarm_->Set(std::max(next - clock_.Now(), absl::ZeroDuration()));
}

void Redlock::Answer(uint64_t id, Result result) {
  if (listener_ != nullptr) listener_->OnStoreReply({id, std::move(result)});
}

void Redlock::Emit(StoreEvent event) {
  if (listener_ != nullptr) listener_->OnStoreEvent(std::move(event));
}

std::string Redlock::NewOp() { return absl::StrCat(life_, next_id_++); }

absl::Duration Redlock::Pause() const {
  const auto spread = static_cast<uint64_t>(kLongestPauseMs - kShortestPauseMs) * 1000;
  return absl::Milliseconds(kShortestPauseMs) +
         absl::Microseconds(static_cast<int64_t>(options_.random() % spread));
}

}  // namespace holdfast::redlock

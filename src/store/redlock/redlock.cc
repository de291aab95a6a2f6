// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/redlock.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace holdfast::redlock {
namespace {

// A server may respond within Flush(), which can cause further requests. This bounds the repeats.
constexpr int kMaxRoundsPerFlush = 8;
// Estimates of a grace period's end that differ by less are the same one.
constexpr absl::Duration kGraceTolerance = absl::Milliseconds(50);
// Rivals that have split a vote retry after different pauses. An attempt takes a few milliseconds.
constexpr int64_t kShortestPauseMs = 5;
constexpr int64_t kLongestPauseMs = 50;
// A server with this many more open requests than a quorum has gets no more until it catches up.
constexpr size_t kLongestLag = 10'000;

// Null if the request has no key, or needs no order.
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

// An error message if two members are one server process, which would have two votes. Otherwise
// empty.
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
      read_repair_(members_, clock_, this),
      broadcasts_(members_, &read_repair_, clock_, this),
      listings_(members_, &broadcasts_, this),
      watches_(members_, &broadcasts_, clock_, this),
      notifications_(members_, watches_, this),
      turns_(members_, options_),
      acquires_(members_, &read_repair_, &notifications_, &turns_, clock_, this),
      alarm_(make_alarm([this] { OnAlarm(); })),
      op_prefix_(absl::StrFormat("q%016x.", options_.random())) {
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
  UpdateMembership();
  UpdateLagging();
  UpdateGrace();
  for (StoreRequest& request : std::exchange(queue_, {})) Begin(std::move(request));
  for (int round = 0; round == 0 || (round < kMaxRoundsPerFlush && AnyUnsent()); ++round) {
    for (const std::unique_ptr<Member>& member : members_) member->Flush();
  }
  SetAlarm();
}

bool Redlock::AnyUnsent() const {
  return std::any_of(members_.begin(), members_.end(),
                     [](const auto& member) { return member->has_unsent(); });
}

void Redlock::Begin(StoreRequest request) {
  const KeyName* const name = NameOf(request.op);
  const auto backlog = name == nullptr ? backlogs_.end() : backlogs_.find(*name);
  if (backlog != backlogs_.end() && !backlog->second.Admits(request.op)) {
    return backlog->second.Add(std::move(request));
  }
  Dispatch(std::move(request));
  Proceed();
}

void Redlock::Proceed() {
  while (!decided_keys_.empty()) {
    const KeyName name = std::move(decided_keys_.back());
    decided_keys_.pop_back();
    for (auto backlog = backlogs_.find(name); backlog != backlogs_.end();
         backlog = backlogs_.find(name)) {
      std::optional<StoreRequest> next = backlog->second.TakeNext();
      if (!next.has_value()) {
        if (backlog->second.is_idle()) backlogs_.erase(backlog);
        break;
      }
      Dispatch(*std::move(next));
    }
  }
}

void Redlock::Dispatch(StoreRequest request) {
  // No server's grace period ends early, because nobody knows what a promoted replica among them
  // has lost.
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
    for (const std::unique_ptr<Member>& member : members_) member->Post(*tell);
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
    // The servers have none of the engine's queue entries. Leaving also means that a writer has
    // given up.
    pass_on->kind = PassOnOp::Kind::kWriterGone;
    pass_on->place = {};
  }
  if (const auto* force = std::get_if<ForceOp>(&request.op)) {
    read_repair_.NoteForced(force->name, force->hold_id, SlowestResponse(options_.max_lease));
  }
  if (auto* release = std::get_if<ReleaseOp>(&request.op)) {
    read_repair_.Cancel(release->hold);
    const auto backlog = backlogs_.find(release->hold.name);
    if (backlog != backlogs_.end()) backlog->second.OnRelease(release->hold.owner);
    if (release->op_id.empty() && release->kind == ReleaseKind::kOne) release->op_id = NewOp();
  }
  broadcasts_.AskAll(std::move(request));
}

void Redlock::OnAcquireBegun(const AcquireOp& op) { backlogs_[op.hold.name].OnBegun(op); }

void Redlock::OnAcquireDecided(const AcquireOp& op, const Result& result) {
  backlogs_[op.hold.name].OnDecided(op, result);
  decided_keys_.push_back(op.hold.name);
}

void Redlock::OnMemberEvent(size_t member, StoreEvent event) {
  switch (event.kind) {
    case StoreEvent::Kind::kUp:
      membership_.OnServerChanged(member);
      notifications_.Resubscribe(member);
      grace_detail_ = last_change_ = event.detail;
      UpdateHealth();
      return watches_.OnServerChanged(member);
    case StoreEvent::Kind::kDown:
      membership_.OnServerChanged(member);
      grace_detail_ = last_change_ = absl::StrCat(members_[member]->Describe(), ": ", event.detail);
      UpdateHealth();
      notifications_.UpdateAudience();
      return watches_.OnServerChanged(member);
    case StoreEvent::Kind::kGrace:
      grace_detail_ = event.detail;
      return;
    case StoreEvent::Kind::kWake:
      return notifications_.OnWake(member, std::move(event));
    case StoreEvent::Kind::kForced:
      read_repair_.NoteForced(event.name, event.hold_id, SlowestResponse(options_.max_lease));
      return Emit(std::move(event));
    case StoreEvent::Kind::kForgot:  // renewals restore the holds on that server
      membership_.OnServerChanged(member);
      if (started_) Emit(std::move(event));
      return;
    case StoreEvent::Kind::kNews:
    case StoreEvent::Kind::kNewsMissed:
      return watches_.OnWatchEvent(member, std::move(event));
    case StoreEvent::Kind::kAudience:
      return notifications_.UpdateAudience();
    case StoreEvent::Kind::kContended:
    case StoreEvent::Kind::kPartialStall:
      return;
  }
}

void Redlock::UpdateHealth() {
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
  } else if (!up_ && downs <= members_.size() - quorum) {
    return;  // the others are still connecting
  }
  if (std::exchange(up_, false)) FailAll();
  Emit({StoreEvent::Kind::kDown, {}, {}, why_down_});
}

void Redlock::UpdateMembership() {
  if (clock_.Now() < membership_.due()) return;
  if (membership_.Advance(/*may_join=*/FindDuplicate(members_).empty())) UpdateHealth();
}

void Redlock::UpdateLagging() {
  for (const std::unique_ptr<Member>& member : members_) {
    const auto far_ahead = std::ranges::count_if(members_, [&](const auto& other) {
      return other->up() && other->backlog() + kLongestLag <= member->backlog();
    });
    member->set_lagging(static_cast<size_t>(far_ahead) >= QuorumOf(members_.size()));
  }
}

// A server reports its grace period shortly after kUp, so this runs once in each loop iteration.
void Redlock::UpdateGrace() {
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
    round_timeouts_.emplace(clock_.Now() + kSlowServerTimeout + votes.extra_wait, id);
  }
}

void Redlock::OnAlarm() {
  const BootTime now = clock_.Now();
  while (!round_timeouts_.empty() && round_timeouts_.begin()->first <= now) {
    const uint64_t id = round_timeouts_.begin()->second;
    round_timeouts_.erase(round_timeouts_.begin());
    acquires_.Close(id);
    broadcasts_.Close(id);
  }
  acquires_.RepairDue(now);
  watches_.Advance(now);
  for (const std::unique_ptr<Member>& member : members_) {
    if (member->retry_at() <= now) member->ResendFailed();
  }
  Proceed();
  SetAlarm();
}

void Redlock::SetAlarm() {
  BootTime next = round_timeouts_.empty() ? BootTime::Infinite() : round_timeouts_.begin()->first;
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

std::string Redlock::NewOp() { return absl::StrCat(op_prefix_, next_id_++); }

absl::Duration Redlock::Pause() const {
  const auto spread = static_cast<uint64_t>(kLongestPauseMs - kShortestPauseMs) * 1000;
  return absl::Milliseconds(kShortestPauseMs) +
         absl::Microseconds(static_cast<int64_t>(options_.random() % spread));
}

}  // namespace holdfast::redlock

// SPDX-License-Identifier: Apache-2.0
//
// How the servers are, and what follows when that changes.
#include "src/store/redlock/redlock.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace holdfast::redlock {
namespace {

// A server that is asked from within a turn may answer at once, and be asked again for that.
constexpr int kMaxRoundsPerTurn = 8;
// Once a quorum has answered, and has not settled it, so long do the others have. They are about as
// far away, so it is much for one that works, and little for who waits.
constexpr absl::Duration kPatience = absl::Milliseconds(100);
// Estimates of a grace period's end that differ by less are the same one.
constexpr absl::Duration kGraceTolerance = absl::Milliseconds(50);
// Those who split the votes between them try again at different times: an attempt takes a few
// milliseconds.
constexpr int64_t kShortestPauseMs = 5;
constexpr int64_t kLongestPauseMs = 50;

// Names two members that are one server process, which would have two votes; empty: there are none.
std::string FindDuplicate(const std::vector<std::unique_ptr<Member>>& members) {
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
      mending_(&members_, [this] { return NewOp(); }),
      alarm_(make_alarm([this] { OnAlarm(); })),
      life_(absl::StrFormat("q%016x.", options_.random())) {
  Member::Owner* const owner = this;
  for (std::unique_ptr<Store>& server : servers) {
    members_.push_back(std::make_unique<Member>(members_.size(), std::move(server),
                                                options_.max_lease, clock_, owner));
  }
}

absl::Status Redlock::Start(StoreListener* listener) {
  listener_ = listener;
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

std::string Redlock::Describe() const {
  return absl::StrCat("redlock:", absl::StrJoin(members_, ",", [](std::string* out, const auto& m) {
                        absl::StrAppend(out, m->Describe());
                      }));
}

void Redlock::Flush() {
  if (listener_ == nullptr) return;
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

void Redlock::OnMemberEvent(size_t member, StoreEvent event) {
  switch (event.kind) {
    case StoreEvent::Kind::kUp:
      for (const auto& [name, blocks] : subscribed_) {
        members_[member]->Ask(SubscribeOp{name}, [](const Result&) {});
      }
      MindHealth(event.detail);
      return WatchElsewhere();
    case StoreEvent::Kind::kDown:
      MindHealth(absl::StrCat(members_[member]->Describe(), ": ", event.detail));
      MindAudience();
      return WatchElsewhere();
    case StoreEvent::Kind::kGrace:
      grace_detail_ = event.detail;
      return;
    case StoreEvent::Kind::kWake:
      return OnWake(member, std::move(event));
    case StoreEvent::Kind::kForced:
      return Emit(std::move(event));
    case StoreEvent::Kind::kForgot:  // those who have holds renew them, and so put them back there
      if (up_) Emit(std::move(event));
      return;
    case StoreEvent::Kind::kNews:
    case StoreEvent::Kind::kNewsMissed:
      if (member == watched_member_ && !watches_.empty()) Emit(std::move(event));
      return;
    case StoreEvent::Kind::kAudience:
      return MindAudience();
  }
}

void Redlock::MindHealth(const std::string& detail) {
  const auto is_up = [](const auto& member) { return member->up(); };
  const auto ups = static_cast<size_t>(std::count_if(members_.begin(), members_.end(), is_up));
  const size_t quorum = QuorumOf(members_.size());
  grace_detail_ = detail;
  const auto is_down = [](const auto& member) { return member->is_known_down(); };
  const auto downs = static_cast<size_t>(std::count_if(members_.begin(), members_.end(), is_down));
  const std::string duplicate = FindDuplicate(members_);
  if (ups >= quorum && duplicate.empty()) {
    // At the start all are waited for: what is locked before the last of them has come is at fewer
    // servers than it could be.
    if (up_ || (!started_ && ups + downs < members_.size())) return;
    started_ = up_ = true;
    return Emit({StoreEvent::Kind::kUp, {}, {}, Describe()});
  }
  why_down_ = absl::StrCat(ups, " of ", members_.size(), " servers can be reached, ", quorum,
                           " are needed; ", detail);
  if (!duplicate.empty()) {
    why_down_ = duplicate;
  } else if (downs <= members_.size() - quorum) {
    return;  // the others are about to come
  }
  if (std::exchange(up_, false)) FailAll();
  Emit({StoreEvent::Kind::kDown, {}, {}, why_down_});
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
  for (const auto& [id, attempt] : attempts_) open.push_back(id);
  for (const auto& [id, question] : questions_) open.push_back(id);
  std::sort(open.begin(), open.end());
  for (const uint64_t id : open) {
    if (const auto it = attempts_.find(id); it != attempts_.end()) {
      it->second->votes.closed = true;
      if (!it->second->decided) Lose(*it->second);
    } else if (const auto q = questions_.find(id); q != questions_.end() && !q->second->decided) {
      Decided(*q->second, TooFew(q->second->votes));
    }
  }
  Proceed();
  for (const auto& [name, blocks] : subscribed_) {
    for (const std::unique_ptr<Member>& member : members_) member->Tell(UnsubscribeOp{name});
  }
  subscribed_.clear();
  Unwatch();
}

void Redlock::WaitForRest(uint64_t id, const Votes& votes) {
  if (votes.given.size() >= votes.quorum() && !votes.closed) {
    patience_.emplace_back(clock_.Now() + kPatience, id);
  }
}

void Redlock::OnAlarm() {
  const BootTime now = clock_.Now();
  while (!patience_.empty() && patience_.front().first <= now) {
    const uint64_t id = patience_.front().second;
    patience_.pop_front();
    if (const auto it = attempts_.find(id); it != attempts_.end()) {
      it->second->votes.closed = true;
      Consider(id);
    } else if (const auto q = questions_.find(id); q != questions_.end()) {
      q->second->votes.closed = true;
      Count(id);
    }
  }
  for (; !to_mend_.empty() && to_mend_.front().at <= now; to_mend_.pop_front()) {
    ToMend& one = to_mend_.front();
    mending_.Begin(one.hold, one.source, std::move(one.lacking));
  }
  for (const std::unique_ptr<Member>& member : members_) {
    if (member->retry_at() <= now) member->RetryOwed();
  }
  Proceed();
  SetAlarm();
}

void Redlock::SetAlarm() {
  BootTime next = patience_.empty() ? BootTime::Infinite() : patience_.front().first;
  if (!to_mend_.empty()) next = std::min(next, to_mend_.front().at);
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

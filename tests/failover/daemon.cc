// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/daemon.h"

#include <algorithm>
#include <utility>

#include "src/store/redis/factory.h"

namespace holdfast::failover {
namespace {

// Servers count whole milliseconds.
constexpr absl::Duration kValidityMargin = absl::Milliseconds(10);
constexpr absl::Duration kTickInterval = absl::Milliseconds(100);
constexpr uint32_t kPermits = 2;

const HoldRef& HoldOf(const StoreRequest& request) {
  if (const auto* renew = std::get_if<RenewOp>(&request.op)) return renew->hold;
  if (const auto* release = std::get_if<ReleaseOp>(&request.op)) return release->hold;
  return std::get<AcquireOp>(request.op).hold;
}

std::string Describe(const StoreReply& reply) {
  if (const auto* granted = std::get_if<Granted>(&reply.result)) {
    return absl::StrCat("granted, token ", granted->token);
  }
  if (const auto* grace = std::get_if<InGrace>(&reply.result)) {
    return "grace period of " + absl::FormatDuration(grace->remaining);
  }
  if (const auto* failure = std::get_if<StoreFailure>(&reply.result)) {
    return absl::StrCat("failure ", static_cast<int>(failure->kind),
                        failure->maybe_applied ? ", maybe applied: " : ": ", failure->message);
  }
  if (std::holds_alternative<HoldGone>(reply.result)) return "gone";
  return std::holds_alternative<Busy>(reply.result) ? "busy" : "done";
}

}  // namespace

const std::vector<std::shared_ptr<Lock>>& Checker::InUse() {
  std::erase_if(in_use_, [&](const auto& lock) { return lock->valid_until <= world_.Now(); });
  return in_use_;
}

void Checker::OnGranted(const std::shared_ptr<Lock>& lock, BootTime sent) {
  const HoldRef& hold = lock->acquire.hold;
  std::string holders;
  uint32_t count = 0;
  for (const std::shared_ptr<Lock>& other : InUse()) {
    if (other->acquire.hold.name != hold.name) continue;
    absl::StrAppend(&holders, " ", other->acquire.hold.hold_id);
    ++count;
  }
  if (count >= std::max<uint32_t>(lock->acquire.limit, 1)) {
    world_.Fail(absl::StrCat("two holders: ", hold.hold_id, " gets ", hold.name.key,
                             ", which is in use by", holders));
  }
  const std::shared_ptr<Lock> earlier = std::exchange(latest_[hold.name], lock);
  if (earlier != nullptr && earlier->granted_at < sent && earlier->token >= lock->token) {
    world_.Fail(absl::StrCat("the token of ", hold.hold_id, " does not exceed an earlier one"));
  }
  in_use_.push_back(lock);
  last_grant_ = world_.Now();
}

Daemon::Daemon(World* world, Servers* servers, Checker* checker, Options options)
    : world_(*world),
      checker_(*checker),
      options_(std::move(options)),
      process_(world, options_.name, std::bind_front(&Servers::Accept, servers, options_.name),
               [this] { store_->Flush(); }) {
  world_.Note("* ", options_.name, " starts");
  RedisStoreOptions store;
  store.url = servers->Url();
  store.max_lease = options_.max_lease;
  store.acked_replicas = options_.acked_replicas;
  store.uses_roster = options_.uses_roster;
  store.no_grace = options_.no_grace;
  store.daemon_id = options_.name;
  store.random = [this] {
    return world_.RandomFor(absl::StrCat(options_.name, " ", world_.Now().nanos()))();
  };
  store.clock = world;
  store.log = [this](auto, absl::string_view text) { world_.Note(options_.name, " logs ", text); };
  store_ = MakeRedisStore(std::move(store), process_.loop()).value();
  if (!store_->Start(this).ok()) world_.Fail("the store does not start");
  process_.At(world_.Now() + world_.Millis(0, 20), [this] { Acquire(); });
  Tick();
}

void Daemon::Exit(bool cleanly) {
  if (!running()) return;
  world_.Note("* ", options_.name, cleanly ? " stops" : " dies");
  process_.Exit(cleanly);
  store_->Stop();
  store_.reset();
}

void Daemon::Submit(decltype(StoreRequest::op) op) {
  StoreRequest request{++last_id_, std::move(op)};
  if (HasAnswer(request)) pending_[request.id] = {request, world_.Now(), losses_};
  store_->Submit(std::move(request));
}

// Half of the attempts go for a key that is in use. The others' keys change over time, so that
// some hash slots are new to each daemon.
void Daemon::Acquire() {
  process_.At(world_.Now() + world_.Millis(1, options_.acquire_interval_ms), [this] { Acquire(); });
  if (draining_) return;
  const auto& in_use = checker_.InUse();
  const std::string id = absl::StrCat(options_.name, "-", last_id_ + 1);
  const int64_t first_key = absl::ToInt64Seconds(world_.Now() - World::kStart);
  AcquireOp op;
  op.hold.name = {"ns", absl::StrCat(world_.Chance(options_.semaphore_percent) ? "s" : "m",
                                     first_key + static_cast<int64_t>(world_.Below(6)))};
  if (!in_use.empty() && world_.Chance(50)) op.hold.name = world_.Pick(in_use)->acquire.hold.name;
  op.hold.owner = op.hold.hold_id = op.op_id = id;
  if (!returning_.empty()) {
    op.hold.name = returning_.back().name;
    op.hold.owner = returning_.back().owner;
    returning_.pop_back();
    // A delayed ping makes the engine vouch for a released permit. The store can tell only if it
    // has all the true holders.
    const auto is_stored = [&](const auto& lock) {
      return lock->acquire.hold.name == op.hold.name && !lock->acquire.hold.session.empty() &&
             lock->stored_at >= lost_at_;
    };
    if (std::ranges::count_if(in_use, is_stored) == kPermits) {
      world_.Count("reentry of a surplus permit");
      op.operation.emplace<operation::Probe>().vouched = true;
    }
  }
  if (!world_.Chance(options_.sessionless_percent)) op.hold.session = id;
  if (op.hold.name.key.view()[0] == 's') {
    op.mode = Mode::kPermit;
    op.limit = kPermits;
  }
  op.lease = options_.max_lease / (options_.short_leases && world_.Chance(50) ? 4 : 1);
  if (options_.minimum_holds && world_.Chance(3)) op.min_hold = op.lease;
  Submit(std::move(op));
}

void Daemon::Tick() {
  process_.At(world_.Now() + kTickInterval, [this] { Tick(); });
  Serve();
}

void Daemon::Serve() {
  const BootTime now = world_.Now();
  std::erase_if(holds_, [&](const auto& hold) { return hold.second.lock->valid_until <= now; });
  bool all_reclaimed = true;
  for (auto& [id, hold] : holds_) {
    const AcquireOp& acquire = hold.lock->acquire;
    const bool must_reclaim = hold.losses != losses_ && !acquire.hold.session.empty();
    all_reclaimed = all_reclaimed && !must_reclaim;
    if (hold.busy) continue;
    if (must_reclaim && hold.restored != losses_) {
      AcquireOp reclaim = acquire;
      reclaim.operation = operation::Reclaim{hold.lock->token};
      reclaim.held_for = now - hold.lock->asked_at;
      Submit(std::move(reclaim));
    } else if (now >= hold.release_at && hold.has_moved) {
      hold.lock->valid_until = now;
      Submit(ReleaseOp{
          .hold = acquire.hold, .kind = ReleaseKind::kAll, .op_id = {}, .timed_out = true});
    } else if (now >= hold.release_at) {
      // The checker goes on with the minimum hold.
      hold.lock->valid_until = std::clamp(hold.lock->asked_at + acquire.min_hold - kValidityMargin,
                                          now, hold.lock->valid_until);
      const std::shared_ptr<Lock> checked =
          std::exchange(hold.lock, std::make_shared<Lock>(*hold.lock));
      hold.lock->valid_until = now;
      Submit(ReleaseOp{acquire.hold, ReleaseKind::kOne, id + "r"});
    } else if (must_reclaim || now >= hold.renew_at) {
      // As the engine does for a client that has been silent since the loss.
      const absl::Duration of_grace = lost_at_ + options_.max_lease - now;
      const bool is_capped = hold.has_moved && of_grace > absl::ZeroDuration();
      const absl::Duration lease = is_capped ? std::min(acquire.lease, of_grace) : acquire.lease;
      Submit(RenewOp{acquire.hold, lease, acquire.mode, std::nullopt, hold.note});
    } else {
      continue;
    }
    hold.busy = true;
  }
  if (all_reclaimed && std::exchange(owes_reclaimed_, false)) {
    Submit(ReclaimedOp{losses_, std::max(abandoned_until_ - now, absl::ZeroDuration())});
  }
}

void Daemon::Abandon(const std::string& hold_id) {
  const std::shared_ptr<Lock> lock = holds_.extract(hold_id).mapped().lock;
  if (lock->acquire.hold.session.empty()) return;
  abandoned_until_ = std::max(abandoned_until_, lock->valid_until);
}

void Daemon::AbandonLocks() {
  while (!holds_.empty()) Abandon(std::string(holds_.begin()->first));
}

void Daemon::MoveSessionsTo(Daemon& other) {
  for (auto& [id, hold] : holds_) {
    if (hold.lock->acquire.hold.session.empty() || hold.has_moved) continue;
    const std::shared_ptr<Lock> lock = std::exchange(hold.lock, std::make_shared<Lock>(*hold.lock));
    hold.has_moved = true;
    hold.release_at = lock->valid_until;
    if (world_.Chance(30)) hold.renew_at = BootTime::Infinite();
    ++lock->acquire.hold.epoch;
    lock->acquire.lease = options_.max_lease;
    other.holds_[id] = {lock, world_.Now(), world_.Now() + options_.max_lease, other.losses_,
                        other.losses_};
  }
}

void Daemon::Drain() {
  draining_ = true;
  for (auto& [id, hold] : holds_) {
    if (!hold.has_moved) hold.release_at = world_.Now();
  }
}

void Daemon::OnStoreReply(StoreReply reply) {
  const auto found = pending_.extract(reply.id);
  if (found.empty()) return world_.Fail("a response to no request");
  const auto& [request, sent, losses] = found.mapped();
  const std::string id = HoldOf(request).hold_id;
  const BootTime now = world_.Now();
  const auto* const acquire = std::get_if<AcquireOp>(&request.op);
  const auto* const granted = std::get_if<Granted>(&reply.result);
  world_.Note(options_.name, " < ", id, " ", HoldOf(request).name.key, " ", Describe(reply));
  if (acquire != nullptr && acquire->attempt() != nullptr) {
    if (granted != nullptr || std::holds_alternative<Busy>(reply.result)) last_served_ = now;
    if (granted == nullptr) return;
    const BootTime valid_until = sent + granted->lease_remaining - kValidityMargin;
    if (valid_until <= now) return;
    const auto lock =
        std::make_shared<Lock>(Lock{*acquire, granted->token, sent, now, valid_until, sent});
    checker_.OnGranted(lock, sent);
    const absl::Duration use = world_.Millis(0, world_.Chance(70) ? 1000 : 10'000);
    holds_[id] = {lock, sent + acquire->lease / 3, now + use, losses_, losses_, granted->note};
    return;
  }
  if (const auto* release = std::get_if<ReleaseOp>(&request.op)) {
    if (std::holds_alternative<StoreFailure>(reply.result))
      process_.At(now + kTickInterval, [this, again = *release] { Submit(again); });
    const bool by_client = std::holds_alternative<Released>(reply.result) && !release->timed_out;
    if (by_client) released_.push_back(release->hold);
    return;
  }
  const auto it = holds_.find(id);
  if (it == holds_.end() || it->second.lock->valid_until <= now) return;
  Hold& hold = it->second;
  hold.busy = false;
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    hold.lock->valid_until =
        std::max(hold.lock->valid_until, sent + renewed->lease_remaining - kValidityMargin);
    hold.note = renewed->note;
    hold.renew_at = sent + hold.lock->acquire.lease / 3;
    if (hold.restored == losses) hold.losses = losses;
  } else if (granted != nullptr) {
    hold.note = granted->note;
    hold.restored = losses;
    hold.lock->stored_at = sent;
    if (sent + granted->lease_remaining >= hold.lock->valid_until) hold.losses = losses;
    world_.Count("reclaim");
  } else if (std::holds_alternative<HoldGone>(reply.result) && losses == losses_) {
    Abandon(id);
  }
}

void Daemon::OnStoreEvent(StoreEvent event) {
  const BootTime now = world_.Now();
  world_.Note(options_.name, " < event ", static_cast<int>(event.kind), " ",
              absl::FormatDuration(event.remaining), " ", event.detail);
  if (event.kind == StoreEvent::Kind::kGrace) {
    if (event.remaining == absl::ZeroDuration() && losses_ > 0) {
      world_.Count(grace_until_ > now + absl::Seconds(2) ? "early end of grace" : "end of grace");
      if (grace_until_ > now + absl::Seconds(2) && needs_roster_) world_.Count("end by the roster");
    }
    grace_until_ = now + event.remaining;
  }
  if (event.kind != StoreEvent::Kind::kForgot) return;
  needs_roster_ = event.detail.starts_with("the primary has changed, and") ||
                  event.detail == "this daemon last used another server";
  ++losses_;
  lost_at_ = now;
  owes_reclaimed_ = true;
  process_.At(now, [this] { Serve(); });
  if (exit_after_loss_.has_value()) {
    process_.At(now + *exit_after_loss_, [this] { Exit(/*cleanly=*/true); });
  }
}

}  // namespace holdfast::failover

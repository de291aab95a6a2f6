// SPDX-License-Identifier: Apache-2.0
//
// With default settings, no lock may be lost while some listed daemon can serve in time. A scenario
// has a few of these episodes, each of which starts when the leases have recovered from the last:
//  * A client's links to all daemons are silent or cut for under 6 s.
//  * One daemon and its links stay healthy. The others, and the links to them, have overlapping
//    faults of any kind and length.
//  * The store takes 3 s to respond, and the daemons are restarted one after the other.
//  * A client's proxies send GOAWAY and refuse new connections, but go on serving.
//  * All daemons lose the store for under 15 s. No client may move, or keep dialing.
//  * All daemons are down for under 13 s in a planned restart, while clients release or close.
//  * The same, but their successors accept connections long before they read from them.
//  * One daemon has a planned restart while the store is silent for all.
//  * A client's daemon freezes until the client has left.
//  * A client closes its session without releasing first.
//
// Each release must have reached the store soon after the episode.
//
// At the end all daemons may freeze until the clients have given up. That costs locks, but a grant
// that no client has received must not outlast its lease.
#include <algorithm>

#include "tests/sim/scenario.h"

namespace holdfast::sim {
namespace {

constexpr absl::Duration kDrainLimit = absl::Seconds(10);
// To notice a dead connection, resume and release.
constexpr Nanos kDeliveryTime = 7 * kSecond;
// The next ping of a session that only waits, that ping's timeout, and a resume.
constexpr Nanos kLeavingTime = 17 * kSecond;
// A renewal and the ping that reports it.
constexpr Nanos kRecoveryTime = 14 * kSecond;

class Outages {
 public:
  explicit Outages(Scenario& scenario) : s_(scenario), world_(scenario.world) {}
  void Run();

 private:
  // Mostly near the limit, where a slow reaction shows.
  Nanos Under(Nanos limit) {
    return limit - world_.Between(1, world_.Chance(0.7) ? limit / 8 : limit);
  }
  void Restart(size_t address, Nanos downtime);
  void Silence(SessionClient& client, size_t address, int64_t how, Nanos time);
  void InjectFault(size_t address, Nanos time);

  void SilenceAClient();
  void SpareOneDaemon();
  void RestartOnASlowStore();
  void ShutDownProxies();
  void LoseTheStore();
  void RestartAll();
  void RestartBehindABacklog();
  void RestartWithoutStore();
  void FreezeOne();
  void CloseASession();
  void FreezeAll();

  Scenario& s_;
  World& world_;
};

void Outages::Restart(size_t address, Nanos downtime) {
  if (Daemon* const daemon = s_.fleet.Vacate(address, downtime)) daemon->Drain(kDrainLimit, 0);
}

void Outages::Silence(SessionClient& client, size_t address, int64_t how, Nanos time) {
  world_.Note(client.name(), "'s link to address ", address, " has fault ", how, " for ms ",
              time / kMillisecond);
  ClientLink& link = client.link(address);
  if (how == 0) return link.Cut(time);
  // A direct connection has no network that could drop its data.
  how == 1 || client.style().direct > 0 ? link.Hold(time) : link.DropAll(time);
}

void Outages::SilenceAClient() {
  s_.checker.Count("short silences");
  SessionClient& client = *world_.OneOf(s_.session_clients);
  const Nanos time = Under(6 * kSecond);
  const int64_t how = world_.Between(0, 3);
  for (size_t address = 0; address < s_.fleet.size(); ++address)
    Silence(client, address, how, time);
  s_.RunFor(time);
}

void Outages::InjectFault(size_t address, Nanos time) {
  SessionClient& client = *world_.OneOf(s_.session_clients);
  Daemon* const daemon = s_.fleet.At(address);
  const int64_t dice = world_.Between(0, 7);
  world_.Note("address ", address, " has fault ", dice, " for ms ", time / kMillisecond);
  if (dice <= 1) return s_.PartitionFromStore(address, time);
  if (dice == 2) return s_.fleet.store_link(address).Slow(world_.Millis(2000, 10'000), time);
  if (dice == 3 && daemon != nullptr) return daemon->Freeze(time);
  if (dice == 4) return s_.fleet.Crash(address, time);
  if (dice == 5) return Restart(address, time);
  if (dice == 6) return client.link(address).GoAway(time);
  Silence(client, address, world_.Between(0, 2), time);
}

void Outages::SpareOneDaemon() {
  if (s_.fleet.size() == 1) return;
  s_.checker.Count("episodes with one healthy daemon");
  const size_t spared = s_.fleet.AnyAddress();
  world_.Note("address ", spared, " stays healthy");
  Nanos end = 0;
  for (int64_t faults = world_.Between(1, 5); faults > 0; --faults) {
    const auto offset = static_cast<size_t>(world_.Between(1, std::ssize(s_.fleet) - 1));
    const Nanos time = world_.Millis(1000, 40'000);
    end = std::max(end, world_.now() + time);
    InjectFault((spared + offset) % s_.fleet.size(), time);
    s_.RunFor(world_.Millis(0, 6000));
  }
  // Slow messages are still on their way after that.
  s_.RunFor(std::max<Nanos>(end - world_.now(), 0) + 20 * kSecond);
}

void Outages::RestartOnASlowStore() {
  if (s_.fleet.size() == 1) return;
  s_.checker.Count("rolling restarts on a slow store");
  world_.Note("the store is slow");
  constexpr Nanos kStep = 20 * kSecond;
  const Nanos lead = world_.Millis(0, 12'000);
  for (size_t address = 0; address < s_.fleet.size(); ++address) {
    s_.fleet.store_link(address).Slow(1500 * kMillisecond, lead + kStep * std::ssize(s_.fleet));
  }
  s_.RunFor(lead);
  for (size_t address = 0; address < s_.fleet.size(); ++address) {
    Restart(address, world_.Millis(100, 5000));
    s_.RunFor(kStep);
  }
  s_.RunFor(6 * kSecond);
}

void Outages::ShutDownProxies() {
  s_.checker.Count("proxies that shut down");
  SessionClient& client = *world_.OneOf(s_.session_clients);
  const Nanos time = world_.Millis(5000, 40'000);
  world_.Note(client.name(), " gets a GOAWAY");
  for (size_t address = 0; address < s_.fleet.size(); ++address) client.link(address).GoAway(time);
  s_.RunFor(time);
}

void Outages::LoseTheStore() {
  s_.checker.Count("outages of the store");
  SessionClient& client = *world_.OneOf(s_.session_clients);
  const int64_t opens = client.opens();
  const int64_t dials = client.dials();
  const bool was_open = client.address().has_value();
  const Nanos time = Under(14'500 * kMillisecond);
  for (size_t address = 0; address < s_.fleet.size(); ++address)
    s_.PartitionFromStore(address, time);
  s_.RunFor(time + kSecond);
  if (was_open && client.opens() != opens) {
    s_.checker.Fail(client.name(), " moved although no daemon had the store");
  }
  // The pause between probes starts at 50 ms, and grows to at least half a second.
  if (client.dials() - dials > 10 + 2 * time / kSecond) {
    s_.checker.Fail(client.name(), " dialed ", client.dials() - dials, " times in a store outage");
  }
}

void Outages::RestartAll() {
  s_.checker.Count("restarts of all daemons");
  const Nanos time = Under(13 * kSecond);
  for (size_t address = 0; address < s_.fleet.size(); ++address) Restart(address, time);
  if (world_.Chance(0.5)) {
    world_.After(world_.Between(0, time), [this] { world_.OneOf(s_.session_clients)->Close(); });
  }
  s_.RunFor(time);
}

// As with socket activation.
void Outages::RestartBehindABacklog() {
  s_.checker.Count("restarts behind a backlog");
  for (size_t address = 0; address < s_.fleet.size(); ++address) Restart(address, kSecond);
  s_.RunFor(kSecond);
  const Nanos time = Under(12 * kSecond);
  for (const auto& client : s_.session_clients) {
    for (size_t address = 0; address < s_.fleet.size(); ++address) client->link(address).Hold(time);
  }
  s_.RunFor(time);
}

void Outages::RestartWithoutStore() {
  const Nanos time = Under(12 * kSecond);
  world_.Note("the store is silent for ms ", time / kMillisecond);
  for (size_t address = 0; address < s_.fleet.size(); ++address) {
    s_.fleet.store_link(address).Hold(time);
  }
  Restart(s_.fleet.AnyAddress(), world_.Millis(100, 5000));
  s_.RunFor(time + 3 * kSecond);
}

void Outages::FreezeOne() {
  SessionClient& client = *world_.OneOf(s_.session_clients);
  const std::optional<size_t> address = client.address();
  if (s_.fleet.size() == 1 || !address.has_value() || s_.fleet.At(*address) == nullptr) return;
  const Nanos time = world_.Millis(8000, 19'000);
  const std::optional<uint64_t> request = client.oldest_request();
  s_.fleet.At(*address)->Freeze(time);
  s_.RunFor(time - kMillisecond);
  if (time > kLeavingTime && request.has_value() && client.oldest_request() == request &&
      client.address() == address) {
    s_.checker.Fail(client.name(), " still waits for a response from a frozen daemon");
  }
  s_.RunFor(20 * kSecond);
}

void Outages::CloseASession() { world_.OneOf(s_.session_clients)->Close(/*at_once=*/true); }

void Outages::FreezeAll() {
  s_.checker.Count("long freezes of all daemons");
  s_.checker.set_strict(false);
  const Nanos time = world_.Millis(30'000, 70'000);
  for (size_t address = 0; address < s_.fleet.size(); ++address) {
    if (Daemon* const daemon = s_.fleet.At(address)) daemon->Freeze(time);
  }
  const absl::Duration limit = limits::kDefaultLease + limits::kDefaultTtl;
  s_.RunFor(time + ToNanos(limit) + kDeliveryTime);
  for (int64_t key = 0; key < s_.workload.keys; ++key) {
    const table::KeyRecord* const record = s_.table->table().Find(KeyAt(key));
    if (record == nullptr) continue;
    for (const table::HoldRecord& hold : record->holds) {
      if (s_.checker.WasGranted(std::string(hold.hold_id))) continue;
      if (hold.deadline <= s_.table->Now() || s_.table->Now() - hold.granted_at < limit) continue;
      s_.checker.Fail(hold.hold_id, " is kept for a client that never got it");
    }
  }
}

void Outages::Run() {
  s_.checker.set_strict(true);
  s_.checker.ExpectLossesOnlyOfGrants();
  s_.workload.leases = {limits::kDefaultLease};
  s_.workload.gap = kSecond;
  s_.workload.longest_wait = 30 * kSecond;
  s_.workload.longest_work = world_.Chance(0.5) ? 15 * kSecond : 120 * kSecond;
  s_.workload.revocable = false;
  s_.options.engine.drain_linger = absl::Milliseconds(250);
  s_.options.wait_slack = 40 * kSecond;
  s_.UseTable(TableServer::Kind::kPlain);
  s_.StartDaemons(world_.Between(1, 3));
  for (int i = 0; i < 2; ++i) {
    SessionStyle style{.direct = world_.Chance(0.3) ? 1.0 : 0.0, .patient_close = true};
    if (style.direct > 0 && world_.Chance(0.5)) style.ttl = absl::ZeroDuration();
    s_.AddSessionClient(style);
  }
  for (int64_t episodes = world_.Between(1, 3); episodes > 0 && s_.ok(); --episodes) {
    s_.RunFor(kRecoveryTime - kDeliveryTime + world_.Millis(0, 10'000));
    using Episode = void (Outages::*)();
    (this->*world_.OneOf<Episode>(
                {&Outages::SilenceAClient, &Outages::SpareOneDaemon, &Outages::SpareOneDaemon,
                 &Outages::RestartOnASlowStore, &Outages::ShutDownProxies, &Outages::LoseTheStore,
                 &Outages::RestartAll, &Outages::RestartBehindABacklog,
                 &Outages::RestartWithoutStore, &Outages::FreezeOne, &Outages::CloseASession}))();
    const std::vector<Hold> released = s_.checker.TakeHoldsLetGo();
    s_.RunFor(kDeliveryTime);
    for (const Hold& hold : released) {
      if (s_.table->FindHold(hold.name, hold.hold_id) == nullptr) continue;
      s_.checker.Fail("the release of ", hold.hold_id, " was not delivered");
    }
  }
  if (s_.ok() && world_.Chance(0.3)) FreezeAll();
  s_.Settle(90 * kSecond);
  s_.Finish(90 * kSecond);
}

}  // namespace

void RunOutages(Scenario& scenario) { Outages(scenario).Run(); }

}  // namespace holdfast::sim

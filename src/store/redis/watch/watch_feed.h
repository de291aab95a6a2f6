// SPDX-License-Identifier: Apache-2.0
//
// Delivers the watch events of one Redis server to the engine, and reports a gap whenever some may
// have been missed.
//
// Scripts publish events only while the server's state says that a daemon watches. So the feed
// announces its watches there, and repeats that every limits::kWatchRefresh. (In a cluster the
// scripts count subscribers instead, and no announcement is sent.) Redis expires keys without an
// event, so the feed also checks each known hold at its deadline (hold_ledger.h).
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redis/requests/inspector.h"
#include "src/store/redis/watch/hold_ledger.h"
#include "src/store/uv_timer.h"

namespace holdfast::redis {

class WatchFeed {
 public:
  // Sees each published event before the listener does.
  using Tap = std::function<void(const HeardNews&)>;
  // Whether a key belongs to this server.
  using Serves = std::function<bool(const KeyName&)>;

  // Everything outlives it.
  WatchFeed(Connection* connection, const KeyLayout& layout, Batcher* batcher, Inspector* inspector,
            Responder* responder, uv_loop_t* loop, const Clock& clock, Tap tap, Serves serves);

  const std::vector<WatchOp>& watches() const { return watches_; }
  bool Covers(const KeyName& name) const;

  // ---- Starting a watch: Begin(), then OnSubscribed() or OnRefused(), then OnAnnounced().
  void Begin(StoreRequest request);
  // Returns false if the id is not that of a watch.
  bool OnSubscribed(uint64_t request_id);
  void OnRefused(uint64_t request_id) { starting_.erase(request_id); }
  // A Script::kWatch call was carried out. `uninterrupted`: the previous announcement was still in
  // force, so no event was missed.
  void OnAnnounced(const Command& command, bool uninterrupted);
  // Confirms to the server that this daemon watches, if it does.
  void Announce();
  void End(const UnwatchOp& op = {});
  void OnDisconnected();

  // ---- Receiving
  void OnMessage(absl::string_view message);
  // Events may have been missed. Reports that, and reads the holds again.
  void OnGap();
  // Another node of the cluster has published this.
  void OnEventElsewhere(const HeardNews& heard);
  // The result of a request with kFeedRequestId.
  void OnRead(const Result& result);
  // The same for kFeedListingId.
  void OnListed(const Result& result);
  // The server has lost data. Forgets the known holds, and reports a gap.
  void OnDataLost();
  // Holds may have been reclaimed, which causes no event.
  void OnGraceOver() { OnGap(); }

 private:
  bool watching() const { return !watches_.empty(); }
  void OnRefreshTimer();
  // Lists the holds that predate a watch, one listing after the other.
  void Scan(const WatchOp& watch);
  // Reads the key that equals the prefix.
  void ReadKeyOf(const WatchOp& watch);
  void StartScan();
  void ListPageOf(const WatchOp& watch, const std::string& cursor);
  void ArmExpiryTimer();
  void OnExpiryTimer();
  void EmitGap();
  void EmitEvent(KeyNews news);

  Connection& connection_;
  const KeyLayout& layout_;
  Batcher& batcher_;
  Inspector& inspector_;
  Responder& responder_;
  const Clock& clock_;
  const Tap tap_;
  const Serves serves_;
  UvTimer refresh_timer_;
  UvTimer expiry_timer_;
  HoldLedger ledger_;

  bool announced_ = false;
  bool read_failed_ = false;  // since the last refresh
  BootTime next_expiry_check_;
  absl::flat_hash_map<uint64_t, StoreRequest> starting_;  // not subscribed yet
  std::vector<WatchOp> watches_;
  std::deque<WatchOp> to_scan_;      // current watches, each at most once
  std::optional<WatchOp> scanning_;  // its page is in flight; it may have ended
};

}  // namespace holdfast::redis

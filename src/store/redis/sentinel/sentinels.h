// SPDX-License-Identifier: Apache-2.0
//
// Finds the primary through Redis Sentinel, and keeps it confirmed (confirmation.h). It polls every
// sentinel, also those that the URL does not list. If too few respond, it reads the replicas'
// offsets at the primary. One more connection subscribes to +switch-master.
// https://redis.io/docs/latest/develop/reference/sentinel-clients/
//
// Everything happens on the loop's thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/beat_timer.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/sentinel/confirmation.h"
#include "src/store/redis/sentinel/sentinel_link.h"

namespace holdfast::redis {

class Sentinels final : private ReplyHandler, private Connection::Owner {
 public:
  // Gets the time of the last confirmation. It is infinite if confirmations are off or denied.
  using OnConfirmed = std::function<void(BootTime)>;

  // `options.url` has sentinels. `clock` outlives it.
  Sentinels(Connection::Options options, absl::Duration max_lease, uv_loop_t* loop,
            const Clock& clock, OnConfirmed on_confirmed);
  ~Sentinels() override { Stop(); }

  // `primary` is the store's connection. It is broken when its server is replaced, or has been
  // unconfirmed for half of the longest lease.
  absl::Status Start(Connection* primary);
  void Stop();

  // `found` gets the primary once a sentinel has responded, or an error if all have failed.
  void Find(Connection::Found found);
  // Calls `then` once the connection's server is confirmed, unless the connection breaks first.
  void AwaitConfirmation(std::function<void()> then);
  // A confirmation is needed promptly after `delay`. It replaces an earlier such call.
  void ConfirmAfter(absl::Duration delay) { hurry_timer_.Start(delay); }
  void OnPrimaryUp() { down_since_ = BootTime::Infinite(); }
  void OnPrimaryDown();

  // The highest configuration epoch that a sentinel gives the primary. Each failover raises it,
  // also one that returns to an earlier primary. Unset if the sentinels do not allow SENTINEL
  // MASTER.
  std::optional<int64_t> epoch() const;

 private:
  // Of the subscription.
  void OnConnected() override;
  void OnDisconnected(const std::string& /*why*/) override {}
  void OnReply(const redisReply* reply) override;

  absl::Status AddLink(const RedisAddress& address, bool in_url);
  void UpdateLinks();
  std::vector<const SentinelReport*> Reports() const;
  void Hurry();
  void Poll();
  void ReadReplicas();
  void OnLinkChanged(const SentinelLink& link);
  void NoteDenials(Confirmation::Reports reports);
  void Publish();
  void CheckPrimary(BootTime now);
  void FailIfAllAreDown();
  bool confirms() const { return url_.confirm_primary && !denied_; }
  bool IsConfirmed() const;
  bool IsConnectedToPrimary() const;

  const Connection::Options options_;
  const RedisUrl& url_;
  const absl::Duration max_lease_;
  const absl::Duration interval_;
  uv_loop_t* const loop_;
  const Clock& clock_;
  const OnConfirmed on_confirmed_;
  Confirmation confirmation_;
  std::vector<std::unique_ptr<SentinelLink>> links_;
  Connection listening_;
  Connection* primary_ = nullptr;
  BeatTimer poll_timer_;
  UvTimer hurry_timer_;

  std::vector<Connection::Found> finding_;
  std::function<void()> awaiting_;
  BootTime polled_at_;
  BootTime hurry_until_;
  BootTime trying_since_;  // on this connection, and without a pause of the process
  BootTime down_since_ = BootTime::Infinite();
  bool reads_replicas_ = false;
  bool denied_ = false;
  bool warned_ = false;
};

}  // namespace holdfast::redis

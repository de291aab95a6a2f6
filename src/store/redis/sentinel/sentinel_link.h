// SPDX-License-Identifier: Apache-2.0
//
// A connection to one sentinel, which turns its responses into a SentinelReport.
//
// Everything happens on the loop's thread.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "src/store/redis/net/connection.h"
#include "src/store/redis/sentinel/confirmation.h"

namespace holdfast::redis {

class SentinelLink final : private Connection::Owner {
 public:
  // `options.url` is the sentinel's. `on_change` is called after each report and each failure.
  SentinelLink(const Connection::Options& options, bool in_url, uv_loop_t* loop, const Clock& clock,
               std::function<void(const SentinelLink&)> on_change);
  ~SentinelLink() override { Stop(); }

  absl::Status Start() { return connection_.Start(); }
  void Stop() { connection_.Stop(); }
  // Does nothing while a response is due. The lists of peers and replicas are long, so unless
  // `with_lists` is set they are read only now and then, and when they may have changed.
  void Ask(bool with_lists);

  RedisAddress address() const { return {connection_.server().host, connection_.server().port}; }
  bool in_url() const { return in_url_; }
  // The latest one on this connection.
  const std::optional<SentinelReport>& report() const { return report_; }
  // Why there is none; empty during the first attempt.
  const std::string& failure() const { return failure_; }

 private:
  void OnConnected() override { Ask(/*with_lists=*/true); }
  void OnDisconnected(const std::string& why) override;
  // `read` gets the response unless it is an error.
  void Query(absl::Span<const absl::string_view> command,
             std::function<void(const redisReply&)> read);
  void AskForLists();
  void OnAddress(const redisReply& reply, bool with_lists);

  const bool in_url_;
  const Clock& clock_;
  const std::function<void(const SentinelLink&)> on_change_;
  Connection connection_;
  std::optional<SentinelReport> report_;
  SentinelReport next_;  // while responses arrive
  bool asking_ = false;
  BootTime listed_at_;
  std::string failure_;
};

}  // namespace holdfast::redis

// SPDX-License-Identifier: Apache-2.0
//
// The first exchange on a connection to Redis, which makes the connection safe to use for locks.
//  * It identifies the server, and refuses a replica.
//  * It has the server close this daemon's previous connection, so that no request from there takes
//    effect later.
//  * It loads the scripts.
//
// The server's ids name its incarnation: one lifetime of a primary's data, which a restart or a
// promotion ends.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "src/store/redis/net/connection.h"
#include "src/store/redis/net/log.h"
#include "src/store/redis/net/server_info.h"
#include "src/store/redis/scripting/script_set.h"

namespace holdfast::redis {

class Handshake {
 public:
  // Called if the server is a usable primary. Otherwise the connection is broken with the reason.
  using Done = std::function<void()>;

  // `connection` and `scripts` outlive it. The scripts that run once on each connection are not
  // loaded: the caller sends them as text.
  Handshake(Connection* connection, ScriptSet* scripts, ScriptSet::Scope scope, LogFunction log);

  // On a new connection.
  void Begin(const Done& done);
  // On the same connection, after a script met data of another incarnation.
  void Repeat(const Done& done);

  // The connection will carry writes, so the next one must close it first. Returns whether the
  // previous such connection went to the same server process.
  bool MarkInUse();

  // The arguments of hidden_loss.lua, which looks for signs of lost data on a server that hides its
  // run id or replication id. All are empty unless the connection is new and goes to such a server.
  struct Evidence {
    std::string same_for;  // ms for which the server has been the same process
    std::string replicas;  // how many it reports, if it hides its replication id
    std::string may_lag;   // kYes: Acknowledgements::replica_may_lag()
  };
  // `away_for`: the time since this daemon last wrote to the server; nullopt if it never has.
  Evidence EvidenceOfLoss(std::optional<absl::Duration> away_for, bool replica_may_lag) const;

  // Whether the server's clock is surely within kClockSkew of `expected_ms` at `now`. Two round
  // trips of the handshake read that clock, so one slow request does not matter.
  bool ClockAgrees(int64_t expected_ms, BootTime now) const;

  const ServerInfo& server() const { return server_; }
  std::string incarnation() const { return server_.Incarnation(); }
  // The addresses under which a former primary may have listed this server, separated by a space.
  std::string Addresses() const;

 private:
  struct ClockSample {
    int64_t server_ms;
    BootTime sent;
    BootTime received;
  };

  // Returns whether the reply has a value. After a transient error the handshake fails.
  bool HasValue(absl::string_view command, const redisReply* reply);
  void Identify(const Done& then);
  void SampleClock();
  void ClosePrevious();
  void LoadScripts(const Done& done);
  void Finish(const Done& done);

  Connection& connection_;
  ScriptSet& scripts_;
  const ScriptSet::Scope scope_;
  const LogFunction log_;

  ServerInfo server_;
  std::optional<ClockSample> fastest_sample_;
  std::string own_address_;
  bool is_new_ = true;
  std::string refusal_;  // why the server denied a command; empty if it did not
  BootTime begun_at_;
  int64_t client_id_ = 0;       // 0: unknown
  int64_t used_client_id_ = 0;  // of the last connection in use, which went to `used_run_id_`
  BootTime used_since_;
  std::string used_run_id_;
};

}  // namespace holdfast::redis

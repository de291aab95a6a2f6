// SPDX-License-Identifier: Apache-2.0
//
// Tracks the script calls in flight on one connection, and guarantees that calls for one key are
// carried out in the order of submission.
//
// A call does nothing if the server has lost its scripts, or if the call's marker differs from the
// stored one, which changes when data may have been lost (failover/recovery.h). The pipeline then
// drains: it sends nothing new until every call in flight has its response. Next it reloads the
// scripts or has the server identified again, repeats the calls that did nothing in their order,
// and sends the rest.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/store_types.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/scripting/script_set.h"

namespace holdfast::redis {

class Pipeline;

// One script call, such as a batch of acquires and releases, or an inspection of some keys.
class Command final : public ReplyHandler {
 public:
  explicit Command(Script script) : script(script) {}
  ~Command() override;
  void OnReply(const redisReply* reply) override;

  // Removes the call from its pipeline's work in flight. It may then be sent again.
  void Leave();

  const Script script;
  int slot = kNoSlot;  // its hash slot, in a cluster
  std::vector<StoreRequest> requests;
  size_t work = 0;             // the requests' cost, as CrowdMemory estimates it; fixed once sent
  std::vector<KeyName> names;  // inspect: the keys that remain to be read
  ListPage page;               // inspect for a listing: what was found so far
  KeyReport report;            // inspect of one key: the holders found so far
  Forced forced;               // force-release: the result so far
  std::string after;           // the holder after which to continue
  BootTime sent;

 private:
  friend class Pipeline;
  Pipeline* pipeline_ = nullptr;
  uint64_t sequence_ = 0;
  int attempts_ = 0;
  bool unknown_script_ = false;  // its last response was NOSCRIPT
};

class Pipeline {
 public:
  // What the pipeline has to do after the host has read a reply.
  struct Verdict {
    std::unique_ptr<Command> again;  // it was not carried out: send it again
    bool reidentify = false;         // the data's marker is not the expected one
  };

  class Host {
   public:
    virtual ~Host() = default;
    // Writes the whole call; `head` is EVALSHA or EVAL, `script` what it names.
    virtual void Encode(const Command& command, absl::string_view head, absl::string_view script,
                        RespWriter* out) = 0;
    virtual Verdict OnResponse(std::unique_ptr<Command> command, const redisReply& reply) = 0;
    // The connection ended before the call had a response.
    virtual void OnLost(std::unique_ptr<Command> command, bool maybe_applied) = 0;
    // Identifies the server again and reads its marker, then calls Resume().
    virtual void Reidentify() = 0;
    // Order can no longer be kept: break the connection.
    virtual void GiveUp(const std::string& why) = 0;
  };

  Pipeline(Connection* connection, ScriptSet* scripts, const KeyLayout& layout, const Clock& clock,
           Host* host)
      : connection_(connection), scripts_(scripts), layout_(layout), clock_(clock), host_(host) {}

  // Appends the call to the connection's output, or keeps it while the pipeline drains.
  void Send(std::unique_ptr<Command> command);

  // Ends the draining, and sends the calls that were kept.
  void Resume();

  // The summed Command::work of all calls that were passed to Send() and are not finished.
  size_t work_in_flight() const { return work_in_flight_; }
  // Whether the last call took long.
  bool slow() const { return slow_; }

  // The connection has ended. Calls that were never sent are reported as lost too.
  void Reset();

 private:
  friend class Command;

  void Transmit(std::unique_ptr<Command> command);
  void OnReply(std::unique_ptr<Command> command, const redisReply* reply);
  void Drain() { draining_ = true; }
  void Reload();
  // Whether a later call for a key was carried out while an earlier one was not.
  bool OrderBroken() const;
  void ForKeys(const Command& command, const std::function<void(const std::string&)>& fn) const;

  Connection* const connection_;
  ScriptSet* const scripts_;
  const KeyLayout& layout_;
  const Clock& clock_;
  Host* const host_;
  RespWriter writer_;
  uint64_t next_sequence_ = 1;
  size_t in_flight_ = 0;
  size_t work_in_flight_ = 0;

  bool slow_ = false;
  bool draining_ = false;
  bool reload_ = false;
  bool must_identify_ = false;
  bool identifying_ = false;
  std::deque<std::unique_ptr<Command>> again_;    // not carried out, in order
  std::deque<std::unique_ptr<Command>> waiting_;  // never sent, in order
  // While draining: the last call carried out for a key.
  absl::flat_hash_map<std::string, uint64_t> carried_out_;
};

}  // namespace holdfast::redis

// SPDX-License-Identifier: Apache-2.0
//
// Lists of requests through the scripts of the Redis store, on a real Redis, by the time of the
// list.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/scripting/script_set.h"
#include "tests/differential/lists.h"

struct redisContext;
struct redisReply;

namespace holdfast::testing {

// Which of the scripts' paths are taken: those for common cases and for keys that many hold,
// wherever they can be; the latter from some holders on, as in production; or none of them.
// kCluster is kShort with the scripts' parts for a cluster.
enum class Paths { kShort, kMixed, kLong, kCluster };

class RedisSide {
 public:
  RedisSide(const std::string& socket_path, Paths paths);
  ~RedisSide();
  RedisSide(const RedisSide&) = delete;
  RedisSide& operator=(const RedisSide&) = delete;

  // Why it cannot be used; empty: it can.
  const std::string& trouble() const { return trouble_; }

  // How many renewals were done by the known record.
  size_t known_renewals() const { return known_renewals_; }
  // How many requests of that kind had a call for themselves, and were told no more than they need.
  template <typename Op>
  size_t ordinary() const {
    const auto found = ordinary_.find(decltype(StoreRequest::op)(Op()).index());
    return found == ordinary_.end() ? 0 : found->second;
  }

  // The same for a release together with the next waiter's acquire.
  size_t handoffs() const { return handoffs_; }

  // Sends the whole list. `prefix` has to be new to the server.
  void Send(const std::vector<Step>& list, const std::string& prefix);
  // The answers to all steps of the list that was sent, as in Step::answers.
  std::vector<std::vector<Result>> Receive(const std::vector<Step>& list);

 private:
  void Load(redis::Script script);
  std::string ForTest(absl::string_view text) const;
  void Begin(redis::Script script, size_t args);
  void Command(const std::vector<std::string>& args);
  redis::KeyLayout LayoutOf(const std::string& prefix) const;
  void SendLoss(const Step& step, const redis::KeyLayout& layout);
  void SendStep(const Step& step, const redis::KeyLayout& layout);
  void SendRequests(const Step& step, const redis::KeyLayout& layout);
  void SendRenewals(const Step& step, const redis::KeyLayout& layout);
  // What the daemon would know of records, by the table's answers.
  void LearnRecords(const Step& step);
  std::vector<Result> ReceiveStep(const Step& step);
  std::vector<Result> ReadRenewals(const Step& step, const redisReply& reply);
  std::shared_ptr<redisReply> Next();

  const Paths paths_;
  redisContext* context_ = nullptr;
  const std::string node_;  // empty: the scripts are not those for a cluster
  redis::ScriptSet scripts_{absl::Seconds(60), 0, node_};
  std::map<redis::Script, std::string> shas_;
  std::string advance_sha_;
  redis::RespWriter writer_;
  redis::StringPacker packer_;
  redis::RenewalPackers renewal_packers_;
  std::map<std::string, redis::KnownRecord> known_;
  std::map<const RenewOp*, redis::KnownRecord> used_;  // as the renewals were sent
  size_t known_renewals_ = 0;
  size_t handoffs_ = 0;
  std::map<size_t, size_t> ordinary_;  // by the place of the kind in StoreRequest::op
  std::string trouble_;
};

}  // namespace holdfast::testing

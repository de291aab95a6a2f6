// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/sentinel/sentinel_link.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kListInterval = absl::Seconds(30);

// A sentinel describes a server or a peer by names and values in turn.
absl::string_view TextField(const redisReply& fields, absl::string_view name) {
  for (size_t i = 0; i + 1 < fields.elements; i += 2) {
    if (TextOf(fields.element[i]) == name) return TextOf(fields.element[i + 1]);
  }
  return "";
}

template <typename Number>
std::optional<Number> NumberField(const redisReply& fields, absl::string_view name) {
  Number number = 0;
  return absl::SimpleAtoi(TextField(fields, name), &number) ? std::optional(number) : std::nullopt;
}

}  // namespace

SentinelLink::SentinelLink(const Connection::Options& options, bool in_url, uv_loop_t* loop,
                           const Clock& clock, std::function<void(const SentinelLink&)> on_change)
    : in_url_(in_url),
      clock_(clock),
      on_change_(std::move(on_change)),
      connection_(options, loop, clock, this) {}

void SentinelLink::OnDisconnected(const std::string& why) {
  asking_ = false;
  report_.reset();
  failure_ = why;
  on_change_(*this);
}

void SentinelLink::Query(absl::Span<const absl::string_view> command,
                         std::function<void(const redisReply&)> read) {
  connection_.Call(command, [this, name = std::string(command[1]),
                             read = std::move(read)](const redisReply* reply) {
    if (IsError(reply)) {
      next_.denial = absl::StrCat("the sentinel at ", connection_.server().Describe(),
                                  " refuses SENTINEL ", name, ": ", TextOf(reply));
    } else if (reply != nullptr) {
      read(*reply);
    }
  });
}

void SentinelLink::Ask(bool with_lists) {
  if (!connection_.connected() || std::exchange(asking_, true)) return;
  const RedisUrl& url = connection_.server();
  next_ = report_.value_or(SentinelReport());
  if (next_.id.empty()) next_.id = url.Describe();
  next_.in_url = in_url_;
  next_.asked = clock_.Now();
  next_.primary = {};
  with_lists = url.confirm_primary && (with_lists || next_.asked - listed_at_ > kListInterval ||
                                       (!next_.replicas.has_value() && next_.denial.empty()));
  // First, so that a hello with a higher epoch would show in the responses below.
  if (with_lists) AskForLists();
  Query({"SENTINEL", "MASTER", url.primary_name}, [this](const redisReply& fields) {
    next_.primary.epoch = NumberField<int64_t>(fields, "config-epoch");
    next_.primary.run_id = std::string(TextField(fields, "runid"));
    next_.group_size = size_t{1} + NumberField<uint32_t>(fields, "num-other-sentinels").value_or(0);
    next_.replica_count = NumberField<uint32_t>(fields, "num-slaves").value_or(0);
  });
  connection_.Call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", url.primary_name},
                   [this, with_lists](const redisReply* reply) {
                     if (reply != nullptr) OnAddress(*reply, with_lists);
                   });
  connection_.Flush();
}

void SentinelLink::AskForLists() {
  const std::string& name = connection_.server().primary_name;
  listed_at_ = next_.asked;
  next_.denial.clear();
  Query({"SENTINEL", "MYID"},
        [this](const redisReply& id) { next_.id = std::string(TextOf(&id)); });
  Query({"SENTINEL", "SENTINELS", name}, [this](const redisReply& peers) {
    const std::vector<SentinelReport::Peer> before = std::exchange(next_.peers, {});
    for (const redisReply* peer : absl::MakeConstSpan(peers.element, peers.elements)) {
      const absl::Duration silence = absl::Milliseconds(
          NumberField<uint32_t>(*peer, "last-hello-message").value_or(UINT32_MAX));
      next_.peers.push_back(
          {std::string(TextField(*peer, "runid")),
           {std::string(TextField(*peer, "ip")), NumberField<int>(*peer, "port").value_or(0)},
           next_.asked - silence});
      next_.peers.back().Follow(before);
    }
  });
  Query({"SENTINEL", "REPLICAS", name}, [this](const redisReply& replicas) {
    next_.replicas.emplace();
    for (const redisReply* replica : absl::MakeConstSpan(replicas.element, replicas.elements)) {
      next_.replicas->insert(
          absl::StrCat(TextField(*replica, "ip"), ":", TextField(*replica, "port")));
    }
  });
}

void SentinelLink::OnAddress(const redisReply& reply, bool with_lists) {
  RedisAddress& address = next_.primary.address;
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements != 2 ||
      !absl::SimpleAtoi(TextOf(reply.element[1]), &address.port)) {
    const RedisUrl& url = connection_.server();
    return connection_.Break(
        IsError(&reply)
            ? absl::StrCat("the sentinel at ", url.Describe(), " returned: ", TextOf(&reply))
            : absl::StrCat("the sentinel at ", url.Describe(), " monitors no primary named '",
                           url.primary_name, "'; check the name in the store's URL"));
  }
  address.host = std::string(TextOf(reply.element[0]));
  const bool same = report_.has_value() && report_->primary.IsSame(next_.primary);
  if (!same) next_.named_since = clock_.Now();
  const bool outdated = !with_lists && !(same && report_->group_size == next_.group_size &&
                                         report_->replica_count == next_.replica_count);
  // Until a failover is complete, its leader lists the former primary's replicas.
  const bool in_failover = next_.replicas.has_value() &&
                           next_.replicas->contains(absl::StrCat(address.host, ":", address.port));
  if (outdated || in_failover) next_.replicas.reset();
  asking_ = false;
  report_ = std::move(next_);
  failure_.clear();
  connection_.Healthy();
  on_change_(*this);
}

}  // namespace holdfast::redis

// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/migration_watch.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/store/redis/net/unreachable.h"

namespace holdfast::redis {
namespace {

// From a line of INFO commandstats, such as "cmdstat_migrate:calls=3,usec=...".
uint64_t CallsOf(absl::string_view command, absl::string_view statistics) {
  const std::string head = absl::StrCat("cmdstat_", command, ":calls=");
  const size_t at = statistics.find(head);
  if (at == absl::string_view::npos) return 0;
  statistics.remove_prefix(at + head.size());
  uint64_t calls = 0;
  return absl::SimpleAtoi(statistics.substr(0, statistics.find(',')), &calls) ? calls : 0;
}

}  // namespace

MigrationWatch::MigrationWatch(Connection* connection, const Clock& clock, OnView on_view)
    : connection_(*connection), clock_(clock), on_view_(std::move(on_view)) {}

void MigrationWatch::Poll(std::function<void()> then) {
  if (then != nullptr) after_next_poll_.push_back(std::move(then));
  poll_again_ = true;
  if (!polling_) Begin();
}

void MigrationWatch::OnDisconnected() {
  connection_is_new_ = true;
  polling_ = poll_again_ = false;
  after_this_poll_.clear();
  after_next_poll_.clear();
}

// A transient error must not count as a poll that found nothing.
bool MigrationWatch::HasResponded(absl::string_view command, const redisReply* reply) {
  if (!IsTransientError(reply)) return reply != nullptr;
  connection_.Break(WhyUnfit(command, TextOf(reply)));
  return false;
}

void MigrationWatch::Begin() {
  poll_again_ = false;
  after_this_poll_ = std::exchange(after_next_poll_, {});
  polling_ = connection_.Call({"INFO", "commandstats"},
                              [this, now = clock_.Now()](const redisReply* reply) {
                                if (HasResponded("INFO", reply)) OnStatistics(TextOf(reply), now);
                              });
  connection_.Flush();
}

void MigrationWatch::OnStatistics(absl::string_view statistics, BootTime asked_at) {
  View view{.migrate_calls = CallsOf("migrate", statistics),
            .addslots_calls = CallsOf("cluster|addslots", statistics) +
                              CallsOf("cluster|addslotsrange", statistics),
            .asked_at = asked_at};
  for (const char* command : {"flushall", "flushdb", "cluster|flushslot", "sflush"}) {
    view.flush_calls += CallsOf(command, statistics);
  }
  if (absl::StrContains(statistics, "cmdstat_cluster|")) {
    view.setslot_calls = CallsOf("cluster|setslot", statistics);
  }
  // CLUSTER NODES is too expensive for every daemon to call it every second.
  const bool unchanged = !std::exchange(connection_is_new_, false) && view_.migrations.empty() &&
                         view.setslot_calls.has_value() &&
                         view.setslot_calls == view_.setslot_calls;
  if (unchanged) return End(std::move(view));
  connection_.Call({"CLUSTER", "NODES"}, [this, view](const redisReply* reply) mutable {
    if (!HasResponded("CLUSTER NODES", reply)) return;
    if (!IsError(reply)) view.migrations = ParseMigrations(TextOf(reply));
    End(std::move(view));
  });
  connection_.Flush();
}

void MigrationWatch::End(View view) {
  on_view_(std::exchange(view_, std::move(view)));
  for (const auto& then : std::exchange(after_this_poll_, {})) then();
  polling_ = false;
  if (poll_again_) Begin();
}

}  // namespace holdfast::redis

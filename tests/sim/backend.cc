// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/backend.h"

#include <utility>
#include <vector>

#include "src/store/redlock/redlock.h"
#include "src/store/versioned/state_codec.h"
#include "src/store/versioned/versioned_store.h"
#include "tests/sim/table_server.h"
#include "tests/support/local_service.h"

namespace holdfast::sim {
namespace {

auto RandomOf(World* world) {
  return [world] { return static_cast<uint64_t>(world->Between(1, INT64_MAX)); };
}

class RedlockBackend final : public Backend {
 public:
  RedlockBackend(World* world, absl::Duration max_lease) : world_(world), max_lease_(max_lease) {
    for (size_t i = 0; i < kMinRedlockServers; ++i) {
      servers_.push_back(
          std::make_unique<TableServer>(world, TableServer::Kind::kRedis, max_lease));
    }
  }

  std::unique_ptr<Store> Connect(const std::string& daemon, Process* process, Link* link) override {
    std::vector<std::unique_ptr<Store>> members;
    members.reserve(servers_.size());
    for (const auto& server : servers_) members.push_back(server->Connect(daemon, process, link));
    return std::make_unique<redlock::Redlock>(RedlockOptions{max_lease_, RandomOf(world_), process},
                                              std::move(members), process->Alarms());
  }
  void LoseData() override { world_->OneOf(servers_)->LoseData(); }

 private:
  World* const world_;
  const absl::Duration max_lease_;
  std::vector<std::unique_ptr<TableServer>> servers_;
};

std::string Summary(const versioned::Change& change) {
  versioned::Moments moments;
  const BootTime now = BootTime() + absl::Hours(1);
  const auto state =
      versioned::DecodeState({.version = {1}, .value = change.value}, {now}, moments);
  if (!state.has_value()) return absl::StrCat(change.name.key, ": ", change.value);
  std::string text = absl::StrCat(change.name.key, ": ", change.owners.size(), " owners");
  if (state->record.has_value() && !state->record->reserved.empty()) {
    absl::StrAppend(&text, ", reserved for ", state->record->reserved);
  }
  if (state->paused_until > now)
    absl::StrAppend(&text, ", paused for ", absl::FormatDuration(state->paused_until - now));
  for (const auto& waiter : state->line) absl::StrAppend(&text, " <", waiter.place.daemon);
  return text;
}

// Carries a LocalService's requests and responses over a link.
class RecordConnection final : public testing::LocalService, private Socket {
 public:
  RecordConnection(std::shared_ptr<testing::LocalRecords> records, std::string daemon,
                   Process* process, Link* link)
      : LocalService(std::move(records), nullptr),
        Socket(link),
        daemon_(std::move(daemon)),
        process_(*process),
        link_(*link) {}

  void Commit(versioned::Change change, versioned::OnReply on_reply) override {
    if (link_.world().telling()) {
      on_reply = [this, what = Summary(change), on_reply](const versioned::Reply& reply) {
        const bool is_done = reply.kind == versioned::Reply::Kind::kDone;
        link_.world().Note("  ", daemon_, is_done ? " has written " : " could not write ", what);
        on_reply(reply);
      };
    }
    LocalService::Commit(std::move(change), std::move(on_reply));
  }

 private:
  void Break() override {
    process_.Run([this] {
      if (!up()) return;
      ++socket_;
      LocalService::Break(/*applied=*/false);
      Reconnect();
    });
  }

  void Reconnect() {
    link_.world().After(link_.refuses_for() + link_.world().Millis(5, 400),
                        [this] { link_.refuses_for() > 0 ? Reconnect() : Mend(); });
  }

  void OnQueued(Queue queue) override {
    const auto arrive = [this, queue, socket = socket_] {
      if (socket == socket_) queue == Queue::kRequests ? CarryOutSome(1) : AnswerSome(1);
    };
    if (queue == Queue::kRequests) return requests().Send(arrive);
    responses().Send([this, arrive] { process_.Run(arrive); });
  }

  const std::string daemon_;
  Process& process_;
  Link& link_;
  uint64_t socket_ = 0;
};

class VersionedBackend final : public Backend {
 public:
  explicit VersionedBackend(World* world) : world_(world) {
    records_->revision = 1;
    records_->now = [world] { return BootTime() + ToDuration(world->now()); };
    // Any lower bound, as a real service's is.
    records_->known_age = [world](absl::Duration age) {
      return ToDuration(world->Chance(0.5) ? world->Between(0, ToNanos(age)) : 0);
    };
  }

  std::unique_ptr<Store> Connect(const std::string& daemon, Process* process, Link* link) override {
    return MakeVersionedStore(
        {.service = std::make_unique<RecordConnection>(records_, daemon, process, link),
         .clock = process,
         .random = RandomOf(world_)},
        process->Alarms());
  }
  void LoseData() override {}

 private:
  World* const world_;
  const std::shared_ptr<testing::LocalRecords> records_ = std::make_shared<testing::LocalRecords>();
};

}  // namespace

std::unique_ptr<Backend> MakeRedlockBackend(World* world, absl::Duration max_lease) {
  return std::make_unique<RedlockBackend>(world, max_lease);
}

std::unique_ptr<Backend> MakeVersionedBackend(World* world) {
  return std::make_unique<VersionedBackend>(world);
}

}  // namespace holdfast::sim

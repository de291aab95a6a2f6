// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <set>
#include "src/store/versioned/versioned_store.h"
#include "tests/sim/fleet/backend.h"

namespace holdfast::sim::fleet {
namespace {

using versioned::OnReply;
using RecordReply = versioned::Reply;
using Beats = std::vector<std::pair<std::string, int64_t>>;

class RecordConnection;

struct RecordServer {
  struct Record {
    std::string value;
    int64_t revision = 0;
    Nanos written = 0;
  };

  // The age is any lower bound, as a real service's is.
  versioned::Snapshot Read(const KeyName& name) const {
    const auto found = records.find(name);
    if (found == records.end()) return {.as_of = revision};
    const Record& record = found->second;
    const Nanos age = world->Chance(0.5) ? world->Between(0, world->now() - record.written) : 0;
    return {.version = {record.revision},
            .value = record.value,
            .as_of = revision,
            .age = ToDuration(age)};
  }

  World* world = nullptr;
  int64_t revision = 1;
  std::map<KeyName, Record> records = {};
  std::map<std::string, int64_t> beats = {};
  std::vector<RecordConnection*> connections = {};
};

// Scenarios have no watchers and no listings, so those requests are refused.
class RecordConnection final : public versioned::RecordService {
 public:
  RecordConnection(RecordServer* server, Process* process)
      : server_(*server), process_(*process), requests_(server->world), responses_(server->world) {}

  absl::Status Start(versioned::ServiceListener* listener) override {
    listener_ = listener;
    Open();
    return absl::OkStatus();
  }
  void Commit(versioned::Change change, OnReply on_reply) override {
    Call([this, change = std::move(change)] { return Write(change); }, std::move(on_reply));
  }
  void Read(const KeyName& name, OnReply on_reply) override {
    Call([this, name] { return RecordReply{.now = server_.Read(name)}; }, std::move(on_reply));
  }
  void Watch(const KeyName& name, OnReply on_reply) override {
    watched_.insert(name);
    Read(name, std::move(on_reply));
  }
  void Unwatch(const KeyName& name) override { watched_.erase(name); }
  void List(const std::string& /*ns*/, const std::string& /*prefix*/, const std::string& /*cursor*/,
            std::function<void(versioned::Page)> on_page) override {
    Refuse([on_page](const RecordReply& reply) { on_page({{}, "", true, reply.failure}); });
  }
  void Publish(std::string /*news*/, OnReply on_reply) override { Refuse(std::move(on_reply)); }
  void Listen(OnReply on_reply) override { Refuse(std::move(on_reply)); }
  void Unlisten() override {}
  void Beat(const std::string& daemon) override { ++server_.beats[daemon]; }
  void ReadBeats(std::function<void(Beats)> on_beats) override {
    Respond(
        [on_beats, beats = Beats(server_.beats.begin(), server_.beats.end())] { on_beats(beats); });
  }
  void Flush() override {}
  std::string Describe() const override { return "simulated"; }
  void Stop() override {}

  void Disturb() {
    World& world = *server_.world;
    if (world.Chance(0.3)) return process_.Run([this] { Break(); });
    Pipe& pipe = world.Chance(0.6) ? requests_ : responses_;
    pipe.Stall(world.Millis(50, 1500));
  }

 private:
  static RecordReply Unreachable(bool maybe_applied) {
    return {.kind = RecordReply::Kind::kFailed,
            .failure = {StoreFailureKind::kUnreachable, maybe_applied, "down"}};
  }

  void Open() {
    Respond([this] {
      up_ = true;
      listener_->OnServiceUp("");
    });
  }

  void Break() {
    if (!std::exchange(up_, false)) return;
    ++socket_;
    watched_.clear();
    for (const auto& [id, on_reply] : std::exchange(in_flight_, {})) on_reply(Unreachable(true));
    listener_->OnServiceDown("");
    server_.world->After(server_.world->Millis(5, 400), [this] { Open(); });
  }

  void Refuse(OnReply on_reply) {
    server_.world->After(0, [this, on_reply = std::move(on_reply)] {
      process_.Run([on_reply] { on_reply(Unreachable(false)); });
    });
  }

  void Call(std::function<RecordReply()> serve, OnReply on_reply) {
    if (!up_) return Refuse(std::move(on_reply));
    in_flight_[++last_call_] = std::move(on_reply);
    requests_.Send([this, id = last_call_, socket = socket_, serve = std::move(serve)] {
      if (socket != socket_) return;
      Respond([this, id, reply = serve()] { in_flight_.extract(id).mapped()(reply); });
    });
  }

  void Respond(World::Action action) {
    responses_.Send([this, socket = socket_, action = std::move(action)]() mutable {
      process_.Run([this, socket, action = std::move(action)]() mutable {
        if (socket == socket_) action();
      });
    });
  }

  RecordReply Write(const versioned::Change& change) {
    versioned::Snapshot now = server_.Read(change.name);
    if (now.version != change.expected) return {.kind = RecordReply::Kind::kConflict, .now = now};
    server_.records[change.name] = {change.value, ++server_.revision, server_.world->now()};
    if (change.value.empty()) server_.records.erase(change.name);
    now = server_.Read(change.name);
    for (RecordConnection* to : server_.connections) {
      if (!to->watched_.contains(change.name)) continue;
      to->Respond([to, name = change.name, now] { to->listener_->OnRecordChanged(name, now); });
    }
    now.value.clear();
    return {.now = now};
  }

  RecordServer& server_;
  Process& process_;
  Pipe requests_;
  Pipe responses_;
  versioned::ServiceListener* listener_ = nullptr;
  bool up_ = false;
  uint64_t socket_ = 0;
  uint64_t last_call_ = 0;
  std::map<uint64_t, OnReply> in_flight_;
  std::set<KeyName> watched_;
};

class VersionedBackend final : public Backend {
 public:
  explicit VersionedBackend(World* world) : server_{.world = world} {}

  std::unique_ptr<Store> Connect(Process* process) override {
    auto connection = std::make_unique<RecordConnection>(&server_, process);
    server_.connections.push_back(connection.get());
    const auto random = [this] {
      return static_cast<uint64_t>(server_.world->Between(1, INT64_MAX));
    };
    return MakeVersionedStore(
        {.service = std::move(connection), .clock = process, .random = random}, process->Alarms());
  }
  void DisturbNetwork() override { server_.world->OneOf(server_.connections)->Disturb(); }
  void LoseData() override {}

 private:
  RecordServer server_;
};

}  // namespace

std::unique_ptr<Backend> MakeVersionedBackend(World* world) {
  return std::make_unique<VersionedBackend>(world);
}

}  // namespace holdfast::sim::fleet

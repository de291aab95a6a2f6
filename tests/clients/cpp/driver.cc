// SPDX-License-Identifier: Apache-2.0
//
// Exposes the C++ library to the shared suite; see ../README.md.
#include <sys/wait.h>
#include <unistd.h>

#include <condition_variable>
#include <cstdlib>
#include <deque>
#include <future>
#include <iostream>
#include <map>
#include <mutex>
#include <nlohmann/json.hpp>
#include <thread>

#include "absl/strings/ascii.h"
#include "holdfast/lock_client.h"

namespace {

using holdfast::Lock;
using holdfast::LockClient;
using holdfast::SessionlessLock;
using nlohmann::json;
using Response = absl::StatusOr<json>;
using Strings = std::vector<std::string>;

template <typename T>
class Registry {
 public:
  void Put(const std::string& name, T value) { Share(name, std::make_shared<T>(std::move(value))); }
  void Share(const std::string& name, std::shared_ptr<T> shared) {
    const std::lock_guard lock(mutex_);
    entries_[name].swap(shared);
  }
  std::shared_ptr<T> Get(const std::string& name) {
    const std::lock_guard lock(mutex_);
    return entries_[name];
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<T>> entries_;
};

// A running WithLock block. Its thread runs the jobs of later requests.
class Block {
 public:
  explicit Block(LockClient* client) : client_(client) {}

  // The block's body: returns after Leave.
  void Serve() {
    while (true) {
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [&] { return !jobs_.empty(); });
      const std::function<void(LockClient&)> job = std::move(jobs_.front());
      jobs_.pop_front();
      lock.unlock();
      if (!job) return;
      job(*client_);
    }
  }
  void Post(std::function<void(LockClient&)> job) {
    const std::lock_guard lock(mutex_);
    jobs_.push_back(std::move(job));
    changed_.notify_one();
  }
  absl::Status Leave() {
    Post(nullptr);
    return result.get_future().get();
  }

  std::promise<absl::Status> result;

 private:
  LockClient* const client_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::function<void(LockClient&)>> jobs_;
};

// A running leader loop.
class Loop {
 public:
  absl::Status Work(Lock& leadership) {
    std::unique_lock lock(mutex_);
    term_ = &leadership;
    ++started_;
    ++running_;
    tokens_ = leadership.tokens();
    stop_ = leadership.stop_token();
    finished_.wait(lock, [&] { return result_.has_value(); });
    --running_;
    return *std::exchange(result_, std::nullopt);
  }
  void Finish(bool fail) {
    const std::lock_guard lock(mutex_);
    result_ = fail ? absl::FailedPreconditionError("the work failed") : absl::OkStatus();
    finished_.notify_one();
  }
  // Only while the work runs.
  absl::Status Resign() {
    const std::lock_guard lock(mutex_);
    return term_->Release();
  }
  json Term() {
    const std::lock_guard lock(mutex_);
    return {{"started", started_},
            {"running", running_},
            {"tokens", tokens_},
            {"stopping", stop_.stop_requested()}};
  }

  std::stop_source cancel;

 private:
  std::mutex mutex_;
  Lock* term_ = nullptr;
  std::condition_variable finished_;
  std::optional<absl::Status> result_;
  int started_ = 0;
  int running_ = 0;
  std::vector<int64_t> tokens_;
  std::stop_token stop_;
};

Registry<Loop> loops;
Registry<SessionlessLock> sessionless;
Registry<LockClient> clients;
Registry<Lock> locks;
Registry<Block> blocks;
Registry<std::vector<absl::StatusOr<Lock>>> unreleased;

std::optional<std::chrono::milliseconds> Millis(const json& request, const char* name) {
  if (!request.contains(name)) return std::nullopt;
  return std::chrono::milliseconds(request[name].get<int64_t>());
}

std::string KindOf(const absl::Status& status) {
  if (holdfast::IsBusy(status)) return "busy";
  if (holdfast::IsLost(status)) return "lost";
  if (holdfast::IsSelfWait(status)) return "self_wait";
  if (absl::IsFailedPrecondition(status) || absl::IsUnimplemented(status)) return "other";
  return absl::AsciiStrToLower(absl::StatusCodeToString(status.code()));
}

json Describe(const absl::Status& status) {
  return {{"message", std::string(status.message())}, {"reason", holdfast::LostReason(status)}};
}

Response Unless(const absl::Status& status, const json& result = json::object()) {
  if (!status.ok()) return status;
  return Response(absl::in_place, result);
}

Response Ok(const json& result = json::object()) { return Unless(absl::OkStatus(), result); }

void AwaitStop(const std::stop_token& stop, std::chrono::microseconds limit) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, limit, [] { return false; });
}

Response Connect(const json& request) {
  const holdfast::ClientOptions defaults;
  auto client = LockClient::Create({
      .addresses = request.value("addresses", Strings()),
      .key_namespace = request.value("namespace", ""),
      .name = request.value("name", defaults.name),
      .ttl = Millis(request, "ttl_ms").value_or(defaults.ttl),
      .reconnect_grace = Millis(request, "reconnect_grace_ms").value_or(defaults.reconnect_grace),
      .connect_timeout = Millis(request, "connect_timeout_ms").value_or(defaults.connect_timeout),
      .tls_ca = request.value("tls_ca", ""),
      .tls_cert = request.value("tls_cert", ""),
      .tls_key = request.value("tls_key", ""),
      .tls_server_name = request.value("tls_server_name", ""),
      .token = request.value("token", ""),
      .token_file = request.value("token_file", ""),
      .background_release = request.value("background_release", false),
      .release_on_disconnect = request.value("release_on_disconnect", false),
      .max_hold = Millis(request, "max_hold_ms"),
  });
  if (!client.ok()) return client.status();
  clients.Put(request["client"], *std::move(client));
  return Ok();
}

Response Keep(const json& request, absl::StatusOr<Lock> lock) {
  if (!lock.ok()) return lock.status();
  const json result = {{"tokens", lock->tokens()}, {"owner", lock->owner()}};
  locks.Put(request["lock"], *std::move(lock));
  sessionless.Share(request["lock"], nullptr);
  return Ok(result);
}

Response Keep(const json& request, const absl::StatusOr<SessionlessLock>& lock) {
  if (!lock.ok()) return lock.status();
  sessionless.Put(request["lock"], *lock);
  return Ok({{"tokens", json::array({lock->token()})},
             {"key", lock->key()},
             {"handle", lock->Serialize()},
             {"shown", ""}});
}

Response Acquire(LockClient& client, const json& request) {
  std::stop_source cancel;
  holdfast::LockOptions options{
      .wait = Millis(request, "wait_ms"),
      .stop = cancel.get_token(),
      .shared = request.value("mode", "") == "shared",
      .lease = Millis(request, "lease_ms"),
      .max_hold = Millis(request, "max_hold_ms"),
      .min_hold = Millis(request, "min_hold_ms"),
      .heartbeat = Millis(request, "heartbeat_ms"),
      .owner = request.value("owner", ""),
      .note = request.value("note", ""),
  };
  if (request.value("mode", "") == "permit") options.permits = request.value("limit", 0U);
  std::jthread canceller;
  if (request.contains("cancel_after_us")) {
    canceller = std::jthread([&](const std::stop_token& done) {
      AwaitStop(done, std::chrono::microseconds(request.value("cancel_after_us", 0)));
      cancel.request_stop();
    });
  }
  if (request.contains("key"))
    return Keep(request, client.AcquireSessionless(request["key"], options));
  return Keep(request, client.AcquireAll(request.value("keys", Strings()), options));
}

Response Nest(LockClient& client, const std::string& key) {
  const auto outer = client.Acquire(key);
  auto inner = outer.ok() ? client.Acquire(key) : outer.status();
  if (!inner.ok()) return inner.status();
  const absl::Status released = inner->Release();
  return Unless(released,
                {{"tokens", {outer->token(), inner->token()}}, {"held", outer->Check().ok()}});
}

std::vector<absl::StatusOr<Lock>> InParallel(
    size_t count, const std::function<absl::StatusOr<Lock>(size_t)>& acquire) {
  std::vector<absl::StatusOr<Lock>> results(count);
  std::vector<std::jthread> threads(count);
  for (size_t i = 0; i < count; ++i) threads[i] = std::jthread([&, i] { results[i] = acquire(i); });
  threads.clear();
  return results;
}

Response Siblings(LockClient& client, const json& request) {
  const auto parent = client.Acquire(request["key"]);
  const auto child = [&](size_t) {
    return client.Acquire(request["key"], {.wait = Millis(request, "wait_ms")});
  };
  Strings results;
  for (const auto& lock : InParallel(request["count"], child)) {
    results.push_back(lock.ok() ? "acquired" : KindOf(lock.status()));
  }
  return Unless(parent.status(), {{"results", results}});
}

Response Burst(LockClient& client, const json& request) {
  const auto max_hold = Millis(request, "max_hold_ms");
  auto held = InParallel(request["count"], [&](size_t i) {
    return client.Acquire(request.value("prefix", "") + std::to_string(i),
                          {.wait = std::chrono::minutes(1), .max_hold = max_hold});
  });
  absl::Status status;
  for (auto& lock : held) status.Update(lock.ok() && !max_hold ? lock->Release() : lock.status());
  const json result = {{"acquired", held.size()}};
  if (max_hold) unreleased.Put(request["id"].dump(), std::move(held));
  return Unless(status, result);
}

Response Crowd(LockClient& client, const json& request) {
  const auto results = InParallel(request["count"], [&](size_t) {
    auto lock = client.Acquire(request["key"], {.wait = std::chrono::minutes(10)});
    if (lock.ok()) lock->Release().IgnoreError();
    return lock;
  });
  return Ok({{"acquired", std::ranges::count(results, true, &absl::StatusOr<Lock>::ok)}});
}

Response Dispatch(LockClient& client, const json& request) {
  const std::string key = request["key"];
  const holdfast::Semaphore semaphore = client.Semaphore(key, request.value("limit", 1U));
  std::vector<Lock> held;
  for (int left = request["count"]; left > 0; --left) {
    auto lock = request.contains("limit") ? semaphore.TryAcquire()
                                          : client.TryAcquire(key, {.reentrant = false});
    if (lock.ok()) held.push_back(*std::move(lock));
  }
  return Ok({{"acquired", held.size()}});
}

void Respond(const json& request, const Response& result) {
  json response = result.ok() ? *result : Describe(result.status());
  if (!result.ok()) response["error"] = KindOf(result.status());
  response["id"] = request["id"];
  static std::mutex writing;
  const std::lock_guard lock(writing);
  std::cout << response << std::endl;
}

void Enter(LockClient& client, const json& request) {
  const auto block = std::make_shared<Block>(&client);
  bool entered = false;
  const absl::Status status = client.WithLock(request["key"], [&](Lock& lock) {
    entered = true;
    blocks.Share(request["lock"], block);
    locks.Share(request["lock"], std::shared_ptr<Lock>(block, &lock));
    Respond(request, Ok({{"tokens", lock.tokens()}, {"owner", lock.owner()}}));
    block->Serve();
    locks.Put(request["lock"], Lock());
    blocks.Share(request["lock"], nullptr);
    return absl::OkStatus();
  });
  entered ? block->result.set_value(status) : Respond(request, status);
}

Response Inside(LockClient& client, const json& request) {
  json result;
  const auto work = [&](Lock& lock) {
    result["tokens"] = lock.tokens();
    return absl::OkStatus();
  };
  const absl::Status status =
      client.WithLock(request["key"], work, {.wait = Millis(request, "wait_ms")});
  return Unless(status, result);
}

// A stop callback responds, so that it is the callback that stalls.
void AwaitLoss(const Lock& lock, const json& request) {
  std::promise<void> done;
  const std::stop_callback on_loss(lock.stop_token(), [&] {
    Respond(request, Ok(Describe(lock.Check())));
    AwaitStop({}, Millis(request, "stall_ms").value_or(std::chrono::milliseconds(0)));
    done.set_value();
  });
  done.get_future().wait();
}

Response Fork(LockClient& client, Lock& lock) {
  constexpr int kHeldInChild = 3;
  const pid_t child = fork();
  if (child == 0) {
    alarm(20);
    close(STDOUT_FILENO);  // exit would repeat a response that another thread was flushing
    const bool held = lock.Check().ok();
    lock.Release().IgnoreError();
    client.Close();
    std::exit(held ? kHeldInChild : 0);  // NOLINT(concurrency-mt-unsafe): destroys the registries
  }
  int status = -1;
  waitpid(child, &status, 0);
  const bool held = WIFEXITED(status) && WEXITSTATUS(status) == kHeldInChild;
  return Ok({{"held_in_child", held}, {"status", held ? 0 : status}});
}

Response Observe(LockClient& client, const json& request) {
  Strings values;
  const absl::Status status = client.Observe(request["key"], [&](const auto& leader) {
    if (leader) values.push_back(leader->value);
    return !leader || leader->value != request.value("until", "");
  });
  return Unless(status, {{"values", values}});
}

Response Lead(LockClient& client, const json& request) {
  const auto loop = std::make_shared<Loop>();
  loops.Share(request["lock"], loop);
  const auto work = [&](Lock& leadership) { return loop->Work(leadership); };
  return Unless(client.Lead(request["key"], request["value"], work, loop->cancel.get_token()));
}

Response ControlLoop(const json& request) {
  const std::shared_ptr<Loop> loop = loops.Get(request["lock"]);
  if (loop == nullptr) return Ok({{"started", 0}});
  if (request["op"] == "resign") return Unless(loop->Resign());
  if (request["op"] == "cancel") loop->cancel.request_stop();
  if (request["op"] == "finish") loop->Finish(request.value("fail", false));
  return Ok(loop->Term());
}

template <typename Party>
json Describe(const Party& party, json fields) {
  const Strings modes = {"exclusive", "shared", "permit"};
  fields.update({{"note", party.note},
                 {"mode", modes.at(static_cast<size_t>(party.mode))},
                 {"name", party.client.name},
                 {"host", party.client.host},
                 {"pid", party.client.pid}});
  return fields;
}

Response Inspect(LockClient& client, const std::string& key) {
  const auto state = client.Inspect(key);
  if (!state.ok()) return state.status();
  json result = {{"locked", state->locked},
                 {"holders", json::array()},
                 {"waiters", json::array()},
                 {"holder_count", state->holder_count},
                 {"waiter_count", state->waiter_count}};
  for (const auto& holder : state->holders) {
    result["holders"].push_back(Describe(holder, {{"token", holder.token},
                                                  {"held_ms", holder.held_for.count()},
                                                  {"expires_ms", holder.expires_in.count()}}));
  }
  for (const auto& waiter : state->waiters) {
    result["waiters"].push_back(Describe(waiter, {{"waited_ms", waiter.waiting_for.count()}}));
  }
  return Ok(result);
}

Response UseSessionless(SessionlessLock& lock, const json& request) {
  if (request["op"] == "check") return Ok({{"held", lock.Check().ok()}});
  return Unless(request["op"] == "renew" ? lock.Renew(Millis(request, "lease_ms"))
                                         : lock.Release());
}

Response Handle(const json& request) {
  const std::string op = request["op"];
  const std::shared_ptr<LockClient> client = clients.Get(request.value("client", ""));
  const std::shared_ptr<Lock> lock = locks.Get(request.value("lock", ""));
  if (op == "connect") return Connect(request);
  if (op == "acquire" || op == "acquire_sessionless") return Acquire(*client, request);
  if (op == "restore") return Keep(request, client->Restore(request["handle"]));
  if (op == "inspect") return Inspect(*client, request["key"]);
  if (op == "lead") return Lead(*client, request);
  if (op == "exit") {
    lock->Release().IgnoreError();
    std::exit(0);  // NOLINT(concurrency-mt-unsafe): this frame keeps the client open
  }
  if (op == "release") return Unless(lock->Release());
  if (op == "check") return Ok({{"held", lock->Check().ok()}});
  if (op == "heartbeat") return Unless(lock->Heartbeat());
  if (op == "nest") return Nest(*client, request["key"]);
  if (op == "siblings") return Siblings(*client, request);
  if (op == "burst") return Burst(*client, request);
  if (op == "campaign") return Keep(request, client->Campaign(request["key"], request["value"]));
  if (op == "observe") return Observe(*client, request);
  if (op == "crowd") return Crowd(*client, request);
  if (op == "dispatch") return Dispatch(*client, request);
  if (op == "fork") return Fork(*client, *lock);
  if (op != "close") return absl::UnimplementedError("unknown op " + op);
  client->Close();
  return Ok();
}

void Serve(const json& request) {
  const std::string op = request["op"];
  const std::string name = request.value("lock", "");
  const std::shared_ptr<Block> block = blocks.Get(name);
  if (op == "enter") return Enter(*clients.Get(request["client"]), request);
  if (op == "await_loss") return AwaitLoss(*locks.Get(name), request);
  if (op == "term" || op == "finish" || op == "resign" || op == "cancel")
    return Respond(request, ControlLoop(request));
  if (const auto lock = sessionless.Get(name);
      lock && (op == "check" || op == "renew" || op == "release")) {
    return Respond(request, UseSessionless(*lock, request));
  }
  if (op == "inside") {
    return block->Post(
        [request](LockClient& client) { Respond(request, Inside(client, request)); });
  }
  Respond(request, op == "release" && block != nullptr ? Unless(block->Leave()) : Handle(request));
}

}  // namespace

int main() {
  for (std::string line; std::getline(std::cin, line);) {
    std::thread(Serve, json::parse(line)).detach();
  }
  std::_Exit(0);  // requests may still be using the registries
}

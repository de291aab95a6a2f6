// SPDX-License-Identifier: Apache-2.0
//
// A record service (src/store/versioned/record_service.h) in this process: several daemons of a
// test share one LocalRecords. It answers with the next turn of the loop, and can be told to fail.
#pragma once

#include <uv.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "src/store/versioned/record_service.h"

namespace holdfast::testing {

class LocalService;

// What the service keeps.
struct LocalRecords {
  struct Record {
    std::string value;
    int64_t revision = 0;
    BootTime written = {};
  };
  int64_t revision = 0;
  std::map<KeyName, Record> records;
  std::map<std::string, int64_t> beats;
  std::set<KeyName> pinned;  // these get no new owner
  std::vector<LocalService*> services;
  // The service's clock, and how much of a record's age it reports.
  std::function<BootTime()> now = [] { return BootTime(); };
  std::function<absl::Duration(absl::Duration)> known_age = [](absl::Duration age) { return age; };
};

class LocalService : public versioned::RecordService {
 public:
  // `loop` must outlive the service. It is null for a subclass that overrides OnQueued().
  LocalService(std::shared_ptr<LocalRecords> records, uv_loop_t* loop);
  ~LocalService() override { LocalService::Stop(); }

  absl::Status Start(versioned::ServiceListener* listener) override;
  void Commit(versioned::Change change, versioned::OnReply on_reply) override;
  void Read(const KeyName& name, versioned::OnReply on_reply) override;
  void Watch(const KeyName& name, versioned::OnReply on_reply) override;
  void Unwatch(const KeyName& name) override { watched_.erase(name); }
  void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
            std::function<void(versioned::Page)> on_page) override;
  void Publish(std::string news, versioned::OnReply on_reply) override;
  void Listen(versioned::OnReply on_reply) override;
  void Unlisten() override;
  void Beat(const std::string& daemon) override {
    daemon_ = daemon;
    records_->beats[daemon] = ++records_->revision;
  }
  void ReadBeats(
      std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) override;
  void Flush() override {}
  std::string Describe() const override { return "local:"; }
  void Stop() override;

  // From now on nothing happens by itself: a test says how much of what was asked for is carried
  // out, and how much of that is answered. Events are among the answers.
  void TakeOver() { by_hand_ = true; }
  void CarryOutSome(size_t most);
  void AnswerSome(size_t most);

  // The connection breaks: what is in flight fails, after it was carried out where `applied`.
  void Break(bool applied);
  void Mend();
  // Sends ServiceListener::OnRecordWanted, whether or not there is a reason.
  void Hint(const KeyName& name);
  // Sends ServiceListener::OnNewsMissed.
  void MissNews() { listener_->OnNewsMissed(); }
  bool up() const { return up_; }
  // The next changes are answered so, and not carried out.
  void Refuse(std::vector<StoreFailure> failures) { refusals_ = std::move(failures); }
  bool watches(const KeyName& name) const { return watched_.contains(name); }
  size_t commits() const { return commits_; }
  size_t listen_calls() const { return listen_calls_; }
  size_t reads() const { return reads_; }

 protected:
  enum class Queue { kRequests, kAnswers };
  // Arranges for CarryOutSome() or AnswerSome() to take the new entry later.
  virtual void OnQueued(Queue queue);

 private:
  // Carried out at the service, and answered later.
  struct Step {
    std::function<versioned::Reply()> carry_out;
    versioned::OnReply on_reply;  // null: has no answer
  };
  void Do(std::function<versioned::Reply()> carry_out, versioned::OnReply on_reply);
  // What is told, and what instead where the connection breaks before that; null: nothing.
  struct Answer {
    std::function<void()> tell;
    std::function<void()> fail;
  };
  void Say(Answer answer);
  versioned::Reply CarryOut(const versioned::Change& change);
  versioned::Snapshot Look(const KeyName& name) const;
  // An event for every service that wants it, in its next turn.
  void TellAll(const std::function<bool(const LocalService&)>& wants,
               const std::function<void(versioned::ServiceListener&)>& event);
  void TellAudience();

  const std::shared_ptr<LocalRecords> records_;
  uv_loop_t* const loop_;
  uv_timer_t* timer_ = nullptr;
  versioned::ServiceListener* listener_ = nullptr;
  bool up_ = false;
  bool listens_ = false;
  std::set<KeyName> watched_;
  std::string daemon_;
  // Changes that did not concern this daemon. It learns of them when it reads the heartbeats.
  std::set<KeyName> unreported_;
  bool by_hand_ = false;
  std::deque<Step> steps_;
  std::deque<Answer> answers_;
  std::vector<StoreFailure> refusals_;
  size_t commits_ = 0;
  size_t listen_calls_ = 0;
  size_t reads_ = 0;
};

}  // namespace holdfast::testing

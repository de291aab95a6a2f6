// SPDX-License-Identifier: Apache-2.0
#include "tests/support/local_service.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "src/base/limits.h"

namespace holdfast::testing {

using versioned::OnReply;
using versioned::Reply;
using versioned::ServiceListener;

namespace {

Reply Unreachable(bool maybe_applied) {
  Reply reply;
  reply.kind = Reply::Kind::kFailed;
  reply.failure = {StoreFailureKind::kUnreachable, maybe_applied, "the connection is broken"};
  return reply;
}

}  // namespace

LocalService::LocalService(std::shared_ptr<LocalRecords> records, uv_loop_t* loop)
    : records_(std::move(records)), loop_(loop) {}

absl::Status LocalService::Start(ServiceListener* listener) {
  listener_ = listener;
  if (loop_ != nullptr) {
    timer_ = new uv_timer_t;
    uv_timer_init(loop_, timer_);
    timer_->data = this;
  }
  records_->services.push_back(this);
  Mend();
  return absl::OkStatus();
}

void LocalService::Stop() {
  if (timer_ == nullptr) return;
  Unlisten();
  std::erase(records_->services, this);
  uv_close(reinterpret_cast<uv_handle_t*>(timer_),
           [](uv_handle_t* handle) { delete reinterpret_cast<uv_timer_t*>(handle); });
  timer_ = nullptr;
  up_ = false;
  steps_.clear();
  answers_.clear();
}

void LocalService::Do(std::function<Reply()> carry_out, OnReply on_reply) {
  if (up_) {
    steps_.push_back({std::move(carry_out), std::move(on_reply)});
    OnQueued(Queue::kRequests);
  } else if (on_reply != nullptr) {
    const auto refuse = [on_reply] { on_reply(Unreachable(false)); };
    Say({.tell = refuse, .fail = refuse});
  }
}

void LocalService::Say(Answer answer) {
  answers_.push_back(std::move(answer));
  OnQueued(Queue::kAnswers);
}

void LocalService::OnQueued(Queue /*queue*/) {
  if (timer_ == nullptr || by_hand_) return;
  const auto on_timer = [](uv_timer_t* timer) {
    auto* const service = static_cast<LocalService*>(timer->data);
    service->CarryOutSome(service->steps_.size());
    service->AnswerSome(service->answers_.size());
  };
  uv_timer_start(timer_, on_timer, 0, 0);
}

void LocalService::CarryOutSome(size_t most) {
  for (; most > 0 && !steps_.empty(); --most) {
    const Step step = std::move(steps_.front());
    steps_.pop_front();
    const Reply reply = step.carry_out();
    if (step.on_reply == nullptr) continue;
    Say({.tell = [step, reply] { step.on_reply(reply); },
         .fail = [step] { step.on_reply(Unreachable(true)); }});
  }
}

void LocalService::AnswerSome(size_t most) {
  for (; most > 0 && !answers_.empty(); --most) {
    const Answer answer = std::move(answers_.front());
    answers_.pop_front();
    answer.tell();
  }
}

void LocalService::Break(bool applied) {
  if (!up_) return;
  up_ = false;
  watched_.clear();
  listens_ = false;
  const auto answers = std::exchange(answers_, {});
  for (const Step& step : std::exchange(steps_, {})) {
    if (applied) step.carry_out();
    if (step.on_reply != nullptr) step.on_reply(Unreachable(true));
  }
  for (const Answer& answer : answers) {
    if (answer.fail != nullptr) answer.fail();
  }
  listener_->OnServiceDown("the connection broke");
}

void LocalService::Mend() {
  if (up_) return;
  up_ = true;
  Say({.tell = [this] { listener_->OnServiceUp("local"); }, .fail = nullptr});
  TellAudience();
}

void LocalService::Hint(const KeyName& name) {
  if (up_) Say({.tell = [this, name] { listener_->OnRecordWanted(name); }, .fail = nullptr});
}

versioned::Snapshot LocalService::Look(const KeyName& name) const {
  const auto it = records_->records.find(name);
  if (it == records_->records.end()) return {.as_of = records_->revision};
  return {.version = {it->second.revision, ""},
          .value = it->second.value,
          .as_of = records_->revision,
          .age = records_->known_age(records_->now() - it->second.written)};
}

Reply LocalService::CarryOut(const versioned::Change& change) {
  ++commits_;
  Reply reply;
  if (!refusals_.empty()) {
    reply.kind = Reply::Kind::kFailed;
    reply.failure = refusals_.front();
    refusals_.erase(refusals_.begin());
    return reply;
  }
  reply.now = Look(change.name);
  if (reply.now.version != change.expected) {
    reply.kind = Reply::Kind::kConflict;
    return reply;
  }
  if (change.new_owner && records_->pinned.contains(change.name)) {
    return {.kind = Reply::Kind::kPinned};
  }
  ++records_->revision;
  if (change.value.empty()) {
    records_->records.erase(change.name);
  } else {
    records_->records[change.name] = {change.value, records_->revision, records_->now()};
  }
  const versioned::Snapshot now = Look(change.name);
  for (LocalService* const other : records_->services) {
    other->unreported_.erase(change.name);
    const auto& unconcerned = change.unconcerned;
    if (std::count(unconcerned.begin(), unconcerned.end(), other->daemon_) > 0)
      other->unreported_.insert(change.name);
  }
  TellAll(
      [&](const LocalService& other) {
        return other.watched_.contains(change.name) && !other.unreported_.contains(change.name);
      },
      [now, name = change.name](ServiceListener& to) { to.OnRecordChanged(name, now); });
  if (!change.news.empty()) {
    TellAll([](const LocalService& other) { return other.listens_; },
            [news = change.news, at = records_->revision](ServiceListener& to) {
              to.OnNews(news, at);
            });
  }
  reply.now = {.version = now.version, .as_of = now.as_of};
  return reply;
}

void LocalService::Commit(versioned::Change change, OnReply on_reply) {
  Do([this, change = std::move(change)] { return CarryOut(change); }, std::move(on_reply));
}

void LocalService::Read(const KeyName& name, OnReply on_reply) {
  Do(
      [this, name] {
        ++reads_;
        Reply reply;
        reply.now = Look(name);
        return reply;
      },
      std::move(on_reply));
}

void LocalService::Watch(const KeyName& name, OnReply on_reply) {
  Do(
      [this, name] {
        watched_.insert(name);
        Reply reply;
        reply.now = Look(name);
        return reply;
      },
      std::move(on_reply));
}

void LocalService::List(const std::string& ns, const std::string& prefix, const std::string& cursor,
                        std::function<void(versioned::Page)> on_page) {
  const auto page = std::make_shared<versioned::Page>();
  Do(
      [this, ns, prefix, cursor, page] {
        auto it = records_->records.lower_bound(KeyName{ns, std::max(prefix, cursor)});
        for (; it != records_->records.end() && it->first.ns == ns; ++it) {
          if (!absl::StartsWith(it->first.key, prefix)) break;
          if (it->first.key == cursor) continue;
          page->records.emplace_back(it->first, Look(it->first));
          if (page->records.size() == limits::kKeysPerListStep) {
            page->next_cursor = it->first.key;
            break;
          }
        }
        return Reply();
      },
      [page, on_page = std::move(on_page)](const Reply& reply) {
        page->failed = reply.kind == Reply::Kind::kFailed;
        page->failure = reply.failure;
        on_page(std::move(*page));
      });
}

void LocalService::TellAll(const std::function<bool(const LocalService&)>& wants,
                           const std::function<void(ServiceListener&)>& event) {
  for (LocalService* service : records_->services) {
    if (!wants(*service)) continue;
    service->Say({.tell = [service, event] { event(*service->listener_); }, .fail = nullptr});
  }
}

void LocalService::Publish(std::string news, OnReply on_reply) {
  const auto publish = [this, news = std::move(news)] {
    TellAll([](const LocalService& other) { return other.listens_; },
            [news, at = records_->revision](ServiceListener& to) { to.OnNews(news, at); });
    return Reply();
  };
  Do(publish, std::move(on_reply));
}

void LocalService::Listen(OnReply on_reply) {
  const auto listen = [this] {
    listens_ = true;
    ++listen_calls_;
    TellAudience();
    return Reply();
  };
  Do(listen, std::move(on_reply));
}

void LocalService::Unlisten() {
  listens_ = false;
  TellAudience();
}

void LocalService::TellAudience() {
  const auto& all = records_->services;
  const bool listening =
      std::any_of(all.begin(), all.end(), [](const LocalService* one) { return one->listens_; });
  TellAll([](const LocalService& other) { return other.up_; },
          [listening](ServiceListener& to) { to.OnAudience(listening); });
}

void LocalService::ReadBeats(
    std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) {
  for (const KeyName& name : std::exchange(unreported_, {})) {
    if (!watched_.contains(name)) continue;
    Say({.tell = [this, name, now = Look(name)] { listener_->OnRecordChanged(name, now); },
         .fail = nullptr});
  }
  Do([] { return Reply(); },
     [this, on_beats = std::move(on_beats)](const Reply& reply) {
       std::vector<std::pair<std::string, int64_t>> beats;
       if (reply.kind == Reply::Kind::kDone) {
         beats.assign(records_->beats.begin(), records_->beats.end());
       }
       on_beats(std::move(beats));
     });
}

}  // namespace holdfast::testing

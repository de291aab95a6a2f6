// SPDX-License-Identifier: Apache-2.0
//
// News are ephemeral nodes: whoever published them removes them after a while, and where he dies,
// ZooKeeper does.
#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/store/zookeeper/zookeeper_service_impl.h"

namespace holdfast::zookeeper {

using versioned::OnReply;
using versioned::Reply;

void ZooKeeperService::Publish(std::string news, OnReply on_reply) {
  changes_.push_back(
      [this, news = std::move(news), on_reply = std::move(on_reply)](Session* session) {
        if (session == nullptr) return on_reply(Unreachable());
        Transaction transaction;
        transaction.Check(fence_);
        if (!publisher_->Attach(news, &transaction)) return on_reply(Reply());
        Run(session, transaction, [this, bytes = news.size(), on_reply](const Outcome& outcome) {
          if (IsUnreachable(outcome.code)) return on_reply(Failed(outcome.code));
          if (!publisher_->Complete(bytes, 1, outcome) || outcome.code == ZOK)
            return on_reply(Reply());
          if (outcome.code == ZNONODE) LoseSession();
          on_reply(Failed(outcome.code));
        });
      });
}

void ZooKeeperService::Listen(OnReply on_reply) {
  changes_.push_back([this, on_reply = std::move(on_reply)](Session* session) {
    if (session == nullptr) return on_reply(Unreachable());
    if (listening_.empty() || stored_watches_ != own_watches_) StoreWatches(session);
    CatchUp(session);
    session->Exists(paths_.NewsFolder(), false, [this, session, on_reply](const Answer& parent) {
      if (parent.code != ZOK && parent.code != ZNONODE) return on_reply(Failed(parent.code));
      if (!news_.reads() && !listening_.empty()) news_.Begin(session, listener_, parent.stat);
      on_reply(Reply());
    });
  });
}

// A node's data never changes, so other daemons read it once and watch only the folder.
void ZooKeeperService::StoreWatches(Session* session) {
  const std::string previous =
      std::exchange(listening_, absl::StrCat(paths_.Listening(), "/", NewId()));
  stored_watches_ = own_watches_;
  Transaction transaction;
  transaction.Create(listening_, stored_watches_, ZOO_EPHEMERAL);
  Run(session, transaction, [this](const Outcome& outcome) {
    if (outcome.code != ZOK) stored_watches_.clear();  // the next refresh tries again
  });
  if (!previous.empty()) session->Delete(previous, nullptr);
}

void ZooKeeperService::Unlisten() {
  changes_.push_back([this](Session* session) {
    news_.Cancel();
    if (session != nullptr && !listening_.empty()) session->Delete(listening_, nullptr);
    listening_.clear();
  });
}

void ZooKeeperService::CountAudience() {
  connection_.session()->Children(paths_.Listening(), true, [this](const Answer& answer) {
    if (answer.code != ZOK) return LoseSession();
    listeners_.Retain(answer.children);
    for (const std::string& child : answer.children) {
      if (listeners_.Has(child)) continue;
      listeners_.Set(child, "");  // all keys, until its watches are read
      connection_.session()->Get(absl::StrCat(paths_.Listening(), "/", child), false,
                                 [this, child](const Answer& node) {
                                   if (node.code == ZOK && listeners_.Has(child))
                                     listeners_.Set(child, node.data);
                                 });
    }
    const bool listening = !answer.children.empty();
    if (audience_ == listening) return;
    audience_ = listening;
    listener_->OnAudience(listening);
  });
}

// The sign's number stands in its node's name, so that one look at the names tells all.
void ZooKeeperService::Beat(const std::string& daemon) {
  changes_.push_back([this, daemon](Session* session) {
    if (session == nullptr) return;
    const std::string next = absl::StrCat(paths_.Signs(), "/", EncodeName(daemon), ".", ++beats_);
    const std::string last = std::exchange(signs_[daemon], next);
    Transaction transaction;
    if (!last.empty()) transaction.Delete(last, -1);
    transaction.Create(next, "", ZOO_EPHEMERAL);
    Run(session, transaction, [this, daemon](const Outcome& outcome) {
      if (outcome.code != ZOK) signs_.erase(daemon);
    });
  });
}

void ZooKeeperService::ReadBeats(
    std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) {
  reads_.push_back([this, on_beats = std::move(on_beats)](Session* session) {
    if (session == nullptr) return on_beats({});
    session->Children(paths_.Signs(), false, [on_beats](const Answer& answer) {
      std::vector<std::pair<std::string, int64_t>> beats;
      for (const std::string& name : answer.children) {
        const size_t dot = name.rfind('.');
        const std::optional<std::string> daemon = DecodeName(name.substr(0, dot));
        int64_t number = 0;
        if (dot == std::string::npos || !daemon.has_value() ||
            !absl::SimpleAtoi(name.substr(dot + 1), &number)) {
          continue;
        }
        beats.emplace_back(*daemon, number);
      }
      std::sort(beats.begin(), beats.end());
      on_beats(std::move(beats));
    });
  });
}

}  // namespace holdfast::zookeeper

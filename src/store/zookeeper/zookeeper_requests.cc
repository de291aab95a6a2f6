// SPDX-License-Identifier: Apache-2.0
//
// The store's requests: records, watch events and heartbeats.
#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/zookeeper/record_text.h"
#include "src/store/zookeeper/zookeeper_service_impl.h"

namespace holdfast::zookeeper {

using versioned::OnReply;
using versioned::Reply;
using versioned::Snapshot;
using versioned::Version;

namespace {

// ZooKeeper may delete an empty folder again before the record is created in it.
constexpr int kMaxTries = 4;
constexpr size_t kShardsPerPage = 32;
// ZooKeeper closes the connection if a request has 1 MiB.
constexpr size_t kMaxRequestBytes = size_t{900} << 10;

}  // namespace

void ZooKeeperService::Commit(versioned::Change change, OnReply on_reply) {
  auto write = std::make_shared<Write>(Write{std::move(change), std::move(on_reply)});
  changes_.push_back([this, write = std::move(write)](Session* session) {
    if (session == nullptr) return write->on_reply(Unreachable());
    Send(session, write);
  });
}

void ZooKeeperService::Send(Session* session, const WritePtr& write) {
  const versioned::Change& change = write->change;
  if (change.value.size() + change.news.size() > kMaxRequestBytes) {
    return write->on_reply(
        {.kind = Reply::Kind::kFailed,
         .failure = {StoreFailureKind::kLimit, false, "the record is too large for ZooKeeper"}});
  }
  const std::string path = paths_.Record(change.name);
  RecordTag tag = RecordTag::Of(change.expected);
  Transaction transaction;
  transaction.Check(fence_);
  if (!change.expected.exists()) {
    // The value is set in a step of its own, because only a set returns the revision.
    transaction.Create(path, "", ZOO_PERSISTENT);
    tag = {.version = 0, .marker = ""};
  } else if (!tag.marker.empty() && !change.value.empty()) {
    transaction.Check(absl::StrCat(path, "/", tag.marker));
  } else if (!tag.marker.empty()) {
    transaction.Delete(absl::StrCat(path, "/", tag.marker), -1);
  }
  Version next;
  if (change.value.empty()) {
    transaction.Delete(path, tag.version);
  } else {
    if (tag.marker.empty()) {
      tag.marker = NewId();
      transaction.Create(absl::StrCat(path, "/", tag.marker), "", ZOO_PERSISTENT);
    }
    transaction.Set(path, EncodeRecord({tag.marker, change.keep, change.value}), tag.version);
    ++tag.version;
    next.tag = tag.ToString();
  }
  const size_t event_step = transaction.steps.size();
  const bool has_event = !change.news.empty() && publisher_->Attach(change.news, &transaction);
  Run(session, std::move(transaction), [=, this](const Outcome& outcome) {
    if (has_event && !IsUnreachable(outcome.code) &&
        !publisher_->Complete(write->change.news.size(), event_step, outcome)) {
      return Send(session, write);  // now without the event
    }
    OnWritten(write, next, outcome);
  });
}

void ZooKeeperService::OnWritten(const WritePtr& write, const Version& next,
                                 const Outcome& outcome) {
  if (IsUnreachable(outcome.code)) return write->on_reply(Failed(outcome.code));
  Session* const session = connection_.session();
  if (outcome.code == ZOK) {
    Reply reply;
    if (!write->change.value.empty()) {
      reply.now.version = {outcome.stat.mzxid, next.tag};
      ages_.Note(outcome.stat.mzxid, clock_->Now());
    }
    reply.now.as_of = ages_.latest();
    return write->on_reply(std::move(reply));
  }
  if (outcome.code == ZNONODE && outcome.failed_step == 0) {
    LoseSession();
    Reply reply = Failed(ZSESSIONEXPIRED);
    reply.failure.maybe_applied = false;
    return write->on_reply(std::move(reply));
  }
  const bool creates = !write->change.expected.exists();
  if (outcome.code == ZNONODE && creates && ++write->tries < kMaxTries) {
    return MakeFoldersOf(write);
  }
  if (outcome.code != ZNODEEXISTS && outcome.code != ZBADVERSION && outcome.code != ZNONODE) {
    return write->on_reply(Failed(outcome.code));
  }
  ReadRecord(session, paths_.Record(write->change.name), false, [write](Reply reply) {
    if (reply.kind == Reply::Kind::kDone) reply.kind = Reply::Kind::kConflict;
    write->on_reply(std::move(reply));
  });
}

// As containers, which ZooKeeper removes when they have become empty.
void ZooKeeperService::MakeFoldersOf(const WritePtr& write) {
  Session* const session = connection_.session();
  for (const std::string& folder : paths_.FoldersOf(write->change.name)) {
    session->Create(folder, ZOO_CONTAINER, nullptr);
  }
  Send(session, write);
}

void ZooKeeperService::ReadRecord(Session* session, const std::string& path, bool watch,
                                  const OnReply& on_reply) {
  const BootTime asked = clock_->Now();
  const auto on_data = [this, session, path, watch, asked, on_reply](const Answer& answer) {
    if (answer.code == ZOK) return on_reply({.now = SnapshotOf(answer.data, answer.stat, asked)});
    if (answer.code != ZNONODE) return on_reply(Failed(answer.code));
    if (!watch) return on_reply({.now = {.as_of = ages_.latest()}});
    // Only Exists() can watch a missing node.
    session->Exists(path, true, [this, session, path, on_reply](const Answer& found) {
      if (found.code == ZOK) return ReadRecord(session, path, true, on_reply);
      if (found.code != ZNONODE) return on_reply(Failed(found.code));
      on_reply({.now = {.as_of = ages_.latest()}});
    });
  };
  session->Get(path, watch, on_data);
}

Snapshot ZooKeeperService::SnapshotOf(const std::string& data, const struct Stat& stat,
                                      BootTime asked) {
  Snapshot snapshot;
  std::optional<RecordText> record = DecodeRecord(data);
  if (!record.has_value()) record = RecordText{"", {}, data.empty() ? " " : data};
  snapshot.version = {stat.mzxid, RecordTag{stat.version, record->marker}.ToString()};
  snapshot.value = std::move(record->value);
  snapshot.age = ages_.AgeOf(stat.mzxid, asked);
  snapshot.wall_age = leader_clock_.AgeOf(stat.mzxid, stat.mtime, asked);
  ages_.Note(stat.mzxid, clock_->Now());
  snapshot.as_of = ages_.latest();
  return snapshot;
}

void ZooKeeperService::Read(const KeyName& name, OnReply on_reply) {
  reads_.push_back(
      [this, path = paths_.Record(name), on_reply = std::move(on_reply)](Session* session) {
        if (session == nullptr) return on_reply(Unreachable());
        ReadRecord(session, path, false, on_reply);
      });
}

void ZooKeeperService::Watch(const KeyName& name, OnReply on_reply) {
  const std::string path = paths_.Record(name);
  watched_[path] = {.name = name};
  reads_.push_back([this, path, on_reply = std::move(on_reply)](Session* session) {
    if (session == nullptr) {
      watched_.erase(path);
      return on_reply(Unreachable());
    }
    ReadRecord(session, path, true, [this, path, on_reply](Reply reply) {
      const auto it = watched_.find(path);
      if (it != watched_.end()) it->second.reported = reply.now.version;
      RemoveUnusedWatch(path);
      on_reply(std::move(reply));
    });
  });
}

void ZooKeeperService::Unwatch(const KeyName& name) {
  const std::string path = paths_.Record(name);
  watched_.erase(path);
  RemoveUnusedWatch(path);
}

// A watch on a key that is never used again would otherwise last as long as the session.
void ZooKeeperService::RemoveUnusedWatch(const std::string& path) {
  if (connection_.session() != nullptr && !watched_.contains(path))
    connection_.session()->RemoveWatch(path);
}

void ZooKeeperService::DeferChanges(const KeyName& name, absl::Duration time) {
  const auto it = watched_.find(paths_.Record(name));
  if (it != watched_.end()) it->second.deferred_until = clock_->Now() + time;
}

void ZooKeeperService::ReadDeferred() {
  const BootTime now = clock_->Now();
  while (!deferred_.empty() && deferred_.begin()->first <= now) {
    OnRecordEvent(deferred_.extract(deferred_.begin()).value().second);
  }
  if (!deferred_.empty()) deferral_.Start(deferred_.begin()->first - now);
  Flush();
}

void ZooKeeperService::OnRecordEvent(const std::string& path) {
  const auto watched = watched_.find(path);
  if (watched == watched_.end()) return;
  if (const BootTime now = clock_->Now(); now < watched->second.deferred_until) {
    deferred_.insert({watched->second.deferred_until, path});
    return deferral_.Start(deferred_.begin()->first - now);
  }
  ReadRecord(connection_.session(), path, true, [this, path](const Reply& reply) {
    const auto it = watched_.find(path);
    if (reply.kind == Reply::Kind::kFailed) return LoseSession();  // and the watch with it
    if (it == watched_.end()) return RemoveUnusedWatch(path);
    if (std::exchange(it->second.reported, reply.now.version) == reply.now.version) return;
    listener_->OnRecordChanged(KeyName(it->second.name), reply.now);
  });
}

void ZooKeeperService::List(const std::string& ns, const std::string& prefix,
                            const std::string& cursor,
                            std::function<void(versioned::Page)> on_page) {
  reads_.push_back([=, this](Session* session) {
    if (session == nullptr) {
      versioned::Page page;
      page.failed = true;
      page.failure = Unreachable().failure;
      return on_page(std::move(page));
    }
    const BootTime asked = clock_->Now();
    ListingRequest request{.folder = paths_.Namespace(ns),
                           .prefix = prefix,
                           .cursor = cursor,
                           .max_records = limits::kKeysPerListStep,
                           .max_shards = kShardsPerPage};
    ListRecords(session, std::move(request), [this, ns, asked, on_page](const FoundPage& found) {
      versioned::Page page;
      if (found.code != ZOK) {
        page.failed = true;
        page.failure = Failed(found.code).failure;
      }
      for (const FoundRecord& record : found.records) {
        page.records.emplace_back(KeyName{ns, record.key},
                                  SnapshotOf(record.data, record.stat, asked));
      }
      page.next_cursor = found.next_cursor;
      on_page(std::move(page));
    });
  });
}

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
    session->Exists(paths_.EventFolder(), false, [this, session, on_reply](const Answer& parent) {
      if (parent.code != ZOK && parent.code != ZNONODE) return on_reply(Failed(parent.code));
      if (!reader_.reads() && !listening_.empty()) reader_.Begin(session, listener_, parent.stat);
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
    reader_.Cancel();
    if (session != nullptr && !listening_.empty()) session->Delete(listening_, nullptr);
    listening_.clear();
  });
}

void ZooKeeperService::ReadListeners() {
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

// The heartbeat's number is in its node's name, so one listing reads all heartbeats.
void ZooKeeperService::Beat(const std::string& daemon) {
  changes_.push_back([this, daemon](Session* session) {
    if (session == nullptr) return;
    const std::string next =
        absl::StrCat(paths_.Heartbeats(), "/", EncodeName(daemon), ".", ++heartbeat_number_);
    const std::string last = std::exchange(heartbeat_nodes_[daemon], next);
    Transaction transaction;
    if (!last.empty()) transaction.Delete(last, -1);
    transaction.Create(next, "", ZOO_EPHEMERAL);
    Run(session, transaction, [this, daemon](const Outcome& outcome) {
      if (outcome.code != ZOK) heartbeat_nodes_.erase(daemon);
    });
  });
}

void ZooKeeperService::ReadBeats(
    std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) {
  reads_.push_back([this, on_beats = std::move(on_beats)](Session* session) {
    if (session == nullptr) return on_beats({});
    session->Children(paths_.Heartbeats(), false, [on_beats](const Answer& answer) {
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

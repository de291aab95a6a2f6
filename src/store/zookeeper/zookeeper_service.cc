// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/zookeeper_service.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/zookeeper/record_text.h"
#include "src/store/zookeeper/zookeeper_service_impl.h"

namespace holdfast {
namespace zookeeper {
namespace {

constexpr size_t kRecordsAtOnce = 64;
constexpr size_t kShardsAtOnce = 4;
constexpr int kRoundsPerFlush = 16;
constexpr int64_t kRevisionEnd = int64_t{1} << 49;
constexpr int kQuotaExceeded = -125;  // the client has no name for it
constexpr char kEnsembleConfig[] = "/zookeeper/config";

// Each has a line such as "server.1=h1:2888:3888:participant". A standalone server lists none.
size_t CountVoters(absl::string_view config) {
  size_t voters = 0;
  for (absl::string_view line : absl::StrSplit(config, '\n')) {
    if (absl::StartsWith(line, "server.") && !absl::StrContains(line, ":observer")) ++voters;
  }
  return std::max<size_t>(voters, 1);
}

}  // namespace

ZooKeeperService::ZooKeeperService(const ZooKeeperUrl& url, const ZooKeeperServiceOptions& options,
                                   uv_loop_t* loop)
    : paths_(url.root),
      description_(url.Describe()),
      clock_(options.clock),
      random_(options.random),
      upkeep_interval_(options.upkeep_interval),
      pin_(url.servers.size(), ClusterPin::Replacement::kAccept),
      witness_(&paths_, clock_, options.max_lease),
      connection_({.url = url,
                   .response_timeout = ResponseTimeout(options.max_lease),
                   .clock = options.clock,
                   .random = options.random},
                  loop, this),
      upkeep_(loop, [this] { OnUpkeep(); }),
      late_flush_(loop, [this] { Flush(); }),
      deferral_(loop, [this] { ReadDeferred(); }),
      reader_(&paths_) {}

absl::Status ZooKeeperService::Start(versioned::ServiceListener* listener) {
  listener_ = listener;
  connection_.Start();
  return absl::OkStatus();
}

void ZooKeeperService::Stop() {
  stopped_ = true;
  if (std::exchange(up_, false)) witness_.Remove(connection_.session());
  upkeep_.Stop();
  late_flush_.Stop();
  deferral_.Stop();
  connection_.Stop();
  changes_.clear();
  reads_.clear();
}

std::string ZooKeeperService::NewId() const { return absl::StrCat(absl::Hex(random_())); }

void ZooKeeperService::Open(bool made_folders) {
  Session* const session = connection_.session();
  const auto opening = std::make_shared<Opening>();
  if (!old_fence_.empty()) {
    session->Delete(old_fence_, [opening](const Answer& answer) {
      opening->old_fence_is_gone = answer.code == ZOK || answer.code == ZNONODE;
    });
  }
  fence_ = absl::StrCat(paths_.Fences(), "/", NewId());
  session->Create(fence_, ZOO_EPHEMERAL,
                  [opening](Answer answer) { opening->fence = std::move(answer); });
  witness_.Read(session, [opening](Answer answer) { opening->witness = std::move(answer); });
  session->Get(kEnsembleConfig, false,
               [opening](const Answer& answer) { opening->members = CountVoters(answer.data); });
  const std::vector<std::string> folders = paths_.Folders();
  for (const std::string& folder : folders) {
    const bool is_last = &folder == &folders.back();
    session->Exists(folder, false, [=, this](const Answer& answer) {
      if (answer.code != ZOK && opening->fence.code == ZOK) opening->fence.code = answer.code;
      if (folder == paths_.Fences())
        opening->data_id = absl::StrCat(answer.stat.czxid, "@", answer.stat.ctime);
      if (is_last) OnOpened(*opening, made_folders);
    });
  }
}

void ZooKeeperService::OnOpened(const Opening& opening, bool made_folders) {
  const Answer& fence = opening.fence;
  if (IsUnreachable(fence.code)) return;  // the session reports its own end
  Session* const session = connection_.session();
  if (fence.code == ZNONODE && !made_folders) return MakeFolders();
  if (fence.code != ZOK) return session->Break(Failed(fence.code).failure.message);
  if (!opening.old_fence_is_gone)
    return session->Break("cannot invalidate the previous connection's writes");
  if (fence.stat.czxid >= kRevisionEnd) {
    return session->Break("ZooKeeper's leader epoch is too high to fit in a fencing token");
  }
  const ClusterPin::Verdict verdict =
      pin_.Judge(connection_.server(), opening.data_id, opening.members);
  if (verdict == ClusterPin::Verdict::kRefuse)
    return session->Break(pin_.WhyRefused(connection_.server()));
  if (verdict == ClusterPin::Verdict::kUseReplacement) witness_.NoteLoss();
  const auto on_resumed = [this, session, revision = fence.stat.czxid](int code) {
    if (code == ZOK) return Up(revision);
    if (!IsUnreachable(code)) session->Break(Failed(code).failure.message);
  };
  witness_.Resume(session, opening.witness, NewId(), on_resumed);
}

void ZooKeeperService::Up(int64_t revision) {
  old_fence_.clear();
  connection_.Healthy();
  up_ = true;
  publisher_.emplace(connection_.session(), &paths_, clock_);
  WriteClock();
  reported_reasons_.clear();
  ages_ = {};
  ages_.Note(revision, clock_->Now());
  ReadListeners();
  upkeep_.Start(absl::ZeroDuration());
  listener_->OnRevision(revision, witness_.TakeLoss());
  listener_->OnServiceUp(absl::StrCat("ZooKeeper at ", connection_.server()));
}

void ZooKeeperService::MakeFolders() {
  Session* const session = connection_.session();
  // Ancestors may exist already or be read-only, so errors are ignored. Open() finds what is
  // missing.
  for (const std::string& folder : paths_.FoldersToMake()) {
    session->Create(folder, ZOO_PERSISTENT, nullptr);
  }
  Open(/*made_folders=*/true);
}

void ZooKeeperService::LoseSession() {
  if (connection_.session() == nullptr) return;
  connection_.session()->Break("ZooKeeper has ended the session, or its nodes were deleted");
}

void ZooKeeperService::OnDisconnected(const std::string& why) {
  const bool was_up = std::exchange(up_, false);
  why_down_ = why;
  if (was_up) old_fence_ = fence_;
  upkeep_.Stop();
  reader_.End();
  watched_.clear();
  deferred_.clear();
  publisher_.reset();
  listening_.clear();
  listeners_ = {};
  audience_.reset();
  heartbeat_nodes_.clear();
  SendQueued(nullptr);
  // A failed attempt is not reported until every server has been tried.
  if (was_up || (connection_.tried_all() && reported_reasons_.insert(why).second)) {
    listener_->OnServiceDown(why);
  }
}

void ZooKeeperService::OnNodeChanged(const std::string& path) {
  if (!up_ || reader_.OnNodeChanged(path)) return;
  if (path == paths_.Listening()) return ReadListeners();
  OnRecordEvent(path);
}

void ZooKeeperService::Flush() {
  if (stopped_) return;
  Session* const session = up_ ? connection_.session() : nullptr;
  for (int round = 0; round < kRoundsPerFlush; ++round) {
    if (changes_.empty() && reads_.empty()) break;
    SendQueued(session);
  }
  if (!changes_.empty() || !reads_.empty()) late_flush_.Start(absl::ZeroDuration());
  if (session != nullptr) session->Flush();
}

void ZooKeeperService::SendQueued(Session* session) {
  const std::vector<Request> changes = std::exchange(changes_, {});
  const std::vector<Request> reads = std::exchange(reads_, {});
  caught_up_ = session == nullptr;
  for (const Request& change : changes) change(session);
  if (!caught_up_ && !reads.empty()) CatchUp(session);
  for (const Request& read : reads) read(session);
}

void ZooKeeperService::Run(Session* session, Transaction transaction, OnOutcome on_outcome) {
  caught_up_ = true;
  witness_.Run(session, std::move(transaction), std::move(on_outcome));
}

// A server responds to reads from its own copy, which may be stale. A transaction, even a failing
// one, goes through a quorum and brings that copy up to date.
void ZooKeeperService::CatchUp(Session* session) {
  Transaction nothing;
  nothing.Check(fence_);
  Run(session, nothing, [this](const Outcome& outcome) {
    if (outcome.code == ZNONODE) LoseSession();
  });
}

versioned::Reply ZooKeeperService::Unreachable() const {
  versioned::Reply reply;
  reply.kind = versioned::Reply::Kind::kFailed;
  reply.failure = {StoreFailureKind::kUnreachable, false, why_down_};
  return reply;
}

versioned::Reply Failed(int code) {
  versioned::Reply reply;
  reply.kind = versioned::Reply::Kind::kFailed;
  if (IsUnreachable(code)) {
    reply.failure = {StoreFailureKind::kUnreachable, true, "the connection to ZooKeeper broke"};
  } else if (code == ZNOAUTH) {
    reply.failure = {StoreFailureKind::kRefused, false,
                     "ZooKeeper denied access: the nodes below the store's path belong to another "
                     "user; check the user and password in the store's URL"};
  } else if (code == kQuotaExceeded) {
    reply.failure = {StoreFailureKind::kOutOfMemory, false,
                     "ZooKeeper's quota for the store's path is exceeded"};
  } else {
    reply.failure = {StoreFailureKind::kRefused, false,
                     absl::StrCat("ZooKeeper returned an error: ", zerror(code))};
  }
  return reply;
}

void ZooKeeperService::OnUpkeep() {
  // The jitter keeps daemons that started together from running in step.
  const double part = static_cast<double>(random_() % 1024) / 1023.0;
  upkeep_.Start(upkeep_interval_ * (0.5 + part));
  if (witness_.needs_renewal()) CatchUp(connection_.session());
  ReadClock();
  publisher_->Maintain();
  DeleteExpiredRecords();
  connection_.session()->Flush();
}

// An idle daemon needs recent revisions to know the age of records (revision_ages.h). All share one
// node for that, and a daemon rewrites it if it is unchanged since its last read.
void ZooKeeperService::ReadClock() {
  connection_.session()->Exists(paths_.Clock(), false, [this](const Answer& answer) {
    if (answer.code != ZOK) return;
    const bool is_unchanged = std::exchange(clock_seen_, answer.stat.mzxid) == answer.stat.mzxid;
    ages_.Note(clock_seen_, clock_->Now());
    listener_->OnProgress(clock_seen_);
    if (is_unchanged || leader_clock_.NeedsSample(clock_->Now())) WriteClock();
  });
}

void ZooKeeperService::WriteClock() {
  connection_.session()->Set(paths_.Clock(), [this, sent = clock_->Now()](const Answer& answer) {
    if (answer.code != ZOK) return;
    clock_seen_ = answer.stat.mzxid;
    ages_.Note(clock_seen_, clock_->Now());
    listener_->OnProgress(clock_seen_);
    leader_clock_.NoteWrite(clock_seen_, answer.stat.mtime, sent, clock_->Now());
  });
}

// Records do not expire in ZooKeeper. So each daemon scans a few at a time, and deletes those that
// dead daemons have left behind.
void ZooKeeperService::DeleteExpiredRecords() {
  Session* const session = connection_.session();
  if (namespaces_.empty()) {
    return session->Children(paths_.Records(), false, [this](Answer answer) {
      namespaces_ = std::move(answer.children);
      upkeep_cursor_.clear();
    });
  }
  ListingRequest request{.folder = absl::StrCat(paths_.Records(), "/", namespaces_.back()),
                         .prefix = "",
                         .cursor = upkeep_cursor_,
                         .max_records = kRecordsAtOnce,
                         .max_shards = kShardsAtOnce};
  ListRecords(session, std::move(request), [this](const FoundPage& page) {
    if (page.code != ZOK) return;
    upkeep_cursor_ = page.next_cursor;
    if (upkeep_cursor_.empty() && !namespaces_.empty()) namespaces_.pop_back();
    const BootTime now = clock_->Now();
    for (const FoundRecord& found : page.records) {
      const std::optional<RecordText> record = DecodeRecord(found.data);
      if (!record.has_value() || ages_.AgeOf(found.stat.mzxid, now) <= record->keep) continue;
      Transaction transaction;
      transaction.Check(fence_);
      transaction.Delete(absl::StrCat(found.path, "/", record->marker), -1);
      transaction.Delete(found.path, found.stat.version);
      connection_.session()->Run(transaction, nullptr);
    }
  });
}

}  // namespace zookeeper

absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakeZooKeeperService(
    const ZooKeeperServiceOptions& options, uv_loop_t* loop) {
  absl::StatusOr<zookeeper::ZooKeeperUrl> url = zookeeper::ParseZooKeeperUrl(options.url);
  if (!url.ok()) return url.status();
  return std::make_unique<zookeeper::ZooKeeperService>(*url, options, loop);
}

}  // namespace holdfast

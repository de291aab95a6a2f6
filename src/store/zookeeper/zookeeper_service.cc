// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/zookeeper_service.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/zookeeper/zookeeper_service_impl.h"

namespace holdfast {
namespace zookeeper {
namespace {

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
      connection_({.url = url,
                   .response_timeout = ResponseTimeout(options.max_lease),
                   .clock = options.clock,
                   .random = options.random},
                  loop, this),
      upkeep_(loop, [this] { OnUpkeep(); }),
      late_flush_(loop, [this] { Flush(); }),
      news_(&paths_) {}

absl::Status ZooKeeperService::Start(versioned::ServiceListener* listener) {
  listener_ = listener;
  connection_.Start();
  return absl::OkStatus();
}

void ZooKeeperService::Stop() {
  stopped_ = true;
  up_ = false;
  upkeep_.Stop();
  late_flush_.Stop();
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
  if (IsUnreachable(fence.code)) return;  // it broke, and says so itself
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
  old_fence_.clear();
  connection_.Healthy();
  up_ = true;
  publisher_.emplace(session, &paths_, clock_);
  WriteClock();
  told_.clear();
  ages_ = {};
  ages_.Note(fence.stat.czxid, clock_->Now());
  CountAudience();
  upkeep_.Start(absl::ZeroDuration());
  listener_->OnRevision(fence.stat.czxid, verdict == ClusterPin::Verdict::kUseReplacement);
  listener_->OnServiceUp(absl::StrCat("ZooKeeper at ", connection_.server()));
}

void ZooKeeperService::MakeFolders() {
  Session* const session = connection_.session();
  // Those above may be there already, and not for us to touch: Open() finds out what is missing.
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
  news_.End();
  watched_.clear();
  publisher_.reset();
  listening_.clear();
  listeners_ = {};
  audience_.reset();
  signs_.clear();
  SendAsked(nullptr);
  // Another server may do while the first ones do not, so at first that is no news.
  if (was_up || (connection_.tried_all() && told_.insert(why).second)) {
    listener_->OnServiceDown(why);
  }
}

void ZooKeeperService::OnNodeChanged(const std::string& path) {
  if (!up_ || news_.OnNodeChanged(path)) return;
  if (path == paths_.Listening()) return CountAudience();
  OnRecordEvent(path);
}

void ZooKeeperService::Flush() {
  if (stopped_) return;
  Session* const session = up_ ? connection_.session() : nullptr;
  for (int round = 0; round < kRoundsPerFlush; ++round) {
    if (changes_.empty() && reads_.empty()) break;
    SendAsked(session);
  }
  if (!changes_.empty() || !reads_.empty()) late_flush_.Start(absl::ZeroDuration());
  if (session != nullptr) session->Flush();
}

void ZooKeeperService::SendAsked(Session* session) {
  const std::vector<Request> changes = std::exchange(changes_, {});
  const std::vector<Request> reads = std::exchange(reads_, {});
  caught_up_ = session == nullptr;
  for (const Request& change : changes) change(session);
  if (!caught_up_ && !reads.empty()) CatchUp(session);
  for (const Request& read : reads) read(session);
}

void ZooKeeperService::Run(Session* session, const Transaction& transaction, OnOutcome on_outcome) {
  caught_up_ = true;
  session->Run(transaction, std::move(on_outcome));
}

// A server answers from what it has, which others may have changed since. What it has of a
// transaction that a majority took now, even of one that fails, is as new as that.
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

}  // namespace zookeeper

absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakeZooKeeperService(
    const ZooKeeperServiceOptions& options, uv_loop_t* loop) {
  absl::StatusOr<zookeeper::ZooKeeperUrl> url = zookeeper::ParseZooKeeperUrl(options.url);
  if (!url.ok()) return url.status();
  return std::make_unique<zookeeper::ZooKeeperService>(*url, options, loop);
}

}  // namespace holdfast

// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/diagnosis/probe_connection.h"

#include <hiredis/hiredis.h>

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/store/redis/net/login.h"
#include "src/store/redis/net/tls.h"
#include "src/store/redis/net/unreachable.h"

namespace holdfast::redis {
namespace {

ProbeReply CopyOf(const redisReply& reply) {
  ProbeReply copy;
  if (reply.type == REDIS_REPLY_INTEGER) copy.text = absl::StrCat(reply.integer);
  if (reply.str != nullptr) copy.text.assign(reply.str, reply.len);
  for (size_t i = 0; i < reply.elements; ++i) copy.elements.push_back(CopyOf(*reply.element[i]));
  return copy;
}

absl::Status RefusalOf(const std::string& command, const std::string& error) {
  if (absl::StartsWith(error, "NOPERM")) {
    return absl::PermissionDeniedError(absl::StrCat(command, " is not permitted for this user"));
  }
  // This message repeats the arguments, which may be a password.
  if (absl::StartsWith(error, "ERR unknown")) {
    return absl::PermissionDeniedError(absl::StrCat(command, " is disabled on this server"));
  }
  return absl::FailedPreconditionError(error);
}

}  // namespace

void ProbeConnection::Close::operator()(redisContext* context) const { redisFree(context); }

ProbeConnection::ProbeConnection(RedisUrl url, const ProbeTimer* timer)
    : url_(std::move(url)), timer_(timer) {}

absl::StatusOr<ProbeConnection> ProbeConnection::Open(RedisUrl url, const ProbeTimer* timer) {
  absl::Status status = ReadLogin(&url);
  ProbeConnection connection(std::move(url), timer);
  if (status.ok()) status = connection.Connect();
  if (status.ok()) status = connection.LogIn();
  if (!status.ok()) return status;
  return connection;
}

absl::Status ProbeConnection::Connect() {
  const absl::Duration limit = timer_->Timeout();
  if (limit == absl::ZeroDuration()) return absl::DeadlineExceededError("timed out");
  const timeval timeout = absl::ToTimeval(limit);
  redisOptions options = {};
  options.connect_timeout = options.command_timeout = &timeout;
  if (url_.transport == RedisUrl::Transport::kUnix) {
    REDIS_OPTIONS_SET_UNIX(&options, url_.path.c_str());
  } else {
    REDIS_OPTIONS_SET_TCP(&options, url_.host.c_str(), url_.port);
  }
  context_.reset(redisConnectWithOptions(&options));
  if (context_ == nullptr) return absl::ResourceExhaustedError("out of memory");
  if (context_->err != 0) {
    return absl::UnavailableError(WhyNoConnection(url_, context_->errstr, /*connected=*/false));
  }
  if (url_.transport != RedisUrl::Transport::kTls) return absl::OkStatus();
  const auto tls = TlsContext::Create(url_);
  if (!tls.ok()) return tls.status();
  (*tls)->Prepare(url_);
  return (*tls)->Begin(context_.get());  // the connection keeps its own reference to the context
}

absl::Status ProbeConnection::LogIn() {
  const auto explained = [this](const absl::Status& status, auto explain) {
    if (status.ok() || absl::IsUnavailable(status)) return status;
    return absl::UnauthenticatedError(explain(url_, status.message()));
  };
  if (!url_.user.empty() || !url_.password.empty()) {
    const auto reply = url_.user.empty() ? Call({"AUTH", url_.password})
                                         : Call({"AUTH", url_.user, url_.password});
    if (!reply.ok()) return explained(reply.status(), WhyNoLogin);
  }
  if (url_.db == 0) return absl::OkStatus();
  return explained(Call({"SELECT", absl::StrCat(url_.db)}).status(), WhyNoDatabase);
}

absl::StatusOr<ProbeReply> ProbeConnection::Call(const std::vector<std::string>& command) {
  const absl::Duration limit = timer_->Timeout();
  if (limit == absl::ZeroDuration()) return absl::UnavailableError("timed out");
  std::vector<const char*> words;
  std::vector<size_t> lengths;
  for (const std::string& word : command) {
    words.push_back(word.data());
    lengths.push_back(word.size());
  }
  // A context that has failed once sends nothing more.
  const std::unique_ptr<redisReply, decltype(&freeReplyObject)> reply(
      static_cast<redisReply*>(redisCommandArgv(context_.get(), static_cast<int>(words.size()),
                                                words.data(), lengths.data())),
      freeReplyObject);
  if (reply == nullptr) {
    const bool timed_out = absl::StrContains(context_->errstr, "temporarily unavailable");
    return absl::UnavailableError(timed_out ? WhyTooSlow(url_, "a reply", limit)
                                            : WhyNoConnection(url_, context_->errstr, false));
  }
  ProbeReply copy = CopyOf(*reply);
  if (reply->type == REDIS_REPLY_ERROR) return RefusalOf(command.front(), copy.text);
  return copy;
}

}  // namespace holdfast::redis

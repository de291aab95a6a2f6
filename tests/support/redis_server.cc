// SPDX-License-Identifier: Apache-2.0
#include "tests/support/redis_server.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <fstream>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace holdfast::testing {

RawRedis::RawRedis(const std::string& socket_path) : fd_(ConnectTo(socket_path)) {}

RawRedis::~RawRedis() {
  if (fd_ >= 0) close(fd_);
}

bool RawRedis::Fill() {
  pollfd ready = {fd_, POLLIN, 0};
  char chunk[65536];
  const int timeout_ms = static_cast<int>(absl::ToInt64Milliseconds(kTestTimeout));
  if (fd_ < 0 || poll(&ready, 1, timeout_ms) != 1) return false;
  const ssize_t n = read(fd_, chunk, sizeof chunk);
  if (n <= 0) return false;
  buffer_.append(chunk, static_cast<size_t>(n));
  return true;
}

std::string RawRedis::ReadLine() {
  size_t end = 0;
  while ((end = buffer_.find("\r\n")) == std::string::npos) {
    if (!Fill()) return "-no answer";
  }
  std::string line = buffer_.substr(0, end);
  buffer_.erase(0, end + 2);
  return line;
}

std::string RawRedis::ReadBytes(size_t n) {
  while (buffer_.size() < n + 2) {
    if (!Fill()) return "-no answer";
  }
  std::string bytes = buffer_.substr(0, n);
  buffer_.erase(0, n + 2);
  return bytes;
}

void RawRedis::ReadReply(RawReply* out) {
  const std::string line = ReadLine();
  int n = 0;
  switch (line.empty() ? '-' : line[0]) {
    case '*':
      if (!absl::SimpleAtoi(line.substr(1), &n)) n = 0;
      for (int i = 0; i < n; ++i) ReadReply(out);
      return;
    case '$':
      if (!absl::SimpleAtoi(line.substr(1), &n) || n < 0) return out->push_back("(nil)");
      return out->push_back(ReadBytes(static_cast<size_t>(n)));
    case '-':
      return out->push_back(line.empty() ? "-no answer" : line);
    default:
      return out->push_back(line.substr(1));
  }
}

RawReply RawRedis::Run(const std::vector<std::string>& args) {
  std::string wire = absl::StrCat("*", args.size(), "\r\n");
  for (const std::string& arg : args) absl::StrAppend(&wire, "$", arg.size(), "\r\n", arg, "\r\n");
  RawReply reply;
  if (send(fd_, wire.data(), wire.size(), MSG_NOSIGNAL) != static_cast<ssize_t>(wire.size())) {
    return {"-no answer"};
  }
  ReadReply(&reply);
  return reply;
}

std::string RawRedis::Get(const std::vector<std::string>& args) {
  const RawReply reply = Run(args);
  return reply.empty() ? "" : reply[0];
}

std::unique_ptr<RedisServer> RedisServer::Start(std::vector<std::string> options,
                                                const std::string& config) {
  std::unique_ptr<RedisServer> server(new RedisServer(std::move(options)));
  if (!config.empty()) {
    server->config_file_ = server->folder() + "/redis.conf";
    std::ofstream(server->config_file_) << config;
  }
  if (!server->Launch()) return nullptr;
  return server;
}

bool RedisServer::Launch() {
  std::vector<std::string> args = {"redis-server", "--port", "0",     "--unixsocket",
                                   socket_path(),  "--save", "",      "--appendonly",
                                   "no",           "--dir",  folder()};
  if (!config_file_.empty()) args.insert(args.begin() + 1, config_file_);
  args.insert(args.end(), options_.begin(), options_.end());
  const auto answers = [this] {
    raw_ = std::make_unique<RawRedis>(socket_path());
    const std::string answer = raw_->connected() ? raw_->Get({"PING"}) : "";
    return answer == "PONG" || absl::StartsWith(answer, "-NOAUTH");
  };
  return process_.Start(std::move(args)) && PollUntil(answers, kTestTimeout, 2);
}

void RedisServer::Kill() {
  raw_.reset();
  process_.Kill();
  unlink(socket_path().c_str());
}

bool RedisServer::RestartEmpty() {
  Kill();
  return Launch();
}

RawReply RedisServer::Run(const std::vector<std::string>& args) { return raw_->Run(args); }
std::string RedisServer::Get(const std::vector<std::string>& args) { return raw_->Get(args); }

}  // namespace holdfast::testing

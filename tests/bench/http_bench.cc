// SPDX-License-Identifier: Apache-2.0
//
// The HTTP API: pairs a second beside unary gRPC, and the memory of open holds.
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdio>
#include <deque>
#include <filesystem>
#include <stdexcept>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/base/clock.h"
#include "tests/bench/report.h"
#include "tests/bench/servers.h"
#include "tests/bench/unary_pairs.h"

namespace holdfast::bench {
namespace {

constexpr int kHolds = 5000;
constexpr int kRounds = 5;
constexpr absl::Duration kRound = absl::Milliseconds(300);
constexpr int kSilenceMs = 20'000;

void Check(bool ok, absl::string_view failure) {
  if (!ok) throw std::runtime_error(std::string(failure));
}

template <typename T>
T ValueOf(absl::StatusOr<T> result) {
  Check(result.ok(), result.status().message());
  return *std::move(result);
}

// Relies on each response, and each line of a hold, ending in "}\n".
class HttpConnection {
 public:
  explicit HttpConnection(const std::string& path) : file_(socket(AF_UNIX, SOCK_STREAM, 0)) {
    sockaddr_un address = {AF_UNIX, {}};
    path.copy(address.sun_path, sizeof address.sun_path - 1);
    Check(connect(file_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0,
          "cannot connect");
    const timeval timeout = {kSilenceMs / 1000, 0};
    setsockopt(file_, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  }
  ~HttpConnection() { close(file_); }
  HttpConnection(const HttpConnection&) = delete;
  HttpConnection& operator=(const HttpConnection&) = delete;

  int file() const { return file_; }

  void Post(absl::string_view name, absl::string_view field, absl::string_view value) const {
    const std::string body = absl::StrCat("{\"", field, "\":\"", value, "\"}");
    const std::string text = absl::StrCat(
        "POST /v1/", name,
        " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ",
        body.size(), "\r\n\r\n", body);
    Check(send(file_, text.data(), text.size(), MSG_NOSIGNAL) == std::ssize(text), "cannot send");
  }

  std::string Read(absl::string_view expected = "HTTP/1.1 200") const {
    std::string text;
    for (char part[1024]; !absl::StrContains(text, "}\n");) {
      const ssize_t size = recv(file_, part, sizeof part, 0);
      Check(size > 0, "the daemon does not respond");
      text.append(part, static_cast<size_t>(size));
    }
    Check(absl::StrContains(text, expected), text);
    return text;
  }

 private:
  const int file_;
};

// Each pair in flight has a connection and a key.
double HttpPairs(const std::string& path, int in_flight) {
  constexpr std::string_view kHandle = R"("handle":")";
  std::deque<HttpConnection> connections;
  std::vector<pollfd> files;
  const MachineClock clock;
  const BootTime begin = clock.Now();
  for (int i = 0; i < in_flight; ++i) {
    files.push_back({connections.emplace_back(path).file(), POLLIN, 0});
    connections.back().Post("acquire", "key", absl::StrCat("pair-", i));
  }
  double pairs = 0;
  while (in_flight > 0) {
    Check(poll(files.data(), files.size(), kSilenceMs) > 0, "the daemon does not respond");
    for (size_t i = 0; i < files.size(); ++i) {
      if (files[i].revents == 0) continue;
      const std::string response = connections[i].Read();
      if (size_t at = response.find(kHandle); at != std::string::npos) {
        at += kHandle.size();
        connections[i].Post("release", "handle", response.substr(at, response.find('"', at) - at));
        ++pairs;
      } else if (clock.Now() < begin + kRound) {
        connections[i].Post("acquire", "key", absl::StrCat("pair-", i));
      } else {
        --in_flight;
      }
    }
  }
  return pairs / absl::ToDoubleSeconds(clock.Now() - begin);
}

void ComparePairs(const DaemonProcess& daemon, const std::string& path, int in_flight,
                  const char* condition = "") {
  std::vector<double> http;
  std::vector<double> grpc;
  for (int round = 0; round < kRounds; ++round) {
    http.push_back(HttpPairs(path, in_flight));
    grpc.push_back(ValueOf(UnaryPairs(daemon.unix_address(), in_flight, kRound)).per_second);
  }
  std::printf("  pairs/s, %d in flight%s: %.0f; unary gRPC %.0f; ratio %.2f (aim: at least 1)\n",
              in_flight, condition, Median(http), Median(grpc), Median(http) / Median(grpc));
}

void Measure(const char* name, const std::string& store, const std::string& folder) {
  const std::string path = folder + "/http.sock";
  const auto daemon = ValueOf(DaemonProcess::Start(DaemonProgram(), folder, store,
                                                   {"--http=unix://" + path, "--no-grace"}));
  Check(AwaitGrants(daemon->unix_address()).ok(), "the daemon grants nothing");
  std::printf("HTTP API, %s:\n", name);
  ComparePairs(*daemon, path, 1);
  ComparePairs(*daemon, path, 64);
  const double before_kb = daemon->ResidentKb();
  std::deque<HttpConnection> holds;
  for (int i = 0; i < kHolds; ++i) {
    holds.emplace_back(path).Post("hold", "key", absl::StrCat("hold-", i));
    holds.back().Read();
  }
  ComparePairs(*daemon, path, 64, ", beside the holds");
  for (const HttpConnection& hold : holds) hold.Read(R"("event":"valid")");
  std::printf("  %d open holds: %.1f KB each (aim: under 50)\n", kHolds,
              (daemon->ResidentKb() - before_kb) / kHolds);
}

void MeasureAll() {
  rlimit files = {};
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  std::string folder = std::filesystem::temp_directory_path() / "holdfast-http-XXXXXX";
  Check(mkdtemp(folder.data()) != nullptr, "cannot create a temporary folder");
  const absl::Cleanup remove = [&folder] { std::filesystem::remove_all(folder); };
  Measure("embedded store", absl::StrCat("memory:", folder, "/state"), folder);
  const auto redis = testing::RedisServer::Start();
  Check(redis != nullptr, "Redis does not start");
  Measure("Redis", redis->url(), folder);
}

}  // namespace
}  // namespace holdfast::bench

int main() try {
  holdfast::bench::MeasureAll();
  return 0;
} catch (const std::exception& error) {
  std::fprintf(stderr, "http_bench: %s\n", error.what());
  return 1;
}

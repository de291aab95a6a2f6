// SPDX-License-Identifier: Apache-2.0
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/config/store_factory.h"
#include "server/config/store_spelling.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

constexpr absl::string_view kPassword = "hunter2";

absl::Status CheckAsTheDaemonDoes(absl::string_view text) {
  const absl::StatusOr<std::string> url = server::CanonicalStoreUrl(text);
  if (!url.ok()) return url.status();
  server::MaskStoreUrl(*url);
  return server::CheckStoreUrl(*url);
}

bool RunStoreUrl(absl::string_view input) {
  const bool accepted = CheckAsTheDaemonDoes(input).ok();
  if (absl::StrContains(input, kPassword)) return accepted;
  for (const char* scheme :
       {"redis", "redis+sentinel", "redlock:redis", "zookeeper", "etcd", "postgresql"}) {
    const std::string url = absl::StrCat(scheme, "://user:", kPassword, "@", input);
    Require(!absl::StrContains(server::MaskStoreUrl(url), kPassword),
            "the masked URL has no password");
    Require(!absl::StrContains(CheckAsTheDaemonDoes(url).message(), kPassword),
            "an error has no password");
  }
  return accepted;
}

std::vector<std::string> StoreUrlSeeds() {
  return {"memory:/var/lib/holdfast",
          "redis://user:p%40ss@[::1]:6379/3",
          "rediss://host?ca=/ca.pem&password_file=/secret",
          " VALKEY://host ",
          "host:6380,password=x,ssl=True,abortConnect=False",
          "redis+unix:///run/redis.sock?db=1",
          "redis+sentinel://a:26379,b:26379/primary/0",
          "redis+cluster://a:7000,b:7001/",
          "redlock:redis://a,redis://b:6380/1,rediss://u:p@c",
          "zookeeper://u:p@a:2181,b:2181/holdfast",
          "etcds://u:p@a:2379,b:2379/prefix?ca=/ca.pem",
          "postgresql://u:p@a:5432,[::1],%2Frun/db?sslmode=require&schema=locks",
          "a:1,b:2/path?key=value"};
}

}  // namespace

Target StoreUrlTarget() { return {"store_url", RunStoreUrl, StoreUrlSeeds}; }

}  // namespace holdfast::fuzz

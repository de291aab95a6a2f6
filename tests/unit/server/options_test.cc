// SPDX-License-Identifier: Apache-2.0
#include "server/config/options.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <fstream>
#include <map>

#include "absl/strings/str_cat.h"
#include "server/config/option_table.h"
#include "server/config/store_factory.h"

namespace holdfast::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Variables = std::map<std::string, std::string>;

absl::StatusOr<Options> Load(const std::vector<std::string>& arguments,
                             const Variables& variables = {}) {
  return LoadOptions(arguments, [&](const std::string& name) -> std::optional<std::string> {
    const auto found = variables.find(name);
    return found == variables.end() ? std::nullopt : std::optional<std::string>(found->second);
  });
}

std::string Failure(const std::vector<std::string>& arguments, const Variables& variables = {}) {
  const absl::StatusOr<Options> options = Load(arguments, variables);
  return options.ok() ? "no failure" : std::string(options.status().message());
}

class ConfigFile {
 public:
  explicit ConfigFile(const std::string& text)
      : path_(::testing::TempDir() + "holdfast_options_test.yaml") {
    std::ofstream(path_) << text;
  }
  ~ConfigFile() { std::remove(path_.c_str()); }
  std::string flag() const { return "--config=" + path_; }
  const std::string& path() const { return path_; }

 private:
  const std::string path_;
};

TEST(Options, HaveTheDocumentedDefaults) {
  const auto options = Load({});
  ASSERT_TRUE(options.ok()) << options.status();
  EXPECT_THAT(options->listen, ElementsAre("127.0.0.1:7420"));
  EXPECT_EQ(options->store, "memory:");
  EXPECT_EQ(options->max_lease, absl::Seconds(60));
  EXPECT_EQ(options->default_max_hold, absl::Minutes(3));
  EXPECT_EQ(options->drain_limit, absl::Seconds(10));
  EXPECT_EQ(options->max_waiters, 1'000'000u);
  EXPECT_EQ(options->max_waiters_per_session, 100'000u);
  EXPECT_EQ(options->max_holds, 1'000'000u);
  EXPECT_EQ(options->max_holds_per_session, 100'000u);
}

TEST(Options, AFlagOutweighsAVariableAndAVariableTheFile) {
  const ConfigFile file("namespace: from-file\nmax-lease: 10s\ndrain-limit: 1s\n");
  const auto options =
      Load({file.flag(), "--namespace=from-flag"},
           {{"HOLDFAST_NAMESPACE", "from-variable"}, {"HOLDFAST_MAX_LEASE", "20s"}});
  ASSERT_TRUE(options.ok()) << options.status();
  EXPECT_EQ(options->default_namespace, "from-flag");
  EXPECT_EQ(options->max_lease, absl::Seconds(20));
  EXPECT_EQ(options->drain_limit, absl::Seconds(1));
}

TEST(Options, AStrongerSourceReplacesAWholeList) {
  const ConfigFile file("listen: [127.0.0.1:1, 127.0.0.1:2]\n");
  EXPECT_THAT(Load({file.flag()})->listen, ElementsAre("127.0.0.1:1", "127.0.0.1:2"));
  const Variables variables = {{"HOLDFAST_LISTEN", "127.0.0.1:3,unix:///tmp/x.sock"}};
  EXPECT_THAT(Load({file.flag()}, variables)->listen,
              ElementsAre("127.0.0.1:3", "unix:///tmp/x.sock"));
  EXPECT_THAT(Load({file.flag(), "--listen=[::1]:0", "--listen", "host:4"}, variables)->listen,
              ElementsAre("[::1]:0", "host:4"));
}

TEST(Options, TheFileMayBeNamedByAVariable) {
  const ConfigFile file("no-grace: true\n");
  EXPECT_TRUE(Load({}, {{"HOLDFAST_CONFIG", file.path()}})->no_grace);
}

TEST(Options, AnEmptyVariableIsUnsetAndAnEmptyFlagIsAValue) {
  EXPECT_EQ(Load({}, {{"HOLDFAST_NAMESPACE", ""}})->default_namespace, "default");
  const auto options = Load({"--redis-prefix=", "--no-grace"});
  ASSERT_TRUE(options.ok()) << options.status();
  EXPECT_EQ(options->redis_prefix, "");
  EXPECT_TRUE(options->no_grace);
}

TEST(Options, SwitchesTakeAValueToo) {
  EXPECT_TRUE(Load({"--no-grace"})->no_grace);
  EXPECT_FALSE(Load({"--no-grace=false"}, {{"HOLDFAST_NO_GRACE", "true"}})->no_grace);
  EXPECT_THAT(Failure({"--no-grace=perhaps"}), HasSubstr("true or false"));
  EXPECT_THAT(Failure({"--roster=maybe"}), HasSubstr("on, off"));
}

TEST(Options, AnEmptyStateIsANewOneUnlessItIsSaidToNeedAGrace) {
  EXPECT_FALSE(Load({})->empty_state_grace);
  EXPECT_TRUE(Load({"--empty-state=grace"})->empty_state_grace);
  EXPECT_TRUE(Load({}, {{"HOLDFAST_EMPTY_STATE", "grace"}})->empty_state_grace);
  const ConfigFile file("empty-state: grace\n");
  EXPECT_TRUE(Load({file.flag()})->empty_state_grace);
  EXPECT_FALSE(Load({file.flag(), "--empty-state=new"})->empty_state_grace);
  EXPECT_THAT(Failure({"--empty-state=old"}), HasSubstr("new or grace"));
}

TEST(Options, TheLastFlagCounts) {
  EXPECT_EQ(Load({"--namespace=a", "--namespace=b"})->default_namespace, "b");
  EXPECT_FALSE(Load({"--no-grace", "--no-grace=false"})->no_grace);
}

TEST(Options, ErrorsSayWhereWhatAndWhatIsAllowed) {
  EXPECT_EQ(
      Failure({"--max-lease=7"}),
      "--max-lease: '7' is not allowed; allowed: a duration from 100ms to 1h, such as 250ms, 5s, "
      "3m or 1h");
  EXPECT_THAT(Failure({}, {{"HOLDFAST_LOG_LEVEL", "loud"}}),
              "HOLDFAST_LOG_LEVEL: 'loud' is not allowed; allowed: error, warn, info or debug");
  for (const char* listen : {"7420", "127.0.0.1:", "127.0.0.1:65536", "::1:7420", "unix://relative",
                             "unix:///folder/", "a b:1"}) {
    EXPECT_THAT(Failure({std::string("--listen=") + listen}), HasSubstr("HOST:PORT")) << listen;
  }
  EXPECT_THAT(Failure({"--namespace=Upper"}), HasSubstr("a-z"));
  for (const char* prefix : {"--redis-prefix={x", "--redis-prefix={}x", "--redis-prefix=}{x}"}) {
    EXPECT_THAT(Failure({prefix}), HasSubstr("braces")) << prefix;
  }
  for (const char* size :
       {"", "0", "65535", "2GiB", "4 MiB", "4MB", "-1", "99999999999999999999"}) {
    EXPECT_THAT(Failure({std::string("--max-unsent=") + size}), HasSubstr("from 64KiB to 1GiB"))
        << size;
  }
  for (const char* option :
       {"max-waiters", "max-waiters-per-session", "max-holds", "max-holds-per-session",
        "max-calls-per-connection", "max-cancels-per-second"}) {
    for (const char* number : {"", "0", "-1", "+1", "1.000", "1,000", "1.5e0", "none", "10000001",
                               "99999999999999999999"}) {
      EXPECT_THAT(Failure({absl::StrCat("--", option, "=", number)}),
                  HasSubstr("from 1 to 10,000,000"))
          << number;
    }
  }
  EXPECT_THAT(Failure({"--max-lease"}), HasSubstr("--max-lease"));
  EXPECT_THAT(Failure({"serve"}), HasSubstr("unexpected argument 'serve'"));
}

TEST(Options, AReleaseDelayIsForTheKeysOfANamespaceThatBeginAlike) {
  const ConfigFile file(
      "release-delay:\n  - default:printer/=5s\n  - jobs:=1m\n  - a:odd=key:=250ms\n");
  const auto options = Load({file.flag()});
  ASSERT_TRUE(options.ok()) << options.status();
  ASSERT_EQ(options->release_delays.size(), 3u);
  EXPECT_EQ(options->release_delays[0].ns, "default");
  EXPECT_EQ(options->release_delays[0].prefix, "printer/");
  EXPECT_EQ(options->release_delays[0].delay, absl::Seconds(5));
  EXPECT_EQ(options->release_delays[1].prefix, "");
  EXPECT_EQ(options->release_delays[2].prefix, "odd=key:");
  EXPECT_THAT(PrintConfig(*options), HasSubstr("default:printer/=5s"));
  EXPECT_EQ(Load({file.flag(), "--release-delay=x:=1s"})->release_delays.size(), 1u);
  for (const char* wrong : {"=5s", "default=5s", "default:k", "UPPER:k=5s", "default:k=0s",
                            "default:k=2h", "default:k=x", "default:a\nb=5s"}) {
    EXPECT_THAT(Failure({std::string("--release-delay=") + wrong}),
                HasSubstr("NAMESPACE:PREFIX=DURATION"))
        << wrong;
  }
  EXPECT_TRUE(Load({"--listen=127.0.0.1:1"})->release_delays.empty());
}

TEST(Options, MisspeltOnesAreRecognised) {
  EXPECT_THAT(Failure({"--liste=x"}),
              HasSubstr("unknown option '--liste' (did you mean --listen?)"));
  EXPECT_THAT(Failure({"--default-maxhold=1s"}), HasSubstr("(did you mean --default-max-hold?)"));
  EXPECT_EQ(Failure({"--something-else=1"}), "unknown option '--something-else'; see --help");
}

TEST(Options, TlsNeedsACertificateAndItsKey) {
  EXPECT_TRUE(Load({"--tls-cert=c", "--tls-client-ca=a"}, {{"HOLDFAST_TLS_KEY", "k"}}).ok());
  const char* const both = ": TLS needs a certificate and its key";
  EXPECT_EQ(Failure({"--tls-cert=c"}), absl::StrCat("--tls-cert is given without --tls-key", both));
  EXPECT_EQ(Failure({"--tls-key=k"}), absl::StrCat("--tls-key is given without --tls-cert", both));
  EXPECT_EQ(Failure({"--tls-client-ca=a"}),
            absl::StrCat("--tls-client-ca is given without --tls-cert", both));
}

TEST(Options, ThoseThatDifferAreNamedButForTheLogsLevel) {
  const auto changed =
      ChangedOptions(*Load({}), *Load({"--max-lease=20s", "--log-level=debug", "--no-grace"}));
  EXPECT_THAT(changed, ElementsAre("max-lease", "no-grace"));
}

TEST(ConfigFileErrors, NameFileAndLine) {
  const auto failure = [](const std::string& text) {
    const ConfigFile file(text);
    const std::string message = Failure({file.flag()});
    EXPECT_THAT(message, ::testing::StartsWith(file.path() + ":"));
    return message.substr(file.path().size());
  };
  EXPECT_EQ(failure("# one\n\nmax-leas: 3s\n"),
            ":3: unknown option 'max-leas' (did you mean max-lease?)");
  EXPECT_THAT(failure("no-grace: true\nmax-lease: 3\n"),
              HasSubstr(":2: max-lease: '3' is not allowed"));
  EXPECT_THAT(failure("listen:\n  - 127.0.0.1:1\n  - nonsense\n"), HasSubstr("'nonsense'"));
  EXPECT_THAT(failure("log-level: info\nlog-level: warn\n"),
              HasSubstr(":2: log-level is given twice"));
  EXPECT_THAT(failure("store: [a, b]\n"), HasSubstr(":1: store takes one value, but has 2"));
  EXPECT_THAT(failure("store:\n"), HasSubstr(":1: store must have a value"));
  EXPECT_THAT(failure("config: other.yaml\n"), HasSubstr("unknown option 'config'"));
  EXPECT_THAT(failure("- a\n- b\n"), HasSubstr("must be a mapping"));
  EXPECT_THAT(failure("a: [1\nb: 2\n"), HasSubstr("invalid YAML"));
}

TEST(ConfigFileErrors, AMissingFileIsNamed) {
  EXPECT_EQ(Failure({"--config=/does/not/exist.yaml"}),
            "--config: cannot read the file '/does/not/exist.yaml': No such file or directory");
}

TEST(PrintConfig, IsAFileThatGivesTheSameOptions) {
  const auto given = Load({"--listen=127.0.0.1:0",
                           "--listen=unix:///tmp/a b.sock",
                           "--store=redis://127.0.0.1:6379/1",
                           "--namespace=true",
                           "--redis-prefix=",
                           "--max-lease=1m30s",
                           "--default-max-hold=0",
                           "--no-grace",
                           "--log-format=json",
                           "--drain-limit=250ms",
                           "--default-ordering=fifo",
                           "--max-unsent=1536KiB",
                           "--max-waiters=1",
                           "--max-waiters-per-session=2",
                           "--max-holds=10000000",
                           "--max-holds-per-session=4",
                           "--max-calls-per-connection=5",
                           "--max-cancels-per-second=6",
                           "--replication=acked:2",
                           "--tls-cert=/c",
                           "--tls-key=/k",
                           "--tls-client-ca=/a"});
  ASSERT_TRUE(given.ok()) << given.status();
  const ConfigFile file(PrintConfig(*given));
  const auto read = Load({file.flag()});
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(PrintConfig(*read), PrintConfig(*given));
  EXPECT_EQ(read->listen, given->listen);
  EXPECT_EQ(read->default_max_hold, absl::ZeroDuration());
  EXPECT_TRUE(read->default_fifo);
  EXPECT_EQ(read->max_unsent_bytes, size_t{1536} << 10);
  EXPECT_EQ(read->max_waiters, 1u);
  EXPECT_EQ(read->max_waiters_per_session, 2u);
  EXPECT_EQ(read->max_holds, 10'000'000u);
  EXPECT_EQ(read->max_holds_per_session, 4u);
  EXPECT_EQ(read->max_calls_per_connection, 5u);
  EXPECT_EQ(read->max_cancels_per_second, 6u);
  EXPECT_EQ(read->acked_replicas, 2u);
  EXPECT_EQ(read->tls_cert + read->tls_key + read->tls_client_ca, "/c/k/a");
  EXPECT_EQ(read->default_namespace, "true");
}

TEST(PrintConfig, ShowsNoPassword) {
  const auto options = Load({"--store=redis://user:hunter2@127.0.0.1:6379/0"});
  ASSERT_TRUE(options.ok()) << options.status();
  const std::string text = PrintConfig(*options);
  EXPECT_EQ(text.find("hunter2"), std::string::npos);
  EXPECT_THAT(text, HasSubstr("redis://user:***@127.0.0.1:6379/0"));
}

TEST(HelpText, NamesEveryOption) {
  for (const OptionSpec& option : OptionTable()) {
    EXPECT_THAT(HelpText(), HasSubstr(option.flag()));
  }
}

TEST(StoreUrls, AreMaskedWhereverASecretMayStand) {
  EXPECT_EQ(MaskStoreUrl("memory:/var/lib/holdfast"), "memory:/var/lib/holdfast");
  EXPECT_EQ(MaskStoreUrl("redis://:pw@host"), "redis://:***@host");
  EXPECT_EQ(MaskStoreUrl("redis://pw@host"), "redis://***@host");
  EXPECT_EQ(MaskStoreUrl("redis://u:p/a@b@host:1/2"), "redis://u:***@host:1/2");
  EXPECT_EQ(MaskStoreUrl("redis+unix:///run/r.sock?db=1&Password=pw"),
            "redis+unix:///run/r.sock?db=1&Password=***");
  EXPECT_EQ(MaskStoreUrl("etcd://u:pw@a:1,b/locks"), "etcd://u:***@a:1,b/locks");
  EXPECT_EQ(MaskStoreUrl("redlock:redis://u:p,w@a?db=1,redis://:pw@b,redis://c"),
            "redlock:redis://u:***@a?db=1,redis://:***@b,redis://c");
}

TEST(StoreUrls, OfZooKeeperAreCheckedAndMasked) {
  EXPECT_TRUE(CheckStoreUrl("zookeeper://a,b:2182,c/locks").ok());
  EXPECT_THAT(std::string(CheckStoreUrl("zookeeper://u:hunter2@a:no").message()),
              ::testing::AllOf(HasSubstr("port"), ::testing::Not(HasSubstr("hunter2"))));
  EXPECT_EQ(MaskStoreUrl("zookeeper://u:pw@a,b/locks"), "zookeeper://u:***@a,b/locks");
}

TEST(StoreUrls, OfARedlockNameThreeToSevenDifferentServers) {
  EXPECT_TRUE(CheckStoreUrl("redlock:redis://a,rediss://b:1/2,redis+unix:///run/c.sock").ok());
  const auto why = [](const std::string& url) { return std::string(CheckStoreUrl(url).message()); };
  EXPECT_THAT(why("redlock:redis://a,redis://b"), HasSubstr("3 to 7 servers"));
  EXPECT_THAT(why("redlock:redis://a,redis://b,redis://a/1"), HasSubstr("redis://a:6379/1 twice"));
  EXPECT_THAT(why("redlock:redis://a,redis://b,redis+sentinel://c/x"),
              HasSubstr("redis://, rediss:// or redis+unix://"));
  EXPECT_THAT(why("redlock:redis://a,redis://b,redis://u:hunter2@c:no"),
              ::testing::Not(HasSubstr("hunter2")));
}

TEST(StoreUrls, AreRefusedWithWhatIsAllowed) {
  EXPECT_THAT(Failure({"--store=redis://u:hunter2@host:no"}), ::testing::Not(HasSubstr("hunter2")));
  EXPECT_THAT(Failure({"--store=mysql://h"}), HasSubstr("memory:"));
  EXPECT_THAT(Failure({"--store=memory:relative"}), HasSubstr("memory:/absolute/folder"));
}

TEST(StoreUrls, OfAnUnknownSchemeGetTheListAndTheNearest) {
  for (const absl::string_view scheme : StoreSchemes()) {
    EXPECT_THAT(Failure({"--store=mysql://h"}), HasSubstr(absl::StrCat(scheme, ":")));
    EXPECT_THAT(HelpText(), HasSubstr(absl::StrCat(scheme, ":"))) << "the help of --store";
    EXPECT_EQ(CheckStoreUrl(scheme).ok(), false) << "a scheme ends with a colon";
  }
  EXPECT_THAT(Failure({"--store=mysql://h"}), ::testing::Not(HasSubstr("did you mean")));
  EXPECT_THAT(Failure({"--store=reddis://h"}), HasSubstr("(did you mean redis:?)"));
  EXPECT_THAT(Failure({"--store=mem:/x"}), ::testing::Not(HasSubstr("mem:/x (")));
  EXPECT_THAT(Failure({"--store=redis-unix:///s"}), HasSubstr("(did you mean redis+unix:?)"));
}

TEST(Options, NameVariablesThatWereMeantToBeOurs) {
  EXPECT_THAT(
      MisspeltVariables({"HOLDFAST_STROE", "HOLDFAST_STORE", "HOLDFAST_PORT", "STROE",
                         "HOLDFAST_SERVICE_HOST", "HOLDFAST_PORT_7420_TCP_ADDR", "HOLDFAST_OWNER",
                         "HOLDFAST_TOKEN", "HOLDFAST_KEY", "HOLDFAST_ADDRESS", "HOLDFAST_NAMESPACE",
                         "HOLDFAST_CHAIN", "HOLDFAST_HOLD_ID", "HOLDFAST_TOKENS"}),
      ElementsAre("HOLDFAST_STROE is not an option (did you mean HOLDFAST_STORE?)"));
}

}  // namespace
}  // namespace holdfast::server

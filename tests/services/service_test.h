// SPDX-License-Identifier: Apache-2.0
//
// The body of the service tests: a fixture over any record service. To add one, add a ServiceKind
// to services.cc.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "src/store/versioned/record_service.h"
#include "tests/support/test_loop.h"

namespace holdfast::testing {

// Keeps the servers, and makes services that share fresh records.
class ServiceEnvironment {
 public:
  virtual ~ServiceEnvironment() = default;
  virtual std::unique_ptr<versioned::RecordService> MakeService(TestLoop* loop) = 0;
  // If not, only the writes of one daemon, and those of one record, commit in revision order.
  virtual bool commits_one_at_a_time() const { return true; }
};

struct ServiceKind {
  std::string name;
  std::function<std::unique_ptr<ServiceEnvironment>()> make;
};
inline void PrintTo(const ServiceKind& kind, std::ostream* out) { *out << kind.name; }

std::vector<ServiceKind> AllServiceKinds();

// One daemon's view of the records: asks and waits, and remembers what it is told.
class ServiceClient final : public versioned::ServiceListener {
 public:
  ServiceClient(TestLoop* loop, std::unique_ptr<versioned::RecordService> service);
  ~ServiceClient() override;

  bool StartAndWait();
  versioned::RecordService& service() { return *service_; }

  // Writes, where the record is as `expected` says.
  versioned::Reply Commit(const std::string& key, const versioned::Version& expected,
                          const std::string& value, const std::string& news = "");
  versioned::Reply Read(const std::string& key);
  versioned::Reply Watch(const std::string& key);
  versioned::Reply Ask(const std::function<void(versioned::OnReply)>& ask);
  std::vector<std::string> ListAll(const std::string& prefix);
  std::vector<std::pair<std::string, int64_t>> ReadBeats();

  void OnRevision(int64_t /*revision*/, bool replaced) override { losses += replaced ? 1 : 0; }
  void OnServiceUp(const std::string& /*detail*/) override { up = true; }
  void OnServiceDown(const std::string& detail) override {
    up = false;
    why_down = detail;
  }
  void OnRecordChanged(const KeyName& name, versioned::Snapshot now) override {
    changes.emplace_back(name.key, std::move(now));
  }
  void OnRecordWanted(const KeyName& name) override { wanted.push_back(name.key); }
  void OnNews(std::string one, int64_t revision) override {
    news.push_back(std::move(one));
    news_revision = revision;
  }
  void OnNewsMissed() override { ++missed; }
  void OnAudience(bool listening) override { audience = listening; }

  bool up = false;
  std::string why_down;  // the last time
  std::vector<std::pair<std::string, versioned::Snapshot>> changes;
  std::vector<std::string> wanted;
  std::vector<std::string> news;
  int64_t news_revision = 0;  // of the last
  int missed = 0;
  int losses = 0;
  std::optional<bool> audience;

 private:
  TestLoop* const loop_;
  std::unique_ptr<versioned::RecordService> service_;
  int turn_ = 0;
};

class ServiceTest : public ::testing::TestWithParam<ServiceKind> {
 protected:
  void SetUp() override;
  void TearDown() override;
  std::unique_ptr<ServiceClient> NewClient();

  TestLoop loop_;
  std::unique_ptr<ServiceEnvironment> environment_;
  std::unique_ptr<ServiceClient> client_;
  std::unique_ptr<ServiceClient> other_;
};

}  // namespace holdfast::testing

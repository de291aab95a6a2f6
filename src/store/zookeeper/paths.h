// SPDX-License-Identifier: Apache-2.0
//
// Where things lie in ZooKeeper, below the root that the URL names:
//   records/NAMESPACE/XX/KEY      a record; XX is made of the key, so that no node has too many
//                                 children for one answer
//   records/NAMESPACE/XX/KEY/ID   marks one life of the record (record_text.h)
//   fences/ID, news/n-NUMBER, listening/ID, signs/DAEMON.NUMBER, clock      (README.md)
//
// Names are percent-encoded: ZooKeeper has no nodes for control characters, slashes and dots alone.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/names.h"

namespace holdfast::zookeeper {

std::string EncodeName(absl::string_view name);
std::optional<std::string> DecodeName(absl::string_view encoded);

class Paths {
 public:
  explicit Paths(std::string root) : root_(std::move(root)) {}

  // What has to be there.
  std::vector<std::string> Folders() const;
  // The same, with those above them first.
  std::vector<std::string> FoldersToMake() const;

  std::string Records() const { return root_ + "/records"; }
  std::string Namespace(absl::string_view ns) const { return Records() + "/" + EncodeName(ns); }
  std::string Record(const KeyName& name) const;
  // The folders that a record lies in, parents first.
  std::vector<std::string> FoldersOf(const KeyName& name) const;

  std::string Fences() const { return root_ + "/fences"; }
  std::string Listening() const { return root_ + "/listening"; }
  std::string Signs() const { return root_ + "/signs"; }
  std::string Clock() const { return root_ + "/clock"; }
  std::string NewsFolder() const { return root_ + "/news"; }
  // What ZooKeeper completes with a number that grows by one with each.
  std::string NextNews() const { return root_ + "/news/n-"; }
  std::string News(int32_t number) const;
  static std::optional<int32_t> NumberOfNews(absl::string_view path);

 private:
  const std::string root_;
};

}  // namespace holdfast::zookeeper

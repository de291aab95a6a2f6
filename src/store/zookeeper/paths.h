// SPDX-License-Identifier: Apache-2.0
//
// The layout of Holdfast's nodes below the root path in the store's URL:
//   records/NAMESPACE/XX/KEY      a record; the shard XX is a hash of the key, so that no node has
//                                 too many children for one response
//   records/NAMESPACE/XX/KEY/ID   the record's marker: a child with a random name, which tells this
//                                 record from one that was deleted and recreated (record_text.h)
// README.md lists the other nodes.
//
// Names are percent-encoded, because ZooKeeper forbids control characters, slashes, "." and "..".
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

  // The nodes that must exist before the service can work.
  std::vector<std::string> Folders() const;
  // The same, preceded by their ancestors.
  std::vector<std::string> FoldersToMake() const;

  std::string Records() const { return root_ + "/records"; }
  std::string Namespace(absl::string_view ns) const { return Records() + "/" + EncodeName(ns); }
  std::string Record(const KeyName& name) const;
  // A record's ancestors, parents first.
  std::vector<std::string> FoldersOf(const KeyName& name) const;

  std::string Fences() const { return root_ + "/fences"; }
  std::string Listening() const { return root_ + "/listening"; }
  std::string Heartbeats() const { return root_ + "/signs"; }
  std::string Clock() const { return root_ + "/clock"; }
  std::string EventFolder() const { return root_ + "/news"; }
  // ZooKeeper appends a sequence number to this.
  std::string EventPrefix() const { return root_ + "/news/n-"; }
  std::string News(int32_t number) const;
  static std::optional<int32_t> NumberOfNews(absl::string_view path);

 private:
  const std::string root_;
};

}  // namespace holdfast::zookeeper

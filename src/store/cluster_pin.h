// SPDX-License-Identifier: Apache-2.0
//
// Keeps a daemon on one etcd cluster or ZooKeeper ensemble. A member that has lost its disk can
// come back at its old address as a cluster of its own, while the others go on granting locks. A
// daemon that used it would grant keys that are held. So the daemon pins (remembers) the id of its
// cluster, and refuses servers that report another.
//
// Pure: no connection, no clock.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>

namespace holdfast {

class ClusterPin {
 public:
  enum class Verdict {
    kUse,
    kUseReplacement,  // the pinned cluster is gone, and its data with it
    kRefuse,          // try the next server
  };
  // What to do when most servers belong to another cluster than the pinned one.
  enum class Replacement { kRefuse, kAccept };

  // `listed`: how many servers the store's URL has.
  ClusterPin(size_t listed, Replacement replacement) : listed_(listed), replacement_(replacement) {}

  // Judges a listed server that reports the cluster `id` with `members` voting members. A cluster
  // is pinned if it has more than half as many members as the URL lists servers, or if that many
  // listed servers name it. At the start half is enough, once a server has repeated its report and
  // none has disagreed. To replace a pinned cluster, the number must also exceed half of that
  // cluster's members.
  Verdict Judge(const std::string& server, const std::string& id, size_t members);
  // The reason for kRefuse, with what an operator can do.
  std::string WhyRefused(const std::string& server) const;

 private:
  const size_t listed_;
  const Replacement replacement_;
  std::optional<std::string> pinned_;
  size_t pinned_members_ = 0;
  std::map<std::string, std::string> ids_;  // by server, since one was last used
};

}  // namespace holdfast

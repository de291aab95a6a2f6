// SPDX-License-Identifier: Apache-2.0
//
// How `check` and `release` reach the background process of `hold`, which has the session.
//
// A caller connects and sends nothing. If the state file asks for a release, the connection ends
// when that is over. Otherwise the caller gets a status line for each lock. The socket is abstract,
// so it leaves no file, and each side accepts only its own user.
#pragma once

#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace holdfast::cli {

class KeeperSocket {
 public:
  // Under a new random name.
  static absl::StatusOr<KeeperSocket> Listen();
  static absl::StatusOr<KeeperSocket> Connect(const std::string& name);
  KeeperSocket(KeeperSocket&& other) noexcept
      : fd_(std::exchange(other.fd_, -1)), name_(std::move(other.name_)) {}
  KeeperSocket& operator=(KeeperSocket&&) = delete;
  ~KeeperSocket();

  int fd() const { return fd_; }
  const std::string& name() const { return name_; }
  // Does not wait.
  absl::StatusOr<KeeperSocket> Accept() const;

  // False if the other side has gone.
  bool Send(const std::string& text) const;
  // Until the end of the connection.
  absl::StatusOr<std::string> Receive(absl::Duration timeout) const;

 private:
  explicit KeeperSocket(int fd, std::string name = {}) : fd_(fd), name_(std::move(name)) {}
  bool HasOwnUser() const;

  int fd_;
  std::string name_;
};

}  // namespace holdfast::cli

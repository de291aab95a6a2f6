// SPDX-License-Identifier: Apache-2.0
//
// Creates the gRPC channel and the login for one member in the store's URL.
#pragma once

#include <grpcpp/channel.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "src/store/etcd/calls.h"
#include "src/store/etcd/etcd_url.h"

namespace holdfast::etcd {

// The channel connects on its first call. An error names the TLS file that is unusable.
// `address` selects one IP address of the server's name; by default it is the first that accepts.
absl::StatusOr<std::shared_ptr<grpc::Channel>> MakeChannel(const EtcdUrl& url,
                                                           const std::string& server,
                                                           const std::string& address = "");

// Returns the user and password from the URL, or from the current contents of its files.
absl::StatusOr<Login> ReadLogin(const EtcdUrl& url);

}  // namespace holdfast::etcd

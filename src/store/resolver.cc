// SPDX-License-Identifier: Apache-2.0
#include "src/store/resolver.h"

#include <arpa/inet.h>
#include <netdb.h>

#include <memory>
#include <utility>
#include <vector>

namespace holdfast {
namespace {

bool IsNumericHost(const std::string& host) {
  in6_addr parsed = {};
  return inet_pton(AF_INET, host.c_str(), &parsed) == 1 ||
         inet_pton(AF_INET6, host.c_str(), &parsed) == 1;
}

}  // namespace

// getaddrinfo cannot be interrupted, so this may outlive its resolver.
struct Resolver::Lookup {
  Resolver* resolver;  // null once cancelled
  size_t index;
  OnAddress on_address;
  uv_getaddrinfo_t request = {};

  static void Done(uv_getaddrinfo_t* request, int status, addrinfo* found) {
    const std::unique_ptr<Lookup> self(static_cast<Lookup*>(request->data));
    std::vector<std::string> addresses;
    for (addrinfo* info = found; info != nullptr; info = info->ai_next) {
      char text[NI_MAXHOST];
      if (getnameinfo(info->ai_addr, info->ai_addrlen, text, sizeof text, nullptr, 0,
                      NI_NUMERICHOST) == 0) {
        addresses.emplace_back(text);
      }
    }
    uv_freeaddrinfo(found);
    if (self->resolver == nullptr) return;
    self->resolver->lookup_ = nullptr;
    if (!addresses.empty()) return self->on_address(addresses[self->index % addresses.size()]);
    self->on_address(absl::NotFoundError(uv_strerror(status == 0 ? UV_EAI_NODATA : status)));
  }
};

void Resolver::Resolve(const std::string& host, size_t index, OnAddress on_address) {
  Cancel();
  if (IsNumericHost(host)) return on_address(host);
  lookup_ = new Lookup{this, index, std::move(on_address)};
  uv_getaddrinfo_t* const request = &lookup_->request;
  request->data = lookup_;
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  const int error = uv_getaddrinfo(loop_, request, Lookup::Done, host.c_str(), nullptr, &hints);
  if (error != 0) Lookup::Done(request, error, nullptr);
}

void Resolver::Cancel() {
  if (lookup_ == nullptr) return;
  lookup_->resolver = nullptr;
  uv_cancel(reinterpret_cast<uv_req_t*>(&std::exchange(lookup_, nullptr)->request));
}

}  // namespace holdfast

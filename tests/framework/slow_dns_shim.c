// SPDX-License-Identifier: Apache-2.0
//
// "slow.test" resolves to 127.0.0.1 after 5 s, as when the first name server is silent.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>

int getaddrinfo(const char* name, const char* service, const struct addrinfo* hints,
                struct addrinfo** found) {
  __typeof__(getaddrinfo)* const real = dlsym(RTLD_NEXT, "getaddrinfo");
  if (name == NULL || strcmp(name, "slow.test") != 0) return real(name, service, hints, found);
  poll(NULL, 0, 5000);
  return real("127.0.0.1", service, hints, found);
}

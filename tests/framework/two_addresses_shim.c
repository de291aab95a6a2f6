// SPDX-License-Identifier: Apache-2.0
//
// For LD_PRELOAD: every name resolves to 127.0.0.1 and then 127.0.0.2.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>

int getaddrinfo(const char* name, const char* service, const struct addrinfo* hints,
                struct addrinfo** result) {
  __typeof__(getaddrinfo)* const real = dlsym(RTLD_NEXT, "getaddrinfo");
  if (hints && (hints->ai_flags & AI_NUMERICHOST)) return real(name, service, hints, result);
  const int error = real("127.0.0.1", service, hints, result);
  if (error != 0) return error;
  while (*result) result = &(*result)->ai_next;
  return real("127.0.0.2", service, hints, result);
}

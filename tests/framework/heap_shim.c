// SPDX-License-Identifier: Apache-2.0
//
// Preloaded into a daemon: whoever connects to the socket HOLDFAST_TEST_HEAP is told in one decimal
// number how many bytes the daemon has allocated and not freed. The resident memory says it only
// roughly: a hole that an allocator keeps looks like a leak.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

// By AddressSanitizer's allocator, or jemalloc.
static size_t InUse(void) {
  size_t (*of_sanitizer)(void);
  *(void**)&of_sanitizer = dlsym(RTLD_DEFAULT, "__sanitizer_get_current_allocated_bytes");
  if (of_sanitizer != NULL) return of_sanitizer();
  int (*control)(const char*, void*, size_t*, void*, size_t);
  *(void**)&control = dlsym(RTLD_DEFAULT, "mallctl");
  uint64_t refresh = 1;
  size_t bytes = 0, size = sizeof bytes;
  if (control == NULL || control("epoch", NULL, NULL, &refresh, sizeof refresh) != 0) abort();
  if (control("stats.allocated", &bytes, &size, NULL, 0) != 0) abort();
  return bytes;
}

static void* Tell(void* listener) {
  int client;
  while ((client = accept4((int)(intptr_t)listener, NULL, NULL, SOCK_CLOEXEC)) >= 0) {
    dprintf(client, "%zu\n", InUse());
    close(client);
  }
  abort();
}

__attribute__((constructor)) static void Listen(void) {
  const char* path = getenv("HOLDFAST_TEST_HEAP");
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  if (path == NULL || strlen(path) >= sizeof address.sun_path) return;
  strcpy(address.sun_path, path);
  const int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  unlink(path);  // left by the program that became the daemon
  if (bind(listener, (struct sockaddr*)&address, sizeof address) != 0) abort();
  if (listen(listener, 1) != 0) abort();

  // Signals are the daemon's own threads' business.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  pthread_t thread;
  if (pthread_create(&thread, NULL, Tell, (void*)(intptr_t)listener) != 0) abort();
  pthread_sigmask(SIG_SETMASK, &before, NULL);
}

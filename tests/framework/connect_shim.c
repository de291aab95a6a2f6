// SPDX-License-Identifier: Apache-2.0
//
// Leads each TCP connection to 127.0.0.1 through the relay at STORE_LINK_PORT (store_link.py). The
// last two bytes of the source address tell the relay which port was meant.
#define _GNU_SOURCE
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int fd, const struct sockaddr* address, socklen_t size) {
  union {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
  } copy = {0};
  int type = 0;
  socklen_t type_size = sizeof type;
  getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &type_size);
  memcpy(&copy, address, size < sizeof copy ? size : sizeof copy);
  const int mapped = copy.any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&copy.v6.sin6_addr);
  uint32_t* const host = mapped ? &copy.v6.sin6_addr.s6_addr32[3] : &copy.v4.sin_addr.s_addr;
  in_port_t* const port = mapped ? &copy.v6.sin6_port : &copy.v4.sin_port;
  const char* const relay = getenv("STORE_LINK_PORT");
  if (relay == NULL || type != SOCK_STREAM || !(mapped || copy.any.sa_family == AF_INET) ||
      *host != htonl(INADDR_LOOPBACK)) {
    return (int)syscall(SYS_connect, fd, address, size);
  }
  *host = htonl(0x7f010000U | ntohs(*port));
  *port = 0;
  (void)bind(fd, &copy.any, size);  // fails when hiredis calls again, to see if it is connected
  *host = htonl(INADDR_LOOPBACK);
  *port = htons((uint16_t)strtol(relay, NULL, 10));
  return (int)syscall(SYS_connect, fd, &copy.any, size);
}

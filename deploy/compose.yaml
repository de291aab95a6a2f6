# SPDX-License-Identifier: Apache-2.0
#
# The daemon with a Redis that keeps the locks through its own restarts:
#   HOLDFAST_NO_GRACE=true docker compose -f deploy/compose.yaml up -d
# The variable skips the grace period. Set it only for the first start, when no lock is held.
name: holdfast

services:
  holdfastd:
    image: holdfast:dev
    build: ..
    environment:
      HOLDFAST_STORE: redis://redis:6379/0
      HOLDFAST_NO_GRACE: ${HOLDFAST_NO_GRACE:-}
      HOLDFAST_ADMIN: 0.0.0.0:7421
      # Docker forwards from the bridge, not from loopback. Remove this if you publish 7421 beyond 127.0.0.1.
      HOLDFAST_CONSOLE_FORWARDED: "true"
    ports: ["127.0.0.1:7420:7420", "127.0.0.1:7421:7421"]
    depends_on:
      redis: {condition: service_healthy}
    restart: unless-stopped
    stop_grace_period: 15s # more than --drain-limit
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

  redis:
    image: redis:7.2
    command: [redis-server, --appendonly, "yes", --maxmemory-policy, noeviction]
    volumes: ["redis:/data"]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
    restart: unless-stopped

volumes:
  redis:

# SPDX-License-Identifier: Apache-2.0
FROM debian:trixie-slim AS build
WORKDIR /src
COPY scripts/install-deps scripts/
RUN scripts/install-deps build profile
COPY . .
# For --version: the build context has no .git.
ARG HOLDFAST_COMMIT
RUN --mount=type=cache,target=/root/.cache/ccache scripts/build release && strip build-release/bin/holdfast build-release/bin/holdfastd
RUN scripts/check-hardening build-release/bin/holdfast build-release/bin/holdfastd build-release/compile_commands.json

FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates libcares2 libgnutls30t64 libhiredis1.1.0 \
      libjemalloc2 liblmdb0 libmicrohttpd12t64 libpq5 libprometheus-cpp-core1.0 \
      libspdlog1.15 libssl3t64 libuv1t64 \
      libyaml-cpp0.8 libzookeeper-st2 zlib1g \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* \
 && groupadd --system --gid 7420 holdfast \
 && useradd --system --uid 7420 --gid 7420 --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
 && install -d -o holdfast -g holdfast -m 0750 /var/lib/holdfast
COPY --from=build /src/build-release/bin/holdfastd /src/build-release/bin/holdfast /usr/bin/
COPY scripts/image-entry /usr/bin/holdfastd-image-entry
COPY LICENSE deploy/debian/copyright /usr/share/doc/holdfast/
USER 7420:7420
ENV STATE_DIRECTORY=/var/lib/holdfast
EXPOSE 7420
HEALTHCHECK --interval=10s --timeout=3s --start-period=5s CMD ["holdfast", "ping"]
# The environment, not an argument: --listen given to `docker run` replaces it instead of adding to it.
ENV HOLDFAST_LISTEN=0.0.0.0:7420
# No VOLUME: an anonymous one is new with each container, but looks like a mount that outlives it.
ENTRYPOINT ["holdfastd-image-entry"]

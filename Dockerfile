# SPDX-License-Identifier: Apache-2.0
#
# `docker build .` builds the same programs as `make dist`. To pack a build that you have, add
# `--build-context programs=build-dist/tree`.
FROM docker.io/mambaorg/micromamba:2.3.2 AS micromamba

FROM docker.io/library/debian:trixie-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates xz-utils
COPY --from=micromamba /bin/micromamba /usr/local/bin/
WORKDIR /src
COPY scripts/apt-debian scripts/conda-env scripts/install-conda scripts/
RUN scripts/install-conda --all
COPY . .
# For --version: the build context has no .git.
ARG HOLDFAST_COMMIT
RUN --mount=type=cache,target=/root/.cache/ccache scripts/build-dist tree

FROM scratch AS programs
COPY --from=build /src/build-dist/tree /

FROM --platform=$BUILDPLATFORM docker.io/library/debian:trixie-slim AS root
ARG TARGETARCH
COPY packaging /src/packaging
COPY scripts/image-entry scripts/unpack-debian /src/scripts/
COPY --from=programs / /image/usr/
RUN /src/packaging/image-root /image "$TARGETARCH"

FROM scratch
COPY --from=root /image /
ARG HOLDFAST_COMMIT=unknown
LABEL org.opencontainers.image.title="Holdfast" \
      org.opencontainers.image.description="The daemon and command line of the Holdfast distributed lock service" \
      org.opencontainers.image.version="0.5.0" \
      org.opencontainers.image.revision="$HOLDFAST_COMMIT" \
      org.opencontainers.image.licenses="Apache-2.0"
USER 7420:7420
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
ENV STATE_DIRECTORY=/var/lib/holdfast
EXPOSE 7420
HEALTHCHECK --interval=10s --timeout=3s --start-period=5s CMD ["holdfast", "ping"]
# The environment, not an argument: --listen given to `docker run` replaces it instead of adding to it.
ENV HOLDFAST_LISTEN=0.0.0.0:7420
# No VOLUME: an anonymous one is new with each container, but looks like a mount that outlives it.
ENTRYPOINT ["holdfastd-image-entry"]

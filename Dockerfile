# Two ways to one image:
#
#   docker build -t sett .                                      compiles in a toolchain stage
#   make build && docker build -t sett --target prebuilt .      takes bin/sett, needs no other image
#
# `prebuilt` stands first because the classic builder builds every stage above the
# one that is asked for: so it never fetches a toolchain.

# The toolchain; any image with Go, a shell and CA certificates will do.
ARG GO_IMAGE=golang:1.26-bookworm

# An empty directory to copy: a scratch image has no mkdir, and a new volume takes
# the owner of the directory that it is mounted on.
FROM scratch AS empty
WORKDIR /empty

# scripts/image/sett.json has the same settings for the image of a release.
FROM scratch AS base
COPY --from=empty --chown=65532:65532 /empty /data
COPY --from=empty --chown=65532:65532 /empty /tmp
COPY --from=empty --chown=65532:65532 /empty /secret
COPY --from=empty --chown=65532:65532 /empty /backups
# /usr/local/bin/etcd is a link to /sett, so a manifest for etcd can name this image.
COPY deploy/image/ /
# The program is /sett. The other directories are for images that build on this one.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/
# These defaults rank below flags, variables and a configuration file.
ENV SETT_DEFAULT_DATA_DIR=/data/sett \
    SETT_DEFAULT_HTTP_ADDR=0.0.0.0:8080 \
    SETT_DEFAULT_RAFT_ADDR=0.0.0.0:7000 \
    SETT_DEFAULT_GOSSIP_ADDR=0.0.0.0:7946
# kubeadm's files belong to root: for its static pod, build with --build-arg RUN_AS=0:0.
ARG RUN_AS=65532:65532
USER ${RUN_AS}
EXPOSE 8080 7000 7946 7946/udp
# Each check starts a process. At half the interval, that takes about as much CPU time as an idle node.
HEALTHCHECK --interval=8s --timeout=3s --start-period=20s --retries=2 CMD ["/sett", "health"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/sett"]
CMD ["serve"]

FROM base AS prebuilt
# The classic builder comes through here on its way to the last stage too, where
# there need be no bin/sett: the pattern may match nothing.
COPY LICENSE bin/set[t] /
VOLUME /data

FROM ${GO_IMAGE} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without it, the version is that of cmd/sett/VERSION.
ARG VERSION=
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /out/sett ./cmd/sett

FROM base
COPY LICENSE /
COPY --from=build /out/sett /sett
VOLUME /data

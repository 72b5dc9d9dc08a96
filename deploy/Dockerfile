# The image of a node, built from source in the repository's root: docker build -f deploy/Dockerfile -t roomkeeper:0.8.0 .
# `make dist` runs only the last stage, with its own base and `--build-context tree=…`. docs/install.md explains the use.
ARG BASE=debian:12-slim

FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN make build && tools/dist/tree.sh target/release/roomkeeper target/release/roomkeeper.cdx.json /tree

FROM scratch AS tree
COPY --from=build /tree /

FROM ${BASE}
COPY --from=tree /bin /usr/bin
COPY --from=tree /share/doc /usr/share/doc
# The public authorities are for identity providers and object stores. A new named volume takes its owner from the folder that it covers.
RUN apt-get update -qq \
    && apt-get install -y -qq --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/*.bin /var/cache/apt/archives/*.deb \
    && groupadd --gid 10001 roomkeeper \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/roomkeeper --no-create-home --no-log-init --shell /usr/sbin/nologin roomkeeper \
    && install -d -o roomkeeper -g roomkeeper -m 700 /var/lib/roomkeeper /var/lib/roomkeeper-keys \
    && roomkeeper --version

LABEL org.opencontainers.image.title="Roomkeeper" \
    org.opencontainers.image.description="A self-hosted cluster of realtime rooms" \
    org.opencontainers.image.licenses="Apache-2.0"
# `init` writes the configuration here and keeps the data in its subfolder `data`. Other commands find the operator's token here.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    ROOMKEEPER_SETUP_DIR=/var/lib/roomkeeper/node
# By number, so that Kubernetes can check runAsNonRoot.
USER 10001:10001
VOLUME /var/lib/roomkeeper
# Clients, other nodes, operators.
EXPOSE 7700 7701 7702
ENTRYPOINT ["roomkeeper"]
CMD ["--help"]

# A static binary that runs as nobody. `make image` sets VERSION and REVISION from git.
ARG VERSION=v0.8.0-dev
ARG REVISION=unknown

FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-X github.com/strandline/strandline/internal/cli.version=$VERSION" -o /strandline ./cmd/strandline
# /tmp is settle's spool; the certificates are for stores over TLS.
RUN mkdir -p /rootfs/tmp /rootfs/var/lib/strandline /rootfs/etc/ssl/certs /rootfs/usr/local/bin \
	&& cp /etc/ssl/certs/ca-certificates.crt /rootfs/etc/ssl/certs/ \
	&& ln -s /strandline /rootfs/usr/local/bin/strandline

FROM scratch
ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="Strandline" \
	org.opencontainers.image.version="$VERSION" \
	org.opencontainers.image.revision="$REVISION" \
	org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /strandline /strandline
COPY --from=build --chown=65534:65534 /rootfs /
ENV PATH=/usr/local/bin
USER 65534:65534
# Without --dir, up keeps its data on this volume.
VOLUME ["/var/lib/strandline"]
EXPOSE 8420 4317
ENTRYPOINT ["/strandline"]

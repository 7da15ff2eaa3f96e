# docker build -f cmd/millrace/Dockerfile -t millrace .
# docker build -f cmd/millrace/Dockerfile -t millrace-shell --target shell .
#
# `make dist-shell` builds the same images without a container engine (packaging/image.sh). docs/containers.md tells how to run them.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w ${VERSION:+-X main.version=$VERSION}" -o /millrace ./cmd/millrace && \
    packaging/rootfs.sh /millrace /system /volumes

FROM build AS build-shell
RUN packaging/shell/rootfs.sh "$(go env GOARCH)" /shell /scripts

FROM scratch AS base
COPY --from=build --chown=65532:0 /volumes /
COPY --from=build /system /
USER 65532:65532
ENV PATH=/usr/bin MILLRACE_IMAGE=true
VOLUME /data
EXPOSE 9092 9644

# Testcontainers replaces the command by a shell script, so this image has no entry point.
FROM base AS shell
COPY --from=build-shell --chown=65532:0 /scripts /
COPY --from=build-shell /shell /
WORKDIR /tmp
CMD ["/millrace", "serve", "--container"]

FROM base
HEALTHCHECK --interval=5s --start-period=10m CMD ["/millrace", "health", "--container"]
ENTRYPOINT ["/millrace"]
CMD ["serve", "--container"]

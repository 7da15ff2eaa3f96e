# docker build -f cmd/millrace/Dockerfile -t millrace .
#
# `make dist` builds the same image without a container engine (packaging/image.sh). docs/containers.md tells how to run it.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=dev
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o /millrace ./cmd/millrace && \
    packaging/rootfs.sh /millrace /system /volumes

FROM scratch
COPY --from=build --chown=65532:65532 /volumes /
COPY --from=build /system /
USER 65532:65532
ENV PATH=/usr/bin
VOLUME /data
EXPOSE 9092
HEALTHCHECK --interval=5s --start-period=10m CMD ["/millrace", "health", "--container"]
ENTRYPOINT ["/millrace"]
CMD ["serve", "--container"]

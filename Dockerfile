# Pointsman in a container: built from source, runs as nobody in particular.
# docker build -t pointsman .
# docker run --stop-timeout 20 -v ./pointsman.yaml:/etc/pointsman/pointsman.yaml:ro -v pointsman:/var/lib/pointsman -p 9092-9096:9092-9096 pointsman
FROM rust:1.95.0-slim-bookworm AS build
WORKDIR /src
COPY . .
# For `pointsman --version`: --build-arg POINTSMAN_COMMIT=$(git rev-parse HEAD)
ARG POINTSMAN_COMMIT
# A profile-guided build (docs/internals/benchmark.md). `cargo build --profile dist --locked` is quicker.
RUN cargo xtask release

FROM debian:bookworm-slim
# The authorities that sign certificates of hosted clusters.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
# A fixed number, so that volumes keep their owner, and a kubelet sees that it is not root.
RUN useradd --system --uid 999 --create-home --home-dir /var/lib/pointsman pointsman
COPY --from=build /src/target/pgo/pointsman /usr/local/bin/pointsman
USER 999
# The state: the configuration is usually mounted read-only.
VOLUME /var/lib/pointsman
# Whether the task that decides answers. With another `admin.listen`, set POINTSMAN_ADMIN.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s CMD ["pointsman", "status"]
ENTRYPOINT ["pointsman"]
CMD ["run", "-c", "/etc/pointsman/pointsman.yaml"]

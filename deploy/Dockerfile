# Build from the root of the repository: docker build -f deploy/Dockerfile -t flotilla:0.10.0 .
FROM oven/bun:1.4.4 AS build
WORKDIR /source
COPY package.json bun.lock bunfig.toml tsconfig.json ./
RUN bun install --frozen-lockfile --ignore-scripts
COPY scripts scripts
COPY protocol protocol
COPY src src
RUN bun scripts/build.ts

FROM debian:12-slim
# The health check needs curl, and `flotilla certs` needs openssl.
RUN apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates curl openssl \
  && rm -rf /var/lib/apt/lists/* \
  && groupadd --gid 10001 flotilla \
  && useradd --uid 10001 --gid 10001 --home-dir /nonexistent --shell /usr/sbin/nologin flotilla \
  && install -d -o 10001 -g 10001 -m 750 /var/lib/flotilla
COPY --from=build /source/build/flotilla /usr/local/bin/flotilla

# A sidecar or a rootless port forwarder makes every client look local, so even those need a login.
ENV FLOTILLA_NODE_DATA=/var/lib/flotilla \
  FLOTILLA_NODE_HOST=0.0.0.0 \
  FLOTILLA_NODE_HTTP_PORT=8001 \
  FLOTILLA_NODE_REQUIRE_AUTH=true \
  FLOTILLA_ADDR=127.0.0.1:7001
USER 10001:10001
VOLUME /var/lib/flotilla
EXPOSE 7001 8001
# A node with a certificate serves only HTTPS.
# Some supervisors kill an unhealthy container, so the start may last as long as copying data or building indexes.
HEALTHCHECK --interval=5s --timeout=5s --start-period=24h \
  CMD url=127.0.0.1:$FLOTILLA_NODE_HTTP_PORT/readyz; curl -fsS --noproxy '*' http://$url || curl -fsk --noproxy '*' https://$url
ENTRYPOINT ["flotilla"]
CMD ["node"]

# From the repository's root: docker build -f examples/deployment/Dockerfile -t concordat .
ARG BUILD_IMAGE=docker.io/library/node:26-trixie-slim
# Another one must have Node as /nodejs/bin/node.
ARG RUN_IMAGE=gcr.io/distroless/nodejs26-debian13:nonroot

FROM ${BUILD_IMAGE} AS build
WORKDIR /source
COPY . .
# The same tarball that users of npm get.
RUN npm ci --no-audit --no-fund && npm pack --pack-destination /tmp
WORKDIR /app
RUN npm install --omit=dev --no-audit --no-fund /tmp/concordat-*.tgz pg@8 mysql2@3 && mkdir /data /tls

FROM ${RUN_IMAGE}
COPY --from=build /app /app
# A new volume gets the owner of the folder that it covers.
COPY --from=build --chown=65532:65532 /data /data
COPY --from=build --chown=65532:65532 /tls /tls
USER 65532:65532
ENTRYPOINT ["/nodejs/bin/node", "/app/node_modules/concordat/bin/cli/main.js"]
CMD ["serve", "--config", "/etc/concordat/concordat.yaml"]
HEALTHCHECK --interval=10s --timeout=5s CMD ["/nodejs/bin/node", "-e", "fetch('http://127.0.0.1:7481/livez').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]

# assentd with the operator's tool and the demonstrations, on Debian 13.  In the folder of the sources:
#   make image
# docs/how-to/kubernetes.md says how the image is used.
FROM debian:13-slim AS build
WORKDIR /assent
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates file
COPY --from=mambaorg/micromamba:2.9.0 /bin/micromamba /usr/local/bin/
COPY deploy/toolchain.sh deploy/
RUN deploy/toolchain.sh /opt/assent-toolchain
ENV PATH=/opt/assent-toolchain/bin:$PATH
COPY deploy/packages.txt deploy/setup.sh deploy/
RUN deploy/setup.sh build guard
COPY . .
ARG PACKAGE_VERSION
ARG ASSENT_COMMIT
RUN deploy/debian/build.sh build/package build/packages "$(nproc)"

FROM debian:13-slim
# A number in the range of the system's own users, the same in every image: volumes belong to it.
RUN groupadd --system --gid 900 assent \
    && useradd --system --uid 900 --gid assent --home-dir /var/lib/assent --no-create-home --shell /usr/sbin/nologin assent
RUN --mount=type=bind,from=build,source=/assent/build/packages,target=/packages \
    apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
        /packages/assentd_*.deb /packages/assentctl_*.deb /packages/assent-demo_*.deb \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/apt /var/log/dpkg.log
COPY deploy/container.yaml /etc/assent/assent.yaml
USER 900:900
WORKDIR /var/lib/assent
EXPOSE 8080 7080 9081
HEALTHCHECK --interval=10s --timeout=5s --start-period=1m CMD ["assentctl", "--endpoints", "localhost:8080", "ready", "--probe"]
ENTRYPOINT ["assentd"]
CMD ["--config", "/etc/assent/assent.yaml"]

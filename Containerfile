# An image with both programs; it runs a node unless it is told otherwise. See docs/INSTALL.md.
# It is the Debian package on a small Debian, so that there is one way to put the parts together.
# The package's dependencies bring bubblewrap for jobs and Mercurial for Tool Sheds.
ARG BUILDER=node:22-bookworm
ARG BASE=debian:bookworm-slim

FROM ${BUILDER} AS build
WORKDIR /source
COPY . .
RUN npm ci && npm run package:deb -- --fast --output /package

FROM ${BASE}
# The Debian packages of the programs that your tools run, for example "samtools bwa".
ARG PACKAGES=""
RUN --mount=from=build,source=/package,target=/package \
    apt-get update \
    && apt-get install -y --no-install-recommends /package/*.deb ca-certificates tini ${PACKAGES} \
    && rm -rf /var/lib/apt/lists/*
ENV GALAXY_NODE_DATA_FOLDER=/var/lib/galaxy-node \
    GALAXY_NODE_LISTEN=0.0.0.0:8080 \
    GALAXY_COORDINATOR_DATA_FOLDER=/var/lib/galaxy-coordinator \
    GALAXY_COORDINATOR_LISTEN=0.0.0.0:8070
USER galaxy-node
VOLUME /var/lib/galaxy-node
EXPOSE 8080
# Tools leave processes behind, and somebody has to wait for them.
ENTRYPOINT ["tini", "--"]
CMD ["galaxy-node", "start", "--init"]

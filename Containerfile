# An image with both programs, which runs a node by default. See docs/start/install.md. It installs the Debian package,
# so both have the same layout. The package's dependencies include bubblewrap for jobs and Mercurial for Tool Sheds.
ARG BUILDER=node:26-bookworm
ARG BASE=debian:bookworm-slim

FROM ${BUILDER} AS build
# pip downloads Galaxy's web client.
RUN apt-get update && apt-get install -y --no-install-recommends python3-pip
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
# An init process reaps the orphaned processes that tools leave behind.
ENTRYPOINT ["tini", "--"]
CMD ["galaxy-node", "start", "--init"]

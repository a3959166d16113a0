/**
 * Checks the rules of docs/design/architecture.md: which code may import which, and use time, randomness, processes and
 * background loops.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../../..');

interface Import {
  from: string;
  to: string;
  /** Whether the import is type-only, so that the compiler removes it. */
  isType: boolean;
}

/**
 * The layers of each top-level folder, highest first. An entry may import only entries on lower lines, types included,
 * so entries on one line do not import each other. Files inside one entry may.
 */
const LAYERS: Record<string, string[][]> = {
  bin: [
    ['galaxy-node.ts', 'galaxy-coordinator.ts', 'demo.ts'],
    ['build', 'demo'],
    ['node-commands', 'coordinator-commands'],
    ['shared-commands', 'doctor', 'install'],
    ['cli'],
  ],
  node: [
    ['node.ts'],
    ['app'],
    ['api', 'web', 'peers'],
    ['commands'],
    ['status', 'volunteer'],
    ['options.ts'],
    ['import'],
    ['network'],
    ['workflows'],
    ['jobs'],
    ['accounts'],
    ['data'],
    ['toolbox'],
    ['remote'],
    ['formats'],
    ['namespaces.ts', 'version.ts'],
  ],
  coordinator: [
    ['coordinator.ts'],
    ['app'],
    ['http', 'peers', 'dashboard'],
    ['watch', 'standby'],
    ['homes', 'repository', 'drains'],
    ['directory'],
    ['members'],
    ['errors.ts', 'namespaces.ts', 'options.ts'],
  ],
  protocol: [
    ['placement'],
    ['erasure'],
    ['ops'],
    ['deletion', 'releases', 'risk'],
    ['calls', 'membership', 'log'],
    ['trust', 'account', 'blobs'],
    ['wire'],
    ['runtime'],
  ],
};

/** The layers of node/jobs/, by the same rules. */
const JOB_LAYERS = [
  ['manager.ts'],
  ['recovery.ts', 'manager'],
  ['volunteers'],
  ['lending', 'reuse'],
  ['handover'],
  ['dispatch'],
  ['handler'],
  ['upload'],
  ['submit'],
  ['collection-ops', 'data-managers', 'interactive'],
  ['outputs'],
  ['runners'],
  ['isolation', 'queue'],
  ['run-folder', 'routing', 'rules'],
  ['run-spec.ts', 'job-log.ts', 'notices.ts'],
  ['job.ts', 'destination.ts', 'disk-space.ts', 'errors.ts', 'namespaces.ts'],
  ['batch-systems.ts'],
];

/** Maximum number of entries in a main folder. A longer listing no longer shows the design at a glance. */
const ENTRIES_MAX = 30;

/** Adapters connect a program to HTTP and to its peers. By the layers, only app/ and the files above it import them. */
const ADAPTERS = [
  'node/api',
  'node/web',
  'node/peers',
  'coordinator/http',
  'coordinator/peers',
  'coordinator/dashboard',
];
/**
 * The permitted imports of adapters by bin/: doctor finds the web client, the demo's corrupting peer joins, and a table
 * needs a type.
 */
const BIN_TO_ADAPTER = [
  'bin/doctor/web-client.ts → node/web/client-installer.ts',
  'bin/demo/corrupting-peer.ts → node/peers/join.ts',
];

/**
 * Stricter than the layers: each part of protocol/ imports only the parts listed. `entry` is the format of log entries.
 */
const PROTOCOL: Record<string, string[]> = {
  runtime: [],
  wire: ['runtime'],
  entry: ['runtime', 'wire'],
  trust: ['runtime', 'wire'],
  membership: ['runtime', 'wire', 'trust'],
  account: ['runtime', 'wire', 'entry'],
  log: ['runtime', 'wire', 'trust', 'entry', 'account'],
  blobs: ['runtime', 'wire'],
  deletion: ['runtime', 'wire', 'blobs', 'calls'],
  releases: ['runtime', 'wire', 'trust', 'membership', 'calls'],
  risk: ['calls'],
  placement: ['erasure', 'usage', 'calls', 'log', 'blobs', 'trust', 'wire', 'runtime'],
  erasure: ['runtime', 'trust', 'entry', 'log', 'blobs', 'calls', 'deletion', 'backup', 'usage'],
  monitor: ['runtime', 'blobs', 'deletion', 'backup'],
  backup: ['runtime', 'wire', 'blobs'],
  usage: ['runtime', 'wire', 'entry', 'account', 'log'],
  calls: ['runtime', 'wire', 'trust', 'account'],
};

/**
 * Libraries (with their subpaths) that only files with these path prefixes may import. `*` matches the rest of a name.
 */
const RESTRICTED_LIBRARIES: [name: string, places: string[]][] = [
  ['level', ['protocol/runtime/store/level-db.ts']],
  ['@libp2p/crypto', ['protocol/trust/identity.ts']],
  ['@libp2p/peer-id', ['protocol/runtime/p2p/libp2p-', 'protocol/trust/identity.ts']],
  ['@libp2p/interface', ['protocol/runtime/p2p/libp2p-', 'protocol/trust/identity.ts']],
  ['@libp2p/*', ['protocol/runtime/p2p/libp2p-']],
  ['libp2p', ['protocol/runtime/p2p/libp2p-']],
  ['@chainsafe/*', ['protocol/runtime/p2p/libp2p-']],
  ['@multiformats/*', ['protocol/runtime/p2p/libp2p-']],
  ['ws', ['protocol/runtime/p2p/libp2p-web-socket.ts']],
  ['pino', ['protocol/runtime/logging/logger.ts']],
  ['prom-client', ['protocol/ops/monitor/metrics.ts']],
  ['@duckdb/*', ['protocol/ops/usage/engine-']],
  ['ldapts', ['node/accounts/ldap/connection.ts']],
  ['pg', ['node/import/source/postgres.ts']],
  ['libsql', ['node/import/source/sqlite.ts']],
  ['aws4fetch', ['protocol/runtime/outgoing/s3-signature.ts']],
  // Its XML parser takes quadratic time, so it must not read from a server that a user chose (decision 156).
  ['s3mini', ['coordinator/repository/bucket.ts']],
  ['tar-stream', ['node/formats/archives/tar.ts']],
  // Users' documents go through the readers that enforce docs/reference/limits.md.
  ['sax', ['node/data/workbooks/xlsx-parts.ts']],
  ['sanitize-html', ['node/api/serializers/page.ts']],
  ['seek-bzip', ['node/formats/archives/bzip2.ts']],
  ['markdown-it', ['node/formats/markup/markdown.ts']],
  [
    'yauzl',
    [
      'node/formats/archives/zip.ts',
      'node/formats/comparison/unpack.ts',
      'node/data/workbooks/xlsx-parts.ts',
      'node/formats/datatypes/sniffing/zip-members.ts',
    ],
  ],
  [
    'yaml',
    [
      'node/formats/yaml.ts',
      // These files read a small text and expand no aliases.
      'node/formats/datatypes/sniffing/documents.ts',
      'node/toolbox/user-tool/user-tool-cache.ts',
      'node/toolbox/user-tool/yaml-source.ts',
      // These files only read YAML that administrators provide.
      'bin/',
      'node/data/file-sources/configured/conf-file.ts',
      'node/data/tours/tour.ts',
      'node/formats/admin-files.ts',
      'node/import/accounts/user-mapping.ts',
      'node/import/files/store-config.ts',
      'node/import/setup/file-sources.ts',
      'node/import/source/server-settings.ts',
      'node/jobs/routing/source.ts',
      'node/toolbox/shed/tool-list-file.ts',
      'node/toolbox/wrapper/',
      'protocol/runtime/config/config.ts',
    ],
  ],
  ['diff', ['node/commands/tool-test/line-diff.ts']],
  ['ipaddr.js', ['protocol/runtime/addresses.ts', 'node/remote/allowed-hosts.ts']],
  ['commander', ['bin/']],
  ['cli-progress', ['bin/cli/progress.ts']],
  ['fastify', ['node/api/', 'node/web/', 'coordinator/http/', 'coordinator/dashboard/']],
  ['@fastify/*', ['node/api/', 'node/web/', 'coordinator/http/', 'coordinator/dashboard/']],
  [
    '@tus/*',
    [
      'node/data/uploads/uploads.ts',
      'node/data/uploads/tus-adapter.ts',
      'node/data/uploads/upload-transfer.ts',
      'node/data/uploads/upload-handover.ts',
    ],
  ],
  ['@node-rs/*', ['node/accounts/auth/passwords.ts', 'coordinator/directory/sign-in.ts']],
  // Only these files start other processes.
  [
    'node:child_process',
    [
      'node/jobs/interactive/connector.ts',
      'node/jobs/handler/handler-pool.ts',
      'node/jobs/runners/local.ts',
      'node/jobs/upload/compressed-text.ts',
      'node/data/file-sources/rclone/rclone-process.ts',
      'node/toolbox/shed/mercurial.ts',
      'node/toolbox/requirements/conda-runner.ts',
      'node/commands/tool-test/sam.ts',
      'node/toolbox/requirements/engine-images.ts',
      'node/toolbox/requirements/program-versions.ts',
      'node/remote/assets/npm-pack.ts',
      'node/remote/assets/pip-download.ts',
      'protocol/ops/usage/engine.ts',
      'protocol/ops/backup/age.ts',
      'protocol/ops/backup/target-disk.ts',
      'bin/demo/processes.ts',
      'bin/doctor/machine.ts',
      'bin/install/system.ts',
    ],
  ],
  ['node:cluster', []],
  // Requests to other services use the client that obeys the proxy variables. Leader election must not depend on a proxy.
  ['node:https', ['protocol/runtime/outgoing/client.ts', 'coordinator/standby/etcd.ts']],
  // The sandbox for users' JavaScript, and worker threads.
  ['quickjs-emscripten-core', ['node/toolbox/user-tool/quickjs.ts']],
  ['@jitl/*', ['node/toolbox/user-tool/quickjs.ts']],
  ['@gmod/cram', ['node/formats/datatypes/cram-main.ts']],
  ['h5wasm', ['node/formats/datatypes/metadata/hdf5-main.ts', 'node/formats/datatypes/metadata/hdf5-fields.ts']],
  [
    'node:worker_threads',
    [
      'protocol/runtime/thread',
      'protocol/runtime/store/store-thread',
      'protocol/runtime/store/store-worker',
      'node/toolbox/user-tool/isolate',
      'node/formats/datatypes/look-main',
      'node/formats/datatypes/cram-main',
      'node/formats/datatypes/metadata/hdf5-main',
    ],
  ],
];

/** The folders that handle requests, in which the calls in `UNBOUNDED_CALLS` are restricted. */
const REQUEST_FOLDERS =
  /^(node\/(api|web|data|formats|workflows|jobs\/(collection-ops|rules|submit|upload)|toolbox\/(parameters|user-tool))|coordinator\/http)\//;
/**
 * Calls whose cost grows with their input without a limit, each with its safe replacement and the files that may still
 * use it. A listed file measures its input first, or reads only what the node or its administrator wrote.
 */
const UNBOUNDED_CALLS: [use: string, call: RegExp, places: string[]][] = [
  [
    'parseUserJson',
    /\bJSON\.parse\(/,
    [
      'node/api/users/favorites.ts',
      'node/data/file-sources/configured/name-registry.ts',
      // These parse rclone's output and the node's own records.
      'node/data/file-sources/rclone/rclone-process.ts',
      'node/data/file-sources/rclone/rclone-session.ts',
      'node/data/file-sources/transfer-record.ts',
      'node/data/model-store/packed.ts',
      'node/formats/admin-files.ts',
      'node/formats/datatypes/sniffing/sample.ts',
      'node/formats/datatypes/upload-warnings.ts',
      'node/jobs/rules/discovered-format.ts',
      'node/jobs/submit/transfer-plan.ts',
      'node/toolbox/parameters/dataset-validator.ts',
      'node/workflows/invocations/when.ts',
      'node/workflows/read.ts',
      'node/workflows/versions.ts',
    ],
  ],
  [
    'StepLimitedRegex',
    /\bRegExp\(/,
    [
      'node/formats/comparison/run-traces.ts',
      'node/formats/datatypes/sniffing/markup.ts',
      'node/jobs/rules/volunteer-limits.ts',
      'node/toolbox/parameters/parameter-schema.ts',
    ],
  ],
  ['validateWithSchema', /\.error\??\.issues\b/, []],
  [
    'decompressFile',
    /\b(?:(?:gunzip|inflate|inflateRaw|unzip)Sync|create(?:Gunzip|Inflate|InflateRaw|Unzip))\(/,
    [
      'node/data/model-store/packed.ts',
      'node/formats/archives/decompress.ts',
      'node/formats/comparison/unpack.ts',
      'node/jobs/submit/transfer-plan.ts',
      'node/workflows/versions.ts',
    ],
  ],
  [
    'readForm or request.body',
    /\baddContentTypeParser\b|\brequest\.(?:parts|files?|formData)\(/,
    [
      'coordinator/http/server.ts',
      'node/api/http/bodies.ts',
      'node/api/http/form-body.ts',
      'node/api/uploads/uploads.ts',
    ],
  ],
];

/** The files of bin/ that use timers or the time: the coordinator's start, and the demo's waits. */
const BIN_TIMERS = ['bin/coordinator-commands/start.ts', 'bin/demo/waits.ts'];

/**
 * The files that use the system clock: composition roots, entry points of processes and threads, and the default for
 * hosts and released classes that are given no clock. All other code receives a clock as an argument.
 */
const REAL_TIME = [
  'node/app/core.ts',
  'coordinator/coordinator.ts',
  'coordinator/dashboard/app/clock.ts',
  'coordinator/repository/log-thread-main.ts',
  'node/formats/datatypes/metadata/hdf5-metadata.ts',
  'node/jobs/handler/handler-main.ts',
  'node/remote/assets/pinned-package.ts',
  'node/toolbox/toolbox.ts',
  'node/toolbox/lint/lint.ts',
  'node/commands/tool-admin/toolbox-offline.ts',
  'protocol/ops/usage/engine-main.ts',
  'protocol/wire/rpc.ts',
  'protocol/wire/channel.ts',
];

/**
 * The loops that wait or run until they are stopped, with one line for each. Every one serves a request, a command, a
 * run or one pass of a supervised loop, which receives its errors. Remove entries; do not add any for background work.
 */
const FOREGROUND_LOOPS = [
  'coordinator/dashboard/app/live.ts',
  'coordinator/http/gateway.ts',
  'coordinator/members/witnesses.ts',
  'coordinator/repository/bucket.ts',
  'coordinator/standby/authority.ts',
  'node/accounts/anonymous-users.ts',
  'node/api/entrance/forwarding.ts',
  'node/commands/user-erase.ts',
  'node/commands/user-erase.ts',
  'node/data/collections/collections.ts',
  'node/data/exports/transfers.ts',
  // A transfer or a listing waits in these two loops, and gets their errors.
  'node/data/file-sources/nextcloud-upload.ts',
  'node/data/file-sources/rclone/token-file.ts',
  'node/data/uploads/upload-handover.ts',
  'node/data/uploads/upload-writer.ts',
  'node/jobs/dispatch/after-run.ts',
  'node/jobs/handler/follow-run.ts',
  'node/jobs/handler/follow-run.ts',
  'node/jobs/handler/handler.ts',
  'node/jobs/lending/offloader.ts',
  'node/jobs/run-folder/file-sizes.ts',
  'node/jobs/runners/batch.ts',
  'node/jobs/runners/local-runner.ts',
  'node/network/away/absence.ts',
  'node/network/away/absence.ts',
  'node/network/deletion/reclaimer.ts',
  'node/network/drain/bundles.ts',
  'node/network/drain/data.ts',
  'node/network/drain/data.ts',
  'node/network/drain/jobs.ts',
  'node/network/drain/quiet.ts',
  'node/network/drain/receipt.ts',
  'node/network/drain/run-steps.ts',
  'node/network/drain/uploads.ts',
  'node/network/failover/fallback-router.ts',
  'node/network/fit/digest-updates.ts',
  'node/network/homes/home-gate.ts',
  'node/network/institutions/user-homes.ts',
  'node/network/institutions/user-homes.ts',
  'node/network/replication/flush-to-peers.ts',
  // `can-stop` and a dry run wait in this loop, for at most ten seconds.
  'node/network/replication/inventories.ts',
  'node/network/replication/log-pacing.ts',
  'node/peers/takeover-wait.ts',
  'node/remote/download.ts',
  'node/toolbox/requirements/conda-builder.ts',
  'node/toolbox/requirements/conda-create.ts',
  'node/toolbox/shed/mercurial.ts',
  'node/volunteer/supply/environments.ts',
  // The exception: this download catches every error, and shows it on the page that replaces the web client.
  'node/web/client-installer.ts',
  'protocol/blobs/active-fetch.ts',
  'protocol/blobs/active-fetch.ts',
  // A start or a command waits in this loop, and gets its error.
  'protocol/blobs/ownership/storage-ownership.ts',
  'protocol/blobs/read-through.ts',
  'protocol/blobs/scrub.ts',
  'protocol/blobs/small-gets.ts',
  // A command waits in this loop, and gets its error.
  'protocol/blobs/storage-folders.ts',
  // The reader of a file waits in this loop, and gets its error.
  'protocol/blobs/whole-files.ts',
  'protocol/ops/backup/lock.ts',
  'protocol/ops/usage/collector.ts',
];

/**
 * The timers that repeat or start asynchronous work, with one line for each. Their callbacks are synchronous, handle
 * their own errors or belong to one operation. Remove entries; do not add any for background work.
 */
const UNSUPERVISED_TIMERS = [
  'coordinator/dashboard/app/requests.ts',
  'coordinator/repository/forwarding.ts',
  'node/api/http/active-requests.ts',
  'node/jobs/handler/handler.ts',
  'node/jobs/interactive/interactive-tools.ts',
  'node/network/homes/log-collector.ts',
  'node/network/homes/log-collector.ts',
  'node/peers/providing.ts',
  'node/peers/registration.ts',
  'node/peers/registration.ts',
  'protocol/blobs/active-fetch.ts',
  'protocol/blobs/active-fetch.ts',
  'protocol/ops/backup/lock.ts',
  'protocol/ops/backup/running-source.ts',
  'protocol/ops/monitor/process-metrics.ts',
  'protocol/ops/usage/engine-main.ts',
];

function sources(folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && /\.(ts|vue)$/.test(entry.name))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)));
}

const STATIC = /^(?:import|export)\s+(type\s+)?(?:[\w*{][^'"`;]*?\sfrom\s+)?'([^']+)'/gm;
/** Matches dynamic imports and inline import types. */
const DYNAMIC = /\bimport\(\s*'([^']+)'\s*\)/g;

const textOf = (file: string) => readFileSync(join(root, file), 'utf8');

function importsOf(file: string): Import[] {
  const text = textOf(file);
  const found = [...text.matchAll(STATIC)].map(([, type, name]) => ({
    name: name as string,
    isType: type !== undefined,
  }));
  for (const [, name] of text.matchAll(DYNAMIC)) found.push({ name: name as string, isType: false });
  return found.map(({ name, isType }) => ({
    from: file,
    to: name.startsWith('.') ? relative(root, resolve(root, dirname(file), name)).replace(/\.js$/, '.ts') : name,
    isType,
  }));
}

const allSources = Object.keys(LAYERS).flatMap(sources);
const imports = allSources.flatMap(importsOf);
/** TypeScript modules that are not generated. */
const files = allSources.filter((file) => file.endsWith('.ts') && !file.endsWith('.pb.ts'));
const top = (path: string) => path.split('/')[0] as string;
const entryOf = (path: string) => path.split('/')[1] as string;
/** Lists a folder's entries without hidden files, such as an editor's, which are not part of the layout. */
const entriesIn = (folder: string) => readdirSync(join(root, folder)).filter((name) => !name.startsWith('.'));
const arrow = ({ from, to }: Import) => `${from} → ${to}`;
const show = (list: Import[]) => list.map(arrow);

function partOf(path: string): string | undefined {
  if (top(path) !== 'protocol') return undefined;
  if (path.startsWith('protocol/ops/')) return path.split('/')[2];
  if (path === 'protocol/account/entry.ts' || path === 'protocol/account/patch.ts') return 'entry';
  return entryOf(path);
}

function allowedImporters(name: string): string[] | undefined {
  // Built-in modules can be imported with or without `node:`.
  const full = /^(child_process|cluster|worker_threads)$/.test(name) ? `node:${name}` : name;
  return RESTRICTED_LIBRARIES.find(([library]) =>
    library.endsWith('*') ? full.startsWith(library.slice(0, -1)) : full === library || full.startsWith(`${library}/`),
  )?.[1];
}

describe.each(Object.entries({ ...LAYERS, 'node/jobs': JOB_LAYERS }))('the layers of %s/', (folder, layers) => {
  const isInside = (path: string) => path.startsWith(`${folder}/`);
  const childOf = (path: string) => top(path.slice(folder.length + 1));
  const depthOf = (entry: string) => layers.findIndex((layer) => layer.includes(entry));

  it('list each entry of the folder exactly once', () => {
    const hint = `Move a new entry of ${folder}/ into an existing folder, or add it to the layers above everything that it imports`;
    expect(entriesIn(folder).sort(), hint).toEqual(layers.flat().sort());
  });

  it('import only lower layers', () => {
    const wrong = imports
      .filter(({ from, to }) => isInside(from) && isInside(to) && childOf(from) !== childOf(to))
      .filter(({ from, to }) => depthOf(childOf(to)) <= depthOf(childOf(from)));
    expect(show(wrong), 'Move the imported code down, or let the importer declare the type that it needs').toEqual([]);
  });
});

it.each(['node', 'node/api', 'node/jobs', 'coordinator', 'bin'])(`%s/ has at most ${ENTRIES_MAX} entries`, (folder) => {
  expect(entriesIn(folder).length, 'Group related files into a subfolder').toBeLessThanOrEqual(ENTRIES_MAX);
});

describe('dependency rules', () => {
  it('the scan finds sources and imports', () => {
    expect(files.length).toBeGreaterThan(50);
    expect(imports.length).toBeGreaterThan(5 * files.length);
    const parts = new Set(files.map(partOf));
    expect(Object.keys(PROTOCOL).filter((part) => !parts.has(part))).toEqual([]);
  });

  it('protocol imports neither node nor coordinator nor bin', () => {
    expect(
      show(imports.filter((i) => top(i.from) === 'protocol' && ['node', 'coordinator', 'bin'].includes(top(i.to)))),
    ).toEqual([]);
  });

  it('each part of protocol imports only its listed parts', () => {
    const wrong = imports.filter((i) => {
      const [from, to] = [partOf(i.from), partOf(i.to)];
      return from !== undefined && to !== undefined && from !== to && !PROTOCOL[from]?.includes(to);
    });
    expect(show(wrong)).toEqual([]);
  });

  it('node and coordinator do not import each other, nor bin', () => {
    const wrong = imports.filter(
      (i) =>
        (top(i.from) === 'node' && ['coordinator', 'bin'].includes(top(i.to))) ||
        (top(i.from) === 'coordinator' && ['node', 'bin'].includes(top(i.to))),
    );
    expect(show(wrong)).toEqual([]);
  });

  it('nothing but tests imports test code', () => {
    expect(show(imports.filter((i) => top(i.to) === 'test'))).toEqual([]);
  });

  it('bin imports an adapter only where listed', () => {
    const found = imports.filter(
      (i) => top(i.from) === 'bin' && ADAPTERS.some((adapter) => i.to.startsWith(`${adapter}/`)),
    );
    expect(new Set(show(found))).toEqual(new Set(BIN_TO_ADAPTER));
  });

  it('there is no import cycle at run time', () => {
    const targets = new Map<string, string[]>();
    for (const { from, to, isType } of imports) if (!isType) targets.set(from, [...(targets.get(from) ?? []), to]);
    const done = new Set<string>();
    const cycles: string[] = [];
    const visit = (file: string, chain: readonly string[]) => {
      const at = chain.indexOf(file);
      if (at >= 0) cycles.push([...chain.slice(at), file].join(' → '));
      if (at >= 0 || done.has(file)) return;
      for (const target of targets.get(file) ?? []) visit(target, [...chain, file]);
      done.add(file);
    };
    for (const file of files) visit(file, []);
    expect(cycles).toEqual([]);
  });

  it('restricted libraries are imported only where listed', () => {
    const wrong = imports.filter((i) => {
      const places = allowedImporters(i.to);
      return places !== undefined && !places.some((place) => i.from.startsWith(place));
    });
    expect(show(wrong)).toEqual([]);
  });

  it.each(UNBOUNDED_CALLS)('code that handles requests uses %s', (use, call, places) => {
    const found = files.filter((file) => REQUEST_FOLDERS.test(file) && call.test(textOf(file)));
    expect(found.sort(), `Use ${use} for input from users (docs/reference/limits.md)`).toEqual(places);
  });

  it('time, randomness and process.exit are used only in protocol/runtime and the listed files of bin', () => {
    // The pattern skips methods and declarations, such as `setTimeout(ms: number, …)`.
    const nondeterministic =
      /\bDate\.now\(|\bMath\.random\(|(?<!\.)\bset(?:Timeout|Interval|Immediate)\((?!\w+\??:|\))/;
    const wrong = files
      .filter((file) => !file.startsWith('protocol/runtime/') && !BIN_TIMERS.includes(file))
      .filter((file) => nondeterministic.test(textOf(file)));
    expect(wrong).toEqual([]);
    expect(files.filter((file) => file !== 'bin/cli/run.ts' && /\bprocess\.exit\(/.test(textOf(file)))).toEqual([]);
  });

  it("only one file reads the machine's memory", () => {
    const found = files.filter((file) => /\b(?:totalmem|constrainedMemory)\b/.test(textOf(file)));
    expect(found, 'Use readMachineSize, which knows control groups').toEqual(['protocol/runtime/machine-size.ts']);
  });

  it('node, coordinator and protocol use the injected clock', () => {
    const inside = files.filter((file) => top(file) !== 'bin' && !file.startsWith('protocol/runtime/'));
    // `createTimeoutSignal` in clock.ts uses real time, and exists for external programs.
    const real =
      /\bAbortSignal\.timeout\(|\bperformance\.now\(|\bnew Date\(\)|(?<!\.)\bcreateTimeoutSignal\(|'(?:node:)?timers/;
    expect(inside.filter((file) => real.test(textOf(file)))).toEqual([]);
    expect(inside.filter((file) => /\bsystemClock\b/.test(textOf(file))).sort()).toEqual([...REAL_TIME].sort());
  });
});

describe('background work runs in BackgroundTasks.repeat or retry', () => {
  const services = files.filter((file) => top(file) !== 'bin' && !file.startsWith('protocol/runtime/'));
  /** Lists each file once for each of its statements that begins with `start` and passes `test`. */
  const findStatements = (start: string, test: (statement: string) => boolean) => {
    // The formatter indents all further lines of a statement, except those that begin by closing a bracket.
    const pattern = new RegExp(String.raw`^(?=(( *)(?![ */]).*?${start}.*(?:\n(?:\2[ )}].*)?)*))`, 'gm');
    const count = (file: string) => [...textOf(file).matchAll(pattern)].filter(([, text = '']) => test(text));
    return services.flatMap((file) => count(file).map(() => file)).sort();
  };

  it('and in no loop of its own', () => {
    const untilStopped = /^.*(?:\.aborted|[sS]topped)\b.*\{\n[\s\S]*\bawait\b/;
    const waits = /(?<!\.)\bsleep\(|[wW]akeup\.wait\(/;
    const found = findStatements(
      String.raw`\b(?:while \(|for \(.*;.*;|do\b(?!:|'))`,
      (loop) => untilStopped.test(loop) || waits.test(loop),
    );
    expect(found, 'A bare loop ends at its first error, and nothing reports that').toEqual(FOREGROUND_LOOPS);
  });

  it('and is started by no timer', () => {
    const found = findStatements(String.raw`[cC]lock\.(?:every|after)\(`, (timer) =>
      /lock\.every\(|\basync\b|\bvoid [\w.]+\(|\.(?:run|then|catch)\(/.test(timer),
    );
    expect(found, 'Return the delay from a pass instead').toEqual(UNSUPERVISED_TIMERS);
  });
});

/**
 * A fake Tool Shed on loopback, which behaves like the Tool Shed 26.1. It serves the API calls for revisions, install
 * information and updates, and proxies real Mercurial repositories to `hg serve`. It also serves archives, as a Tool
 * Shed does only if its Mercurial allows them.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join, relative } from 'node:path';
import { gzipSync } from 'node:zlib';
import { buildTarArchive } from './tar.js';

export type ShedRepositoryFiles = Record<string, string>;

export interface FakeShedRevision {
  files: ShedRepositoryFiles;
  /**
   * Dependencies, as `OWNER/NAME` or `[SHED, OWNER/NAME]`. Each refers to a first revision, which may be published
   * later.
   */
  needs?: (string | [string, string])[];
  malicious?: boolean;
  /** Archive to serve instead of one built from `files`, or null to serve none. */
  archive?: Buffer | null;
}

type StoredRevision = FakeShedRevision & { revision: string; isReplaced?: boolean };

const HG_ENVIRONMENT = { PATH: process.env.PATH ?? '', HGPLAIN: '1', HGRCPATH: '', HGUSER: 'author' };

export function getFakeRevisionHash(repository: string, number = 0): string {
  return createHash('sha1').update(`${repository} ${number}`).digest('hex').slice(0, 12);
}

/** Reads a folder of text files as the contents of a repository. */
export function readRepositoryFiles(folder: string): ShedRepositoryFiles {
  const paths = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
  return Object.fromEntries(paths.map((path) => [relative(folder, path), readFileSync(path, 'utf8')]));
}

export class FakeToolShed {
  /** Paths of all requests received. */
  readonly asked: string[] = [];
  /** Hook that is awaited before an archive is sent. */
  beforeArchive: () => Promise<void> = async () => {};
  /** Returns a status with which to fail a request, given its path and query. */
  failRequest: (url: string) => number | undefined = () => undefined;
  private readonly repositories = new Map<string, StoredRevision[]>();
  private readonly deprecated = new Set<string>();
  private readonly served = new Map<string, { child: ChildProcess; port: string }>();
  private readonly server = createServer((incoming, response) => void this.handle(incoming, response));

  static async start(): Promise<FakeToolShed> {
    const shed = new FakeToolShed();
    await once(shed.server.listen(0, '127.0.0.1'), 'listening');
    return shed;
  }

  get host(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  get url(): string {
    return `http://${this.host}`;
  }

  /** Publishes a new revision of `OWNER/NAME`, and returns its hash. A correction supersedes the revision before it. */
  publish(repository: string, published: FakeShedRevision, given?: string): string {
    const held = this.repositories.get(repository) ?? [];
    const revision = given ?? getFakeRevisionHash(repository, held.length);
    const last = held.at(-1);
    if (last && isCorrection(published, last)) last.isReplaced = true;
    this.repositories.set(repository, [...held, { ...published, revision }]);
    return revision;
  }

  deprecate(repository: string): void {
    this.deprecated.add(repository);
  }

  /** Publishes a repository that is available only through `hg clone`. Files ending in `.sh` are executable. */
  async publishByMercurial(repository: string, files: ShedRepositoryFiles, folder: string): Promise<string> {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text);
      if (path.endsWith('.sh')) chmodSync(join(folder, path), 0o755);
    }
    const options = { cwd: folder, env: HG_ENVIRONMENT };
    execFileSync('hg', ['init'], options);
    const output = execFileSync('hg', ['commit', '--verbose', '--addremove', '--message', 'first'], options).toString();
    const address = ['--address', '127.0.0.1', '--port', '0', '--prefix', `repos/${repository}`];
    const child = spawn('hg', ['serve', ...address, '--accesslog', '/dev/null', '--print-url'], options);
    const [line] = (await once(child.stdout, 'data')) as [Buffer];
    this.served.set(repository, { child, port: /:(\d+)\//.exec(line.toString())?.[1] ?? '' });
    return this.publish(repository, { files, archive: null }, /changeset 0:(\w{12})/.exec(output)?.[1]);
  }

  async stop(): Promise<void> {
    for (const { child } of this.served.values()) child.kill('SIGKILL');
    this.server.closeAllConnections();
    await once(this.server.close(), 'close');
  }

  private async handle(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname: path, searchParams: query } = new URL(incoming.url ?? '', this.url);
    this.asked.push(path);
    const status = this.failRequest(incoming.url ?? '');
    if (status !== undefined) return void response.writeHead(status).end();
    const json = (body: unknown) =>
      void response.setHeader('content-type', 'application/json').end(JSON.stringify(body));
    const named = `${query.get('owner')}/${query.get('name')}`;
    if (path === '/api/repositories/get_ordered_installable_revisions') {
      return this.repositories.has(named) ? json(this.listInstallable(named)) : void response.writeHead(404).end();
    }
    if (path === '/api/repositories/updates') return json(this.describeUpdates(named, query.get('changeset_revision')));
    if (path === '/api/repositories/get_repository_revision_install_info') {
      return json(this.installInfo(named, query.get('changeset_revision')));
    }
    const [, repository = '', revision] = /^\/repos\/([^/]+\/[^/]+)(?:\/archive\/(\w+)\.tar\.gz)?$/.exec(path) ?? [];
    // The clone of a deprecated repository ends in a server error, and by default every archive is forbidden.
    if (this.deprecated.has(repository)) return void response.writeHead(revision === undefined ? 500 : 403).end();
    const held = this.repositories.get(repository)?.find((one) => one.revision === revision);
    if (held && held.archive !== null) {
      await this.beforeArchive();
      return void response.end(held.archive ?? archiveOf(repository, held));
    }
    const served = revision === undefined ? this.served.get(repository) : undefined;
    if (served === undefined) return void response.writeHead(404).end('Not Found');
    const { method, headers, url } = incoming;
    const passed = request({ host: '127.0.0.1', port: served.port, method, headers, path: url }, (from) => {
      from.pipe(response.writeHead(from.statusCode ?? 502, from.headers));
    });
    incoming.pipe(passed.on('error', () => response.destroy()));
  }

  private listInstallable(repository: string): string[] {
    return (this.repositories.get(repository) ?? []).flatMap(({ revision, isReplaced }) =>
      isReplaced ? [] : revision,
    );
  }

  private describeUpdates(repository: string, revision: string | null): Record<string, string> {
    const all = this.repositories.get(repository);
    if (all === undefined) return {};
    const toFlag = (value: boolean) => (value ? 'True' : 'False');
    const installable = this.listInstallable(repository);
    const isInstallable = installable.includes(revision ?? '');
    const isLast = installable.at(-1) === revision;
    return {
      repository_deprecated: toFlag(this.deprecated.has(repository)),
      // A superseded revision counts as the latest.
      latest_installable_revision: toFlag(isInstallable ? isLast : all.some((one) => one.revision === revision)),
      revision_update: toFlag(!isInstallable),
      ...(isInstallable && { revision_upgrade: toFlag(!isLast) }),
    };
  }

  private installInfo(repository: string, requested: string | null): unknown[] {
    const all = this.repositories.get(repository) ?? [];
    const from = all.findIndex(({ revision }) => revision === requested);
    const held = from < 0 ? undefined : all.slice(from).find(({ isReplaced }) => !isReplaced);
    const [owner, name = ''] = repository.split('/');
    const about = {
      model_class: 'Repository',
      name,
      owner,
      deleted: false,
      deprecated: this.deprecated.has(repository),
    };
    if (held === undefined) return [all.length > 0 ? about : {}, {}, {}];
    const { revision, malicious = false, files } = held;
    const key = [this.url, name, owner, revision, 'False', 'False'].join('__ESEP__');
    const needs = (held.needs ?? []).map((need) => {
      const [shed, other] = typeof need === 'string' ? [this.url, need] : need;
      return [shed, ...other.split('/').reverse(), getFakeRevisionHash(other), 'False', 'False'];
    });
    const byKey = needs.length === 0 ? null : { root_key: key, description: 'What it needs', [key]: needs };
    const tools = listTools(files).map((one) => ({
      ...one,
      guid: `${this.host}/repos/${repository}/${one.id}/${one.version}`,
    }));
    return [
      about,
      { model_class: 'RepositoryMetadata', changeset_revision: revision, malicious, valid_tools: tools },
      { [name]: ['', `${this.url}/repos/${repository}`, revision, String(all.indexOf(held)), owner, byKey, {}] },
    ];
  }
}

function listTools(files: ShedRepositoryFiles): { id: string; version: string | undefined }[] {
  return Object.values(files).flatMap((text) => {
    const [, id, version] = /<tool id="([^"]+)".*? version="([^"]+)"/.exec(text) ?? [];
    return id === undefined ? [] : [{ id, version }];
  });
}

/** Whether an upload has no new tool or version, and drops no dependency. It may drop tools. A suite has only its tip. */
function isCorrection({ files, needs = [] }: FakeShedRevision, last: FakeShedRevision): boolean {
  const [tools, known] = [listTools(files), listTools(last.files)];
  const keepsNeeds = (last.needs ?? []).every((need) => needs.some((one) => String(one) === String(need)));
  const isKnown = ({ id, version }: (typeof tools)[number]) =>
    known.some((one) => one.id === id && one.version === version);
  return tools.every(isKnown) && (keepsNeeds || tools.length === 0);
}

function archiveOf(repository: string, { revision, files }: StoredRevision): Buffer {
  const root = `${repository.split('/')[1]}-${revision}`;
  const all = { '.hg_archival.txt': `node: ${revision.padEnd(40, '0')}\n`, ...files };
  return gzipSync(buildTarArchive(Object.entries(all).map(([path, text]) => ({ path: `${root}/${path}`, text }))));
}

/** Builds a wrapper for a tool that outputs its own id and version. */
export function buildEchoToolWrapper(id: string, version: string, more = ''): string {
  return `<tool id="${id}" name="${id}" version="${version}" profile="22.05">${more}
  <command>echo ${id} ${version} > '$out'</command>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;
}

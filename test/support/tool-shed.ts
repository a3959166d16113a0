/**
 * An imitation of a Tool Shed on loopback: the two calls of its API that say what can be installed, archives, and for a
 * repository that is a real one of Mercurial the answers of `hg serve`.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { tar } from './tar.js';

export type Files = Record<string, string>;

export interface Published {
  files: Files;
  /** `OWNER/NAME`, each in its first revision; it may be published later. `[SHED, OWNER/NAME]` for another Tool Shed. */
  needs?: (string | [string, string])[];
  /** It changes no version of a tool, so the revision before it can no longer be installed. */
  replaces?: boolean;
  malicious?: boolean;
  /** Sent instead of the archive of its files; null: there is none. */
  archive?: Buffer | null;
}

type Held = Published & { revision: string; isReplaced?: boolean };

const HG_ENVIRONMENT = { PATH: process.env.PATH ?? '', HGPLAIN: '1', HGRCPATH: '', HGUSER: 'author' };

export function revisionOf(repository: string, number = 0): string {
  return createHash('sha1').update(`${repository} ${number}`).digest('hex').slice(0, 12);
}

export class ToolShed {
  /** The paths that were asked for. */
  readonly asked: string[] = [];
  /** Awaited before an archive is sent. */
  beforeArchive: () => Promise<void> = async () => {};
  private readonly repositories = new Map<string, Held[]>();
  private readonly served = new Map<string, { child: ChildProcess; port: string }>();
  private readonly server = createServer((incoming, answer) => void this.answer(incoming, answer));

  static async start(): Promise<ToolShed> {
    const shed = new ToolShed();
    await once(shed.server.listen(0, '127.0.0.1'), 'listening');
    return shed;
  }

  get host(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  get url(): string {
    return `http://${this.host}`;
  }

  /** A further revision of `OWNER/NAME`. */
  publish(repository: string, published: Published, given?: string): string {
    const held = this.repositories.get(repository) ?? [];
    const revision = given ?? revisionOf(repository, held.length);
    const last = held.at(-1);
    if (last && published.replaces) last.isReplaced = true;
    this.repositories.set(repository, [...held, { ...published, revision }]);
    return revision;
  }

  /** A repository that only `hg clone` gets. Files that end in `.sh` are programs. */
  async publishByMercurial(repository: string, files: Files, folder: string): Promise<string> {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text);
      if (path.endsWith('.sh')) chmodSync(join(folder, path), 0o755);
    }
    const options = { cwd: folder, env: HG_ENVIRONMENT };
    execFileSync('hg', ['init'], options);
    const said = execFileSync('hg', ['commit', '--verbose', '--addremove', '--message', 'first'], options).toString();
    const address = ['--address', '127.0.0.1', '--port', '0', '--prefix', `repos/${repository}`];
    const child = spawn('hg', ['serve', ...address, '--accesslog', '/dev/null', '--print-url'], options);
    const [line] = (await once(child.stdout, 'data')) as [Buffer];
    this.served.set(repository, { child, port: /:(\d+)\//.exec(line.toString())?.[1] ?? '' });
    return this.publish(repository, { files, archive: null }, /changeset 0:(\w{12})/.exec(said)?.[1]);
  }

  async stop(): Promise<void> {
    for (const { child } of this.served.values()) child.kill('SIGKILL');
    this.server.closeAllConnections();
    await once(this.server.close(), 'close');
  }

  private async answer(incoming: IncomingMessage, answer: ServerResponse): Promise<void> {
    const { pathname: path, searchParams: query } = new URL(incoming.url ?? '', this.url);
    this.asked.push(path);
    const json = (body: unknown) => void answer.setHeader('content-type', 'application/json').end(JSON.stringify(body));
    const named = `${query.get('owner')}/${query.get('name')}`;
    if (path === '/api/repositories/get_ordered_installable_revisions') {
      const installable = this.repositories.get(named)?.filter(({ isReplaced }) => !isReplaced) ?? [];
      return json(installable.map(({ revision }) => revision));
    }
    if (path === '/api/repositories/get_repository_revision_install_info') {
      return json(this.installInfo(named, query.get('changeset_revision')));
    }
    const [, repository = '', revision] = /^\/repos\/([^/]+\/[^/]+)(?:\/archive\/(\w+)\.tar\.gz)?$/.exec(path) ?? [];
    const held = this.repositories.get(repository)?.find((one) => one.revision === revision);
    if (held && held.archive !== null) {
      await this.beforeArchive();
      return void answer.end(held.archive ?? archiveOf(repository, held));
    }
    const served = revision === undefined ? this.served.get(repository) : undefined;
    if (served === undefined) return void answer.writeHead(404).end('Not Found');
    const { method, headers, url } = incoming;
    const passed = request({ host: '127.0.0.1', port: served.port, method, headers, path: url }, (from) => {
      from.pipe(answer.writeHead(from.statusCode ?? 502, from.headers));
    });
    incoming.pipe(passed.on('error', () => answer.destroy()));
  }

  private installInfo(repository: string, asked: string | null): unknown[] {
    const all = this.repositories.get(repository) ?? [];
    const from = all.findIndex(({ revision }) => revision === asked);
    const held = from < 0 ? undefined : all.slice(from).find(({ isReplaced }) => !isReplaced);
    if (held === undefined) return [{}, {}, {}];
    const [owner, name = ''] = repository.split('/');
    const { revision, malicious = false, files } = held;
    const key = [this.url, name, owner, revision, 'False', 'False'].join('__ESEP__');
    const needs = (held.needs ?? []).map((need) => {
      const [shed, other] = typeof need === 'string' ? [this.url, need] : need;
      return [shed, ...other.split('/').reverse(), revisionOf(other), 'False', 'False'];
    });
    const byKey = needs.length === 0 ? null : { root_key: key, description: 'What it needs', [key]: needs };
    const tools = Object.values(files).flatMap((text) => {
      const [, id, version] = /<tool id="([^"]+)".*? version="([^"]+)"/.exec(text) ?? [];
      return id === undefined ? [] : [{ id, version, guid: `${this.host}/repos/${repository}/${id}/${version}` }];
    });
    return [
      { model_class: 'Repository', name, owner, deleted: false, deprecated: false },
      { model_class: 'RepositoryMetadata', changeset_revision: revision, malicious, valid_tools: tools },
      { [name]: ['', `${this.url}/repos/${repository}`, revision, String(all.indexOf(held)), owner, byKey, {}] },
    ];
  }
}

function archiveOf(repository: string, { revision, files }: Held): Buffer {
  const root = `${repository.split('/')[1]}-${revision}`;
  const all = { '.hg_archival.txt': `node: ${revision.padEnd(40, '0')}\n`, ...files };
  return gzipSync(tar(Object.entries(all).map(([path, text]) => ({ path: `${root}/${path}`, text }))));
}

/** A wrapper that writes its own id and version. */
export function wrapperOf(id: string, version: string, more = ''): string {
  return `<tool id="${id}" name="${id}" version="${version}" profile="22.05">${more}
  <command>echo ${id} ${version} > '$out'</command>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;
}

/** Caddy's configuration. Each program has a file of its own, which the administrator's Caddyfile imports. */
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { type DataFolderKind, writeDurably } from '../../protocol/runtime/data-folder.js';
import { PROXY_SECRET_HEADER } from '../../protocol/runtime/http/proxy-secret.js';
import { systemServiceInstallErrors } from './errors.js';
import { tryReadTextFile } from './find-service.js';
import { CADDY_SITE_MARKER, renderSecretImport, stripDomainPort } from './https-settings.js';
import { getProgramName } from './service-files.js';
import {
  findSystemUser,
  isSystemdRunning,
  isSystemdUnitActive,
  type SystemCommandResult,
  trySystemCommand,
} from './system.js';

export const CADDYFILE = '/etc/caddy/Caddyfile';

const CADDY_HOME = '/var/lib/caddy';
/**
 * Caddyfile option that moves the admin API to a socket that only Caddy and root can use. By default any local process,
 * including a user's job, can reconfigure Caddy.
 */
export const CADDY_ADMIN_SOCKET_OPTION = `admin unix/${CADDY_HOME}/admin.sock`;
const ADMIN_LINE = `\t${CADDY_ADMIN_SOCKET_OPTION} ${CADDY_SITE_MARKER}\n`;
const ADMIN_BLOCK = `{ ${CADDY_SITE_MARKER}\n${ADMIN_LINE}}\n`;
/** Newer versions of Caddy log the URL and headers of an interrupted response, which may hold a secret. */
const LOG_LINES = `\tlog galaxy_proxy { ${CADDY_SITE_MARKER}
\t\tinclude http.handlers.reverse_proxy
\t\toutput discard
\t}
`;

/**
 * Returns the path of a program's Caddy site file. It ends in `.site` so that an existing `import *.caddy` does not
 * import it twice.
 */
export function getCaddySitePath(kind: DataFolderKind): string {
  return `/etc/caddy/${getProgramName(kind)}.site`;
}

/** Returns the path of the file with the secret that Caddy sends to a program. */
export function getCaddySecretPath(kind: DataFolderKind): string {
  return `/etc/caddy/${getProgramName(kind)}.secret`;
}

export function loadCaddySecret(kind: DataFolderKind, root: string): string | undefined {
  return /^header_up \S+ ([0-9a-f]{64})$/m.exec(tryReadTextFile(join(root, getCaddySecretPath(kind))) ?? '')?.[1];
}

/** Writes the secret so that only root and Caddy can read it, or removes it if it is undefined. */
export function writeCaddySecret(kind: DataFolderKind, root: string, secret: string | undefined): void {
  const file = join(root, getCaddySecretPath(kind));
  if (secret === undefined) {
    rmSync(file, { force: true });
    return;
  }
  mkdirSync(dirname(file), { recursive: true });
  const text = `${CADDY_SITE_MARKER}\nheader_up ${PROXY_SECRET_HEADER} ${secret}\n`;
  writeDurably(dirname(file), basename(file), text, 0o600);
  chownSync(file, 0, findSystemUser('caddy', root)?.gid ?? 0);
  chmodSync(file, 0o640);
}

function importPattern(kind: DataFolderKind): RegExp {
  return new RegExp(`(^|\\n)[ \\t]*import[ \\t]+(?:/etc/caddy/)?${getProgramName(kind)}\\.site(?!\\S)[^\\n]*\\n?`);
}

export function addCaddySiteImport(caddyfile: string, kind: DataFolderKind): string {
  return importPattern(kind).test(caddyfile) ? caddyfile : `${caddyfile}\nimport ${basename(getCaddySitePath(kind))}\n`;
}

/** Removes the import line that `addCaddySiteImport` added, preserving any text added around it since. */
function withoutImport(caddyfile: string, kind: DataFolderKind): string {
  const found = importPattern(kind).exec(caddyfile);
  if (found === null) return caddyfile;
  const [before, after] = [caddyfile.slice(0, found.index), caddyfile.slice(found.index + found[0].length)];
  const wouldJoinLines = /[^\n]$/.test(before) && /^[^\n]/.test(after);
  return `${before}${wouldJoinLines ? '\n' : ''}${after}`;
}

/** Adds the private admin socket option to the Caddyfile's global block, which must come first. */
export function addCaddyAdminSocket(caddyfile: string): string {
  const [opening] = /^(?:\s|#[^\n]*\n)*\{(?=\s)[^\n]*\n/.exec(caddyfile) ?? [];
  return opening === undefined ? ADMIN_BLOCK + caddyfile : opening + ADMIN_LINE + caddyfile.slice(opening.length);
}

/** Discards the reverse proxy's log in a Caddyfile that `addCaddyAdminSocket` has changed. No site can do this itself. */
export function discardCaddyProxyLog(caddyfile: string): string {
  return caddyfile.replace(ADMIN_LINE, () => ADMIN_LINE + LOG_LINES);
}

/** Removes a program's site import from the Caddyfile, and the global options too unless the other program has a site. */
export function removeCaddySiteImport(caddyfile: string, kind: DataFolderKind): string {
  const rest = withoutImport(caddyfile, kind);
  const isShared = importPattern(kind === 'node' ? 'coordinator' : 'node').test(rest);
  return isShared ? rest : rest.replace(LOG_LINES, '').replace(ADMIN_BLOCK, '').replace(ADMIN_LINE, '');
}

/** Reads the Caddyfile as Latin-1, which maps each byte to one character, so any encoding is written back unchanged. */
export function readCaddyfile(root: string): string {
  return existsSync(join(root, CADDYFILE)) ? readFileSync(join(root, CADDYFILE), 'latin1') : '';
}

/** Whether a Caddyfile has only comments and white space. Caddy rejects such a file. */
function isBlank(caddyfile: string): boolean {
  return caddyfile.replace(/#.*/g, '').trim() === '';
}

/**
 * Builds the new Caddyfile and validates it with Caddy, without installing it.
 * @throws `service/no-caddy`, `service/foreign-unit`, `service/caddy-conflict`
 */
export function draftCaddyfile(
  kind: DataFolderKind,
  root: string,
  domains: readonly string[],
  site: string,
): { caddyfile: string; isAdminOpen: boolean } {
  const { problem } = runCaddy('version');
  if (problem !== undefined) throw systemServiceInstallErrors('no-caddy', { reason: problem });
  const file = join(root, getCaddySitePath(kind));
  if (tryReadTextFile(file)?.startsWith(CADDY_SITE_MARKER) === false) {
    throw systemServiceInstallErrors('foreign-unit', { file, program: getProgramName(kind) });
  }
  const conflict = (reason: string) =>
    systemServiceInstallErrors('caddy-conflict', { file: join(root, CADDYFILE), reason });
  if (isSystemdRunning(root) && isSystemdUnitActive('caddy-api'))
    throw conflict('the running service caddy-api does not read it');

  // The draft is beside the Caddyfile because imports are relative to it.
  const draft = join(existsSync(dirname(file)) ? dirname(file) : tmpdir(), `.galaxy-draft-${process.pid}`);
  const adapt = (...parts: Buffer[]) => {
    writeFileSync(draft, Buffer.concat(parts), { mode: 0o600, flag: 'wx' });
    // Unlike `validate`, `adapt` creates no log files or keys, which would belong to root.
    const adapted = runCaddy('adapt', '--adapter', 'caddyfile', '--config', draft);
    rmSync(draft);
    if (adapted.problem === undefined) return adapted.output;
    throw conflict(adapted.problem.replace(/^Error: /, '').replaceAll(draft, 'Caddyfile'));
  };
  const current = readCaddyfile(root);
  const others = withoutImport(current, kind);
  const config: { admin?: { disabled?: boolean; listen?: string } } = isBlank(others)
    ? {}
    : JSON.parse(adapt(Buffer.from(others, 'latin1')));
  const served = hostsIn(config);
  const taken = domains.map(stripDomainPort).find((host) => served.includes(host));
  if (taken !== undefined) throw conflict(`it already has a site for ${taken}`);
  if (config.admin?.disabled) throw conflict('with `admin off` Caddy cannot reload it');
  // Move the admin API only if Caddy is otherwise unused, because the administrator's own tools may depend on it.
  const isUnused = served.length === 0 && config.admin === undefined && !/^\s*(import|reverse_proxy)\s/m.test(others);
  const movesAdmin = isUnused && existsSync(join(root, CADDY_HOME));
  const base = movesAdmin ? discardCaddyProxyLog(addCaddyAdminSocket(current)) : current;
  // The secret's file may not exist yet.
  const drafted = site.replaceAll(renderSecretImport(kind), '');
  adapt(Buffer.from(withoutImport(base, kind), 'latin1'), Buffer.from(`\n${drafted}`));
  return {
    caddyfile: addCaddySiteImport(base, kind),
    isAdminOpen: !movesAdmin && !config.admin?.listen?.startsWith('unix/'),
  };
}

/** Runs the `caddy` command. STEPPATH is set because a library in Debian's Caddy otherwise creates ~/.step. */
function runCaddy(...args: string[]): SystemCommandResult {
  return trySystemCommand(['caddy', ...args], { env: { ...process.env, STEPPATH: '/' } });
}

function hostsIn(config: unknown): string[] {
  if (typeof config !== 'object' || config === null) return [];
  return Object.entries(config).flatMap(([key, value]) =>
    key === 'host' && Array.isArray(value) ? value.map((host) => String(host).toLowerCase()) : hostsIn(value),
  );
}

/** Writes the site, or removes it if it is undefined. At no moment does the Caddyfile import a missing file. */
export function writeCaddySite(kind: DataFolderKind, root: string, site: string | undefined, caddyfile: string): void {
  const file = join(root, getCaddySitePath(kind));
  if (site !== undefined) replaceFile(file, site);
  if (caddyfile !== readCaddyfile(root)) replaceFile(join(root, CADDYFILE), Buffer.from(caddyfile, 'latin1'));
  if (site === undefined) rmSync(file, { force: true });
}

/** Replaces a file atomically, preserving its owner, its permissions and any symbolic link to it. */
export function replaceFile(file: string, content: string | Buffer): void {
  const [target, mode] = existsSync(file) ? [realpathSync(file), statSync(file).mode & 0o777] : [file, 0o644];
  mkdirSync(dirname(target), { recursive: true });
  writeDurably(dirname(target), basename(target), content, mode);
  chmodSync(target, mode);
}

/**
 * Reloads or restarts Caddy after its Caddyfile has changed from `before` to `after`.
 * @throws `service/not-started`
 */
export function reloadCaddy(before: string, after: string): void {
  // Restart if the admin address changed: a reload would call the new address, where nothing is listening yet.
  const verb = before.includes(ADMIN_LINE) === after.includes(ADMIN_LINE) ? 'reload-or-restart' : 'restart';
  const { problem } = trySystemCommand(['systemctl', isBlank(after) ? 'stop' : verb, 'caddy.service']);
  if (problem !== undefined) {
    const reason = `${problem}. Another web server may have port 80 or 443, or the user caddy may be unable to read a certificate`;
    throw systemServiceInstallErrors('not-started', { unit: 'caddy', reason });
  }
}

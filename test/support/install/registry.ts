/** An npm registry on loopback. It serves only the given packages, so an installation that needs others fails. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { readJson } from './lock.js';

export interface NpmRegistryPackage {
  manifest: { name: string; version: string };
  archive: Buffer;
}

/** Repacks an installed package as an uncompressed tar archive, which npm also accepts. */
export function packInstalledPackage(folder: string): NpmRegistryPackage {
  const archive = execFileSync('tar', ['-c', '-C', folder, '--transform', 's,^\\.,package,', '.'], {
    maxBuffer: 2 ** 29,
  });
  return { manifest: readJson(join(folder, 'package.json')), archive };
}

export async function startRegistry(packages: readonly NpmRegistryPackage[]): Promise<{ url: string; close(): void }> {
  const responses = new Map<string, Buffer | string>();
  const server = createServer((request, response) => {
    const body = responses.get(decodeURIComponent(request.url ?? ''));
    response.writeHead(body === undefined ? 404 : 200).end(body ?? '{}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const known = new Map<string, Record<string, object>>();
  // The last version listed for a package gets the `latest` tag.
  for (const { manifest, archive } of packages) {
    const { name, version } = manifest;
    const path = `/${name}/-/${version}.tgz`;
    const dist = { tarball: url + path, integrity: `sha512-${createHash('sha512').update(archive).digest('base64')}` };
    const versions = { ...known.get(name), [version]: { ...manifest, dist } };
    known.set(name, versions);
    responses.set(path, archive);
    responses.set(`/${name}`, JSON.stringify({ name, 'dist-tags': { latest: version }, versions }));
  }
  return { url, close: () => server.close().closeAllConnections() };
}

/** Runs a real single-member etcd cluster on loopback. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { eventually } from '../../bin/demo/waits.js';

/** Loopback address reserved for etcd, so that no other test can take a port found free. */
const ADDRESS = getLoopbackAddress(6, 1);

export interface RunningEtcd {
  url: string;
  stop(): Promise<void>;
}

async function freePorts(): Promise<number[]> {
  const servers = [0, 1].map(() => createServer().listen(0, ADDRESS));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

/**
 * Starts etcd. With `tls`, the server presents that certificate, and requires one from clients that `ca` has signed, by
 * default the same one.
 */
export async function startEtcd(
  folder: string,
  tls?: { cert: string; key: string; ca?: string },
  more: Record<string, boolean> = {},
): Promise<RunningEtcd> {
  const [clientPort, peerPort] = await freePorts();
  const url = `${tls ? 'https' : 'http'}://${ADDRESS}:${clientPort}`;
  const peerUrl = `http://${ADDRESS}:${peerPort}`;
  const flags = {
    'data-dir': join(folder, `etcd-${clientPort}`),
    'listen-client-urls': url,
    'advertise-client-urls': url,
    'listen-peer-urls': peerUrl,
    'initial-advertise-peer-urls': peerUrl,
    'initial-cluster': `default=${peerUrl}`,
    ...(tls && {
      'cert-file': tls.cert,
      'key-file': tls.key,
      'trusted-ca-file': tls.ca ?? tls.cert,
      'client-cert-auth': true,
    }),
    ...more,
  };
  const child = spawn(
    'etcd',
    Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
    { stdio: ['ignore', 'ignore', 'pipe'] },
  );
  let output = '';
  child.stderr.on('data', (part) => {
    output += part;
  });
  await once(child, 'spawn');
  const closed = once(child, 'close');
  const stop = async () => {
    child.kill('SIGKILL');
    await closed;
  };
  try {
    await eventually('etcd serves', 60_000, async () => output.includes('ready to serve client requests'));
  } catch (cause) {
    await stop();
    throw new Error(output, { cause });
  }
  return { url, stop };
}

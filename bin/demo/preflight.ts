/** Checks the demo's requirements before any process starts, and reports a missing one as a one-line error. */

import { accessSync, constants, existsSync, readdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { delimiter, join } from 'node:path';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { getLoopbackAddress } from './loopback.js';
import { BASEL_INSTITUTION, DEMO_COORDINATOR_ADDRESS, DEMO_INSTITUTIONS } from './network.js';

export const demoErrors = defineErrors('demo', {
  'port-taken': {
    kind: 'conflict',
    say: 'Port {port} of {address} is in use by another program.',
    mend: 'Stop that program (perhaps another demo), or choose another port: `npm run demo -- --port 9090`. `--port 0` picks free ports.',
  },
  'no-address': {
    kind: 'unavailable',
    say: 'This machine has no loopback address {address} ({reason}).',
    mend: 'Each demo process needs its own loopback address. On macOS, run `sudo ifconfig lo0 alias {address}`.',
  },
  'no-program': {
    kind: 'unavailable',
    say: "The program `{program}` is not installed, but the demo's tools need it.",
    mend: 'Install the system package that provides it (coreutils, grep or gawk).',
  },
  'not-empty': {
    kind: 'conflict',
    say: 'The folder {folder} is not empty.',
    mend: 'The demo needs an empty folder. Pass a new one with --data.',
  },
});

const PROGRAMS = ['sh', 'cat', 'head', 'wc', 'awk', 'sleep'];
/** Other loopback addresses that the demo uses, for short-lived nodes, uninvited peers and the simulated user. */
const MORE_ADDRESSES = [
  getLoopbackAddress(1, 14),
  getLoopbackAddress(1, 21),
  getLoopbackAddress(1, 22),
  getLoopbackAddress(1, 23),
  getLoopbackAddress(1, 31),
  getLoopbackAddress(2, 1),
];

/**
 * Verifies that the folder is empty and that the required programs, addresses and ports are available.
 * @throws `demo/*`
 */
export async function checkDemoRequirements(options: { folder: string | undefined; port: number }): Promise<void> {
  const { folder, port } = options;
  if (folder !== undefined && existsSync(folder) && readdirSync(folder).length > 0)
    throw demoErrors('not-empty', { folder });
  for (const program of PROGRAMS) if (!isInstalled(program)) throw demoErrors('no-program', { program });
  for (const address of [
    DEMO_COORDINATOR_ADDRESS,
    BASEL_INSTITUTION.address,
    ...Object.values(DEMO_INSTITUTIONS).map((place) => place.address),
  ])
    await tryToListen(address, port);
  for (const address of MORE_ADDRESSES) await tryToListen(address, 0);
}

function isInstalled(program: string): boolean {
  return (process.env.PATH ?? '').split(delimiter).some((folder) => {
    try {
      accessSync(join(folder, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

function tryToListen(address: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (cause: NodeJS.ErrnoException) => {
      if (cause.code === 'EADDRINUSE') reject(demoErrors('port-taken', { address, port }, { cause }));
      else reject(demoErrors('no-address', { address, reason: cause.code ?? cause.message }, { cause }));
    });
    server.listen(port, address, () => server.close(() => resolve()));
  });
}

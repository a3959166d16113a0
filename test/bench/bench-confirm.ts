/**
 * The cost of a write's wait for a second holder. A node and the coordinator run as processes, with a relay between
 * them that adds the round trip. The same node is measured with `replication.waitSeconds` at 0 and at its default.
 */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { killAllPrograms } from '../../bin/demo/processes.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { type BenchResultRow, BenchResults, percentile } from './rows.js';

const HOST = '127.0.0.1';
const ROUND_TRIPS_MS = [0, 150];
const CLIENTS = [1, 20];
const WAIT_SECONDS = 5;

interface ConfirmOptions {
  runs: number;
  /** Number of writes per client in one measurement. */
  writes: number;
  signal: AbortSignal;
}

export async function benchSecondHolderWait(options: ConfirmOptions): Promise<BenchResultRow[]> {
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-confirm-'));
  const link = { port: await freePort(), roundTripMs: 0 };
  const relay = createRelay(link);
  try {
    const network = new DemoNetwork({ folder, logLevel: 'warn', port: 0 });
    const address = (option: string, port: number) => ['--set', `${option}=["/ip4/${HOST}/tcp/${port}"]`];
    await network.startCoordinator([
      ...address('network.listen', link.port),
      ...address('network.announce', await listen(relay)),
    ]);
    const node = await network.startNode('home', DEMO_INSTITUTIONS.uppsala);
    await network.join('home');
    const user = new SimulatedUser(node.ready.url);
    await user.signUp('ada@example.org', 'ada', 'a password for the bench');
    const history = (await user.currentHistory()).id;
    let count = 0;
    const write = () => user.rename(history, `name ${count++}`);
    const measure = async (clients: number, value: number) => {
      await sendControlCommand(node.folder, 'option', { name: 'replication.waitSeconds', value });
      await write();
      return medianMs(write, clients, options);
    };
    // Warm up: the first requests to a process are slow.
    await measure(Math.max(...CLIENTS), WAIT_SECONDS);
    return await compare(link, measure, options.runs);
  } finally {
    await killAllPrograms();
    relay.close();
    await rm(folder, { recursive: true, force: true });
  }
}

async function compare(
  link: { roundTripMs: number },
  measure: (clients: number, waitSeconds: number) => Promise<number>,
  runs: number,
): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  for (const roundTripMs of ROUND_TRIPS_MS) {
    link.roundTripMs = roundTripMs;
    for (const clients of CLIENTS) {
      const name = `${roundTripMs} ms, ${clients} at once`;
      for (let run = 0; run < runs; run++) {
        const [without, waiting] = [await measure(clients, 0), await measure(clients, WAIT_SECONDS)];
        figures.add({ case: name, metric: 'no wait', value: without, unit: 'ms' });
        figures.add({ case: name, metric: 'wait', value: waiting, unit: 'ms' });
        figures.add({ case: name, metric: 'wait / no wait', value: waiting / without, unit: 'ratio' });
        if (roundTripMs === 0) continue;
        figures.add({
          case: name,
          metric: 'added / round trip',
          value: (waiting - without) / roundTripMs,
          unit: 'ratio',
        });
      }
    }
  }
  return figures.medians();
}

async function medianMs(
  write: () => Promise<void>,
  clients: number,
  { writes, signal }: ConfirmOptions,
): Promise<number> {
  const times: number[] = [];
  const client = async () => {
    for (let count = 0; count < writes; count++) {
      signal.throwIfAborted();
      const since = systemClock.monotonic();
      await write();
      times.push(systemClock.monotonic() - since);
    }
  };
  await Promise.all(Array.from({ length: clients }, client));
  return percentile(times, 0.5);
}

/**
 * Creates a TCP relay that adds latency. The delay must not decrease while connections are open, or data would be
 * reordered.
 */
function createRelay(link: { port: number; roundTripMs: number }): Server {
  const forward = (from: Socket, to: Socket) => {
    from.setNoDelay();
    from.on('data', (bytes) => {
      if (link.roundTripMs === 0) to.write(bytes);
      else systemClock.after(link.roundTripMs / 2, () => to.write(bytes));
    });
    for (const event of ['error', 'close']) from.on(event, () => to.destroy());
  };
  return createServer((near) => {
    const far = connect(link.port, HOST);
    forward(near, far);
    forward(far, near);
  });
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, HOST), 'listening');
  return (server.address() as AddressInfo).port;
}

async function freePort(): Promise<number> {
  const server = createServer();
  const port = await listen(server);
  await once(server.close(), 'close');
  return port;
}

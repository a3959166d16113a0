import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../../../bin/demo/loopback.js';
import { KeptPeerPorts } from '../../../../node/peers/kept-ports.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { createDefaultLibp2pHost } from '../../../../protocol/runtime/p2p/create-host.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { scratchFolder } from '../../../support/processes.js';

it('a host keeps its port across restarts, and keeps another if that is taken or the file is damaged', async () => {
  const scratch = scratchFolder();
  onTestFinished(() => scratch.remove());
  const [key, file] = [await NodeKey.generate(), join(scratch.path, 'ports.json')];
  const listen = [`/ip4/${getLoopbackAddress(1, 1)}/tcp/0`];
  const start = async () => {
    const keptPorts = new KeptPeerPorts({ logger: silentLogger }, file);
    const host = await createDefaultLibp2pHost(
      { key, gate: { admits: () => true }, check: undefined, log: silentLogger, clock: systemClock },
      { listen, keptPorts, announce: [], fastLane: true, gossip: false, dht: false },
    );
    onTestFinished(() => host.stop());
    await host.start();
    return { stop: () => host.stop(), address: host.addresses().join() };
  };
  writeFileSync(file, '{"damaged');
  const first = await start();
  await first.stop();
  const second = await start();
  expect(second.address).toBe(first.address);
  const copy = await start();
  expect(copy.address).not.toBe(first.address);
  await Promise.all([second.stop(), copy.stop()]);
  expect((await start()).address).toBe(copy.address);
});

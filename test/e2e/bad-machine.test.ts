/** How a node handles a full disk, a wrong clock, and messages that exceed their size limit. */

import { createHash, randomBytes } from 'node:crypto';
import { rmSync, statfsSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoCommandFailedError, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { joinCall } from '../../protocol/calls/join.js';
import { systemClock as clock, createTimeoutSignal } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { silentLogger as log } from '../../protocol/runtime/logging/logger.js';
import { createLibp2pHost } from '../../protocol/runtime/p2p/libp2p-host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { allowAllPeersGate } from '../../protocol/trust/gater.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { parseInvitation } from '../../protocol/trust/invitation.js';
import { FrameReader, writeFrame } from '../../protocol/wire/bulk.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../protocol/wire/limits.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { SmallDisks } from '../support/small-disk.js';
import {
  buildNodeStartArguments,
  eventually,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';
import { createDatasetFromUpload, tusCreate, tusOffset, tusSend } from '../support/tus.js';

const ADDRESS = getLoopbackAddress(3, 4);
const MiB = 2 ** 20;

const scratch = scratchFolder();
const disks = new SmallDisks();

afterEach(() => killAllPrograms());
afterAll(() => {
  disks.unmountAll();
  scratch.remove();
});

describe('a full disk', () => {
  const itWithDisk = it.skipIf(process.env.CI !== 'true' && !disks.canMount(join(scratch.path, 'trial')));

  itWithDisk('rejects uploads that do not fit, serves no partial data, and recovers when space is freed', async () => {
    const folder = join(scratch.path, 'disk');
    expect(disks.mount(folder, 96)).toBe(true);
    const { program, url } = await startStandaloneTestNode({
      folder,
      listen: ADDRESS,
      more: ['--set', `storage.minFreeBytes=${MiB}`],
    });
    const { visitor, history } = await signUpTestUser(url, 'ada');
    const earlier = await visitor.paste(history, 'from before\n');
    await visitor.waitForDataset(earlier.id);
    const bytes = randomBytes(4 * MiB);
    const begun = await tusCreate(visitor, bytes.length);
    expect(await tusSend(visitor, begun, 0, bytes.subarray(0, MiB))).toMatchObject({ status: 204 });

    const filler = join(folder, 'filler');
    const fillTo = (freeBytes: number) => {
      const { bavail, bsize } = statfsSync(folder);
      writeFileSync(filler, Buffer.alloc(Math.max(0, bavail * bsize - freeBytes)), { flag: 'a' });
    };
    fillTo(2 * MiB);
    // A new upload that cannot fit is rejected before any content is sent.
    const refused = await visitor.fetch('/api/upload/resumable_upload/', {
      method: 'POST',
      headers: { 'tus-resumable': '1.0.0', 'upload-length': String(20 * MiB), origin: url },
    });
    expect([refused.status, refused.body.toString()]).toEqual([507, expect.stringMatching(/space|disk/i)]);
    // An upload in progress is rejected midway, when the free space runs out.
    const cut = await tusSend(visitor, begun, MiB, bytes.subarray(MiB));
    expect([cut.status, cut.body.toString()]).toEqual([507, expect.stringMatching(/space|disk/i)]);
    fillTo(0);
    const before = await visitor.contents(history);
    const pasted = await visitor.paste(history, 'does not fit\n').then(
      () => 'accepted',
      (error: Error) => error.message,
    );
    expect(pasted).toMatch(/507 \{"err_msg":"[^"]*(full|space)/i);
    const early = await createDatasetFromUpload(visitor, history, begun).then(
      () => 'accepted',
      (error: Error) => error.message,
    );
    expect(early).toMatch(/: (4\d\d|507) \{"err_msg":"/);
    expect(await visitor.contents(history)).toEqual(before);
    expect((await visitor.download(earlier.id)).sha256).toBe(sha256('from before\n'));

    rmSync(filler);
    const offset = await tusOffset(visitor, begun);
    expect(offset).toBeGreaterThanOrEqual(MiB);
    expect(await tusSend(visitor, begun, offset, bytes.subarray(offset))).toMatchObject({ status: 204 });
    const id = await createDatasetFromUpload(visitor, history, begun);
    expect((await visitor.waitForDataset(id)).state).toBe('ok');
    expect((await visitor.download(id)).sha256).toBe(sha256(bytes));
    const later = await visitor.paste(history, 'fits again\n');
    expect((await visitor.waitForDataset(later.id)).state).toBe('ok');
    expect((await visitor.contents(history)).map(({ state }) => state)).toEqual(['ok', 'ok', 'ok']);
    expect((await program.stop()).code).toBe(0);
    disks.unmount(folder);
  });
});

describe('an oversized message', () => {
  it('on the control socket, in an HTTP header or on a peer stream closes only that connection or stream', async () => {
    const folder = join(scratch.path, 'limits');
    const { url, program } = await startStandaloneTestNode({ folder, listen: ADDRESS });
    const socket = connect(join(folder, 'control.sock'));
    socket.on('error', () => {});
    const closed = new Promise((resolve) => socket.once('close', resolve));
    socket.resume();
    socket.write('x'.repeat(200_000));
    await closed;
    expect(await sendControlCommand(folder, 'status', {})).toMatchObject({ network: null });

    const { hostname, port } = new URL(url);
    const http = connect(Number(port), hostname);
    http.write(`GET /api/version HTTP/1.1\r\nHost: x\r\nX-Long: ${'x'.repeat(20_000)}\r\n\r\n`);
    let response = '';
    for await (const chunk of http) response += chunk;
    expect(response).toMatch(/^HTTP\/1\.1 431 /);
    expect(response).toMatch(/\{"err_msg":"[^"]+","err_code":\d+\}$/);
    expect((await fetch(`${url}/api/version`)).status).toBe(200);
    await program.stop();

    const network = new DemoNetwork({ folder: join(scratch.path, 'limits-net'), logLevel: 'warn', port: 0 });
    const ready = await network.startCoordinator();
    const { coordinator } = parseInvitation(await network.invite('Anybody', undefined));
    const host = await createLibp2pHost(
      { key: await NodeKey.generate(), gate: allowAllPeersGate, check: undefined, log, clock },
      {
        listen: [`/ip4/${getLoopbackAddress(1, 23)}/tcp/0`],
        announce: [],
        keptPorts: undefined,
        gossip: false,
        dht: false,
      },
    );
    await host.start();
    try {
      await host.connect(coordinator, ready.lobby as string[], createTimeoutSignal(PROCESS_HANG_MS));
      const stream = await host.openStream(coordinator, LIBP2P_PROTOCOLS.join, createTimeoutSignal(PROCESS_HANG_MS));
      const reader = new FrameReader(stream);
      await writeFrame(stream, new Uint8Array(LIBP2P_PROTOCOL_LIMITS.join.messageBytesMax + 1)).catch(() => {});
      const reply = Buffer.from((await reader.readFrame(LIBP2P_PROTOCOL_LIMITS.join.messageBytesMax)) ?? []).toString(
        'utf8',
      );
      expect(reply).toContain('"wire/too-large"');
      stream.abort(new Error('seen'));
      const request = {
        network: 'demo',
        secret: randomBytes(32).toString('hex'),
        version: packageVersion(),
        addresses: [],
        publicUrl: null,
      };
      await expect(
        callPeer(host, coordinator, joinCall, request, createTimeoutSignal(PROCESS_HANG_MS)),
      ).rejects.toMatchObject({
        code: 'join/unknown-invitation',
      });
    } finally {
      await host.stop();
    }
    expect((await network.coordinator?.stop())?.code).toBe(0);
  });
});

describe('a clock that is off by more than 60 s', () => {
  /** Returns Node.js flags that shift `Date.now` by `seconds` before the program loads. */
  const clockOffsetFlags = (seconds: number) => [
    '--import',
    `data:text/javascript,const now = Date.now; Date.now = () => now() + ${seconds * 1000};`,
  ];

  it('gets a node rejected with the reason, at join and at a later start, until it is corrected', async () => {
    const network = new DemoNetwork({ folder: join(scratch.path, 'clock'), logLevel: 'warn', port: 0 });
    await network.startCoordinator();
    const folder = network.folderOf('late');
    const start = async (seconds: number) => {
      const more = ['--set', `network.listen=["/ip4/${getLoopbackAddress(3, 4)}/tcp/0"]`, '--name', 'Late Institute'];
      const args = buildNodeStartArguments({ folder, listen: ADDRESS, more });
      const program = spawnProgram('galaxy-node', args, { nodeFlags: seconds === 0 ? [] : clockOffsetFlags(seconds) });
      await program.ready;
      return program;
    };
    const line = await network.invite('Late Institute', undefined);
    const joinNetwork = () => runJsonCommand('galaxy-node', ['join', line, '--data', folder]);
    const state = async () =>
      ((await sendControlCommand(folder, 'status', {})) as { network: { registered: boolean; problem: string } | null })
        .network;

    const wrong = await start(120);
    const error = await joinNetwork().then(
      () => undefined,
      (reason: unknown) => reason,
    );
    expect(error).toBeInstanceOf(DemoCommandFailedError);
    expect((error as DemoCommandFailedError).message).toMatch(/clock.* (119|120|121) s/i);
    expect(await state()).toBeNull();
    await wrong.stop();

    const right = await start(0);
    expect(await joinNetwork()).toMatchObject({ name: 'Late Institute', running: true });
    await right.stop();

    const wrongAgain = await start(-90);
    await eventually('the node reports the clock offset', async () =>
      /clock.* (89|90|91) s/i.test((await state())?.problem ?? ''),
    );
    expect(await state()).toMatchObject({ registered: false });
    expect((await network.peers()).find(({ name }) => name === 'Late Institute')?.presence).not.toBe('alive');
    await wrongAgain.stop();

    await start(30);
    await eventually('the node is registered', async () => (await state())?.registered === true);
  });
});

function sha256(bytes: Buffer | string): string {
  return createHash('sha256').update(bytes).digest('hex');
}

/** Tests which transfers measure the speed of a link. */
import { expect, it, onTestFinished } from 'vitest';
import { generateTestBytes, MiB, putTestBlob } from '../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture } from '../../../fixtures/protocol/blobs/transfer-fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

async function setUp() {
  const clock = new ManualClock();
  const net = new TransferFixture(clock);
  onTestFinished(() => net.remove());
  const [home, peer] = [await net.node('home'), await net.node('peer')];
  const { blob } = await putTestBlob(home.blobs, generateTestBytes(3 * MiB), MiB);
  return { clock, home, peer, blob };
}

it('a push reports the bytes that it sent, and none for a blob that the peer has', async () => {
  const { home, blob } = await setUp();
  await home.push('peer', [blob]);
  await home.push('peer', [blob]);
  expect(home.measured.map(({ peer, bytes }) => [peer, Math.round(bytes / MiB)])).toEqual([
    ['peer', 3],
    ['peer', 0],
  ]);
});

it('a push that waits for the bandwidth limit reports nothing', async () => {
  const { clock, home, blob } = await setUp();
  home.pace = async () => clock.advance(10);
  expect(await home.push('peer', [blob])).toMatchObject([{ held: true, sent: true }]);
  expect(home.measured).toEqual([]);
});

it('a fetch reports the bytes of its source and the time that they took', async () => {
  const { clock, home, peer, blob } = await setUp();
  home.access.mayServe = () => {
    clock.advance(40);
    return { allowed: true };
  };
  await peer.fetcher.fetch({ id: blob, sources: [{ peer: 'home' }] });
  await peer.fetcher.stop();
  expect(peer.measured).toEqual([{ peer: 'home', bytes: 3 * MiB, ms: 40 }]);
});

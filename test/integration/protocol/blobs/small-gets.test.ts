import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { PeerAccessPolicy, type PeerAccessPolicyDeps } from '../../../../node/peers/peer-rights.js';
import type { BlobRef } from '../../../../protocol/blobs/blob.js';
import { fetchBlobsConcurrently } from '../../../../protocol/blobs/fetch-many.js';
import { BlobPlacementRules, type BlobPlacementRulesDeps } from '../../../../protocol/placement/blob-rules.js';
import {
  BLOB_FETCH_HEDGE_DELAY_MS,
  PIPELINE_ELIGIBLE_BLOB_BYTES_MAX,
  SMALL_BLOB_STREAMS_PER_SOURCE_MAX,
} from '../../../../protocol/wire/limits.js';
import { generateTestBytes, MiB, putTestBlob, readStreamToBuffer } from '../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture, type TransferNode } from '../../../fixtures/protocol/blobs/transfer-fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { ManualClock } from '../../../support/manual-clock.js';

const FILES = Array.from({ length: 80 }, (_, index) => Buffer.from(`file ${index};`.repeat(index)));
let clock: ManualClock;
let net: TransferFixture;
let local: TransferNode;

beforeEach(async () => {
  clock = new ManualClock();
  net = new TransferFixture(clock);
  local = await net.node('here');
});
afterEach(() => net.remove());

async function holder(name: string, files: readonly Uint8Array[] = FILES) {
  const node = await net.node(name);
  return { node, refs: await Promise.all(files.map((bytes) => putTestBlob(node.blobs, bytes, MiB))) };
}

function fetchAll(refs: readonly BlobRef[], ...peers: string[]): Promise<void> {
  const sources = peers.map((peer) => ({ peer }));
  return fetchBlobsConcurrently(refs, undefined, ({ blob, size }, signal) =>
    local.fetcher.fetch({ id: blob, sizeHint: size, sources }, signal),
  );
}

async function expectStored(refs: readonly BlobRef[], files: readonly Uint8Array[] = FILES): Promise<void> {
  for (const [index, { blob }] of refs.entries()) {
    expect(Buffer.compare(await readStreamToBuffer(local.blobs.read(blob)), files[index] as Uint8Array)).toBe(0);
  }
}

it('pipelines all requests on a few streams, and replaces a source that does not respond', async () => {
  const { refs } = await holder('good');
  const silent = await net.node('silent');
  let answer = () => {};
  const answered = new Promise<void>((resolve) => {
    answer = resolve;
  });
  silent.access.mayServe = () => answered.then(() => ({ allowed: true }));
  let sent = '';
  net.network.onTheWire('here', 'silent', (bytes) => {
    sent += Buffer.from(bytes).toString('latin1');
    return bytes;
  });
  const opened = vi.spyOn(local.host, 'openStream');
  const fetching = fetchAll(refs, 'silent', 'good');
  await vi.waitFor(() => expect(refs.filter(({ blob }) => !sent.includes(blob))).toEqual([]), HANG_MS);
  expect(opened).toHaveBeenCalledTimes(SMALL_BLOB_STREAMS_PER_SOURCE_MAX);
  clock.advance(BLOB_FETCH_HEDGE_DELAY_MS);
  await fetching.finally(answer);
  await expectStored(refs);
});

it('fetches files from the next source when one lacks or corrupts them', async () => {
  const { refs } = await holder('good');
  await holder('poor', FILES.slice(20, 40));
  net.network.onTheWire('poor', 'here', (bytes) =>
    Buffer.from(Buffer.from(bytes).toString('latin1').replace('file 30;', 'evil 30;'), 'latin1'),
  );
  await fetchAll(refs, 'absent', 'poor', 'good');
  await expectStored(refs);
  expect(local.wrong).toEqual([{ peer: 'poor', id: refs[30]?.blob, chunk: 0 }]);
});

it('a wrong size hint affects neither that file nor the following ones', async () => {
  const files = [2 * MiB + 1, PIPELINE_ELIGIBLE_BLOB_BYTES_MAX + 1, PIPELINE_ELIGIBLE_BLOB_BYTES_MAX, 0, 7].map(
    (size) => generateTestBytes(size),
  );
  const { refs } = await holder('good', files);
  await fetchAll(
    refs.map(({ blob }) => ({ blob, size: 1 })),
    'good',
  );
  await expectStored(refs, files);
});

it('fails the batch when no source has one of the files', async () => {
  const { refs } = await holder('unasked', FILES.slice(0, 3));
  await holder('poor', FILES.slice(0, 2));
  await expect(fetchAll(refs, 'poor')).rejects.toMatchObject({ code: 'blobs/unavailable' });
});

it('batches the owner lookups for an offer from an unlisted host, and decides on each file separately', async () => {
  const { node, refs } = await holder('unlisted');
  const ids = refs.map(({ blob }) => blob);
  const allowed = ids.filter((_, index) => index % 3 === 0);
  const askOwners = vi.fn(async (blobs: string[]) =>
    blobs.map((blob) => [{ account: allowed.includes(blob) ? 'Lyon' : 'Delft' }]),
  );
  const policy = { factsOf: ({ account }: { account: string }) => ({ institution: account }), mayPlace: () => true };
  const blobRules = new BlobPlacementRules({
    policy,
    store: { iterate: () => [] },
    askOwners,
    producersOf: undefined,
  } as unknown as BlobPlacementRulesDeps);
  const deps = {
    peers: { nameOf: () => 'Porto' },
    gate: { refusal: () => undefined },
    placement: { policy, blobRules },
  };
  local.access = new PeerAccessPolicy(deps as unknown as PeerAccessPolicyDeps, { mayHoldFrom: ['Lyon'] }).toBlobs();
  await node.push('here', ids);
  expect(ids.filter((id) => local.blobs.has(id))).toEqual(allowed);
  expect(askOwners.mock.calls.length).toBeLessThan(ids.length / 10);
});

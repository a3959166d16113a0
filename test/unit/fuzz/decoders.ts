/**
 * Every function that reads what came from a peer, a token or a file from elsewhere, each with a valid message to begin
 * from. Calls and conversations are not here: they are found by themselves (calls.ts).
 */

import { createHash } from 'node:crypto';
import { Sessions as NetworkSessions } from '../../../coordinator/directory/sessions.js';
import { verifyReceipt } from '../../../coordinator/drains/receipts.js';
import { cookiesForNode } from '../../../coordinator/http/request-kind.js';
import { whose } from '../../../coordinator/http/whose.js';
import { ReachabilityCheck } from '../../../coordinator/peers/reachability.js';
import { PasswordLinks } from '../../../node/accounts/auth/password-links.js';
import { Sessions } from '../../../node/accounts/auth/session.js';
import { readFound } from '../../../node/jobs/outputs/found.js';
import { readReceipt } from '../../../node/network/drain/receipt.js';
import { alone } from '../../../node/network/neighbours.js';
import type { JobOutcome } from '../../../protocol/account/entries.js';
import { ENTRIES, type EntryType } from '../../../protocol/account/entries.js';
import { Bitmap } from '../../../protocol/blobs/bitmap.js';
import {
  encodeConfirm,
  encodeGetReply,
  encodeHaveReply,
  encodeOfferReply,
  encodeRequest,
  readConfirm,
  readGetReply,
  readHaveReply,
  readOfferReply,
  readPiece,
  readRequest,
} from '../../../protocol/blobs/frames.js';
import { encodeManifest, manifestId, parseManifest, verifyManifest } from '../../../protocol/blobs/manifest.js';
import { foldInto } from '../../../protocol/log/fold.js';
import { toPlain } from '../../../protocol/log/merge.js';
import { checkRun, settleRun } from '../../../protocol/log/run-check.js';
import { chainHash, encodeEntry, headerHash, toHex } from '../../../protocol/log/segment.js';
import { createSegmentTrust } from '../../../protocol/log/segment-trust.js';
import {
  type Change,
  decodeChange,
  encodeChange,
  openAnnouncement,
} from '../../../protocol/membership/announcement.js';
import { judgeDigest } from '../../../protocol/membership/heartbeat.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { checkCredential } from '../../../protocol/trust/credential.js';
import { checkSegmentLease } from '../../../protocol/trust/guest-lease.js';
import { NodeKey, verifySignature } from '../../../protocol/trust/identity.js';
import { parseInvitation } from '../../../protocol/trust/invitation.js';
import { checkLeaseFor } from '../../../protocol/trust/lease.js';
import { checkRevocation } from '../../../protocol/trust/revocation.js';
import { signToken } from '../../../protocol/trust/signed.js';
import { checkTicket, nonceHash } from '../../../protocol/trust/ticket.js';
import { openWayBack } from '../../../protocol/trust/way-back.js';
import { checkWitness } from '../../../protocol/trust/witness.js';
import { encodeFrame, FrameReader } from '../../../protocol/wire/bulk.js';
import { BlobPiece } from '../../../protocol/wire/messages/blob.pb.js';
import { HandClock, MemoryStore, seededRandom } from '../wire/fixture.js';
import { type Chance, changedBytes, changedJson, type Json, jsonText, textOf } from './chance.js';
import { type Known, sampleOf } from './samples.js';

export interface Decoder {
  /** `file#function`, or the file alone where the function is private. */
  covers: readonly string[];
  /** A message as a well-meaning peer sends it. */
  valid(chance: Chance): Uint8Array;
  /** Changed with a sense for what it is; bytes are changed blindly anyway. */
  changed?(chance: Chance): Uint8Array;
  /** Undefined counts as a refusal. */
  decode(message: Uint8Array): unknown;
}

const seeded = (digit: number) => NodeKey.fromSeed(new Uint8Array(32).fill(digit));
export const coordinator = await seeded(1);
export const node = await seeded(2);
const stranger = await seeded(3);

export const NOW = 1_760_000_000_000;
export const ACCOUNT = '00000000000000a1';
const WRITER = '00000000000000b1';
const NONCE = 'e'.repeat(32);
const NETWORK = 'lab';
const BLOB = manifestId(encodeManifest(0, new Uint8Array()));

export const known: Known = {
  texts: [
    node.peerId,
    'https://galaxy.example.org',
    `${ACCOUNT}/0000000000000001/${WRITER}`,
    '018f3e2a-7b1c-4d5e-8f90-123456789abc',
    BLOB,
  ],
};

const clock = new HandClock(NOW);
const trusted = { network: NETWORK, coordinator: coordinator.peerId };
const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');

/** A token: its payload changed and signed again by whom it is believed, its head changed, or its text. */
function token(
  kind: string,
  covers: readonly string[],
  payload: () => Json,
  open: (token: string) => unknown,
  options: { signer?: NodeKey; prefix?: string } = {},
): Decoder {
  const { signer = coordinator, prefix = '' } = options;
  const signed = (of: Json) => Buffer.from(prefix + signToken(signer, kind, of as object));
  return {
    covers,
    valid: () => signed(payload()),
    changed(chance) {
      if (chance.below(4) === 0) {
        const [head = '', ...rest] = textOf(signed(payload())).slice(prefix.length).split('.');
        const changed = changedJson(JSON.parse(Buffer.from(head, 'base64url').toString()) as Json, chance);
        return Buffer.from([`${prefix}${Buffer.from(jsonText(changed)).toString('base64url')}`, ...rest].join('.'));
      }
      const value = changedJson(payload(), chance);
      const text = jsonText(value);
      // Longer tokens are refused unread, and `signToken` makes none.
      if (text.length > 40_000) return Buffer.from(text);
      const header = Buffer.from(`{"alg":"EdDSA","typ":"galaxy-${kind}","kid":"${signer.peerId}"}`);
      const body = `${header.toString('base64url')}.${Buffer.from(text).toString('base64url')}`;
      return Buffer.from(`${prefix}${body}.${Buffer.from(signer.sign(Buffer.from(body))).toString('base64url')}`);
    },
    decode: (message) => open(textOf(message)),
  };
}

const credential = { peerId: node.peerId, name: 'Uppsala', nodeNumber: 3, location: { lat: 59.8, lon: 17.6 } };
const inTime = { issuedAt: NOW, expiresAt: NOW + 60_000 };
const lease = { account: ACCOUNT, epoch: 1, node: node.peerId, issuedAt: NOW };
const announced = {
  ...{ network: NETWORK, boot: 3, refutation: 0, sequence: 1, state: 'serving', publicUrl: null },
  ...{ addresses: ['/ip4/127.0.0.1/tcp/4070'], capacityBytes: 1e9, freeBytes: 1e9, version: '0.1.0' },
};
const receipt = {
  ...{ number: 1, network: NETWORK, node: node.peerId, name: 'Uppsala', location: null, boot: 4 },
  ...{ accounts: 1, blobs: 2, bytes: 3, copiesAsked: 2, copiesLeast: 2, root: 'a'.repeat(64) },
  ...{ holders: [{ peerId: coordinator.peerId, name: 'x', domain: 'y' }], sampled: 0, issuedAt: NOW },
};

const segmentTrust = createSegmentTrust({ signer: node, coordinator: () => coordinator.peerId });
const segment = { account: ACCOUNT, epoch: 1, writer: WRITER };

const networkSessions = new NetworkSessions(
  {
    store: new MemoryStore(),
    clock,
    random: seededRandom(),
    signer: coordinator,
    directory: { byId: async (account) => ({ account, sessionsAfter: 0 }) as never },
  },
  { sessionDays: 30 },
);
const nodeTrust = () => ({ issuers: [node.peerId], coordinator: coordinator.peerId, admits: () => true });
const sessions = new Sessions(
  { clock, random: seededRandom(), signer: node, leases: { current: () => undefined }, trust: nodeTrust },
  { sessionHours: 12 },
);
const links = new PasswordLinks({
  accounts: {
    isHome: () => true,
    record: async () => ({ passwordHash: 'x', deleted: false }) as never,
    changePassword: async () => undefined as never,
    signedIn: async () => ({ account: ACCOUNT }) as never,
    byLogin: async () => undefined,
  },
  mail: { isOn: false, send: async () => {} } as never,
  ...{ leases: { current: () => undefined }, signer: node, trust: nodeTrust, elsewhere: () => alone.accountCalls },
  ...{ url: () => 'https://galaxy.example.org', clock, log: silentLogger },
});

const tokens: Decoder[] = [
  token(
    'credential',
    ['protocol/trust/credential.ts#checkCredential'],
    () => ({ ...credential, ...inTime, network: NETWORK }),
    (text) => checkCredential(text, trusted),
  ),
  token(
    'revocation',
    ['protocol/trust/revocation.ts#checkRevocation'],
    () => ({ network: NETWORK, number: 7, peerId: node.peerId, name: 'Uppsala', reason: 'gone', issuedAt: NOW }),
    (text) => checkRevocation(text, trusted),
  ),
  token(
    'witness',
    ['protocol/trust/witness.ts#checkWitness'],
    () => ({ network: NETWORK, term: 1, nonce: 'f'.repeat(32), mark: 5, nodeNumber: 9 }),
    (text) => checkWitness(text, trusted),
  ),
  token(
    'announcement',
    ['protocol/membership/announcement.ts#openAnnouncement'],
    () => announced,
    (text) => openAnnouncement(text, NETWORK),
    { signer: node },
  ),
  token(
    'lease',
    ['protocol/trust/lease.ts#checkLease', 'protocol/trust/lease.ts#checkLeaseFor'],
    () => lease,
    (text) => checkLeaseFor(text, { account: ACCOUNT, node: node.peerId, coordinator: coordinator.peerId }),
  ),
  token(
    'guest-lease',
    ['protocol/trust/guest-lease.ts#checkSegmentLease'],
    () => ({
      lease: signToken(coordinator, 'lease', lease),
      credential: signToken(coordinator, 'credential', { ...credential, ...inTime, network: NETWORK }),
    }),
    (text) => checkSegmentLease(text, trusted),
    { signer: node },
  ),
  token(
    'head',
    ['protocol/log/segment-trust.ts'],
    () => ({ ...segment, seq: 1, hash: 'a'.repeat(64) }),
    (text) => segmentTrust.openHead(text),
    { signer: node },
  ),
  token(
    'invitation',
    ['protocol/trust/invitation.ts#parseInvitation'],
    () => ({
      ...{ network: NETWORK, coordinator: coordinator.peerId, lobby: ['/ip4/127.0.0.1/tcp/4071'] },
      ...{ secret: 'a'.repeat(32), name: 'Uppsala', location: null, expiresAt: NOW },
    }),
    parseInvitation,
    { prefix: 'galaxy-invite:' },
  ),
  token(
    'ticket',
    ['protocol/trust/ticket.ts#checkTicket'],
    () => ({ id: 'a'.repeat(32), account: ACCOUNT, node: node.peerId, nonceHash: nonceHash(NONCE), ...inTime }),
    (text) =>
      checkTicket(text, { issuedBy: (by) => by === coordinator.peerId, node: node.peerId, nonce: NONCE, now: NOW }),
  ),
  token(
    'way-back',
    ['protocol/trust/way-back.ts#openWayBack'],
    () => ({ url: 'https://galaxy.example.org/', expiresAt: NOW + 60_000 }),
    (text) => openWayBack(text, NOW),
    { signer: node },
  ),
  token(
    'receipt',
    ['coordinator/drains/receipts.ts#verifyReceipt'],
    () => receipt,
    (text) => verifyReceipt(text, coordinator.peerId),
  ),
  token(
    'receipt',
    ['node/network/drain/receipt.ts#readReceipt'],
    () => receipt,
    (text) => readReceipt(text, { coordinator: coordinator.peerId, node: node.peerId, root: receipt.root, boot: 4 }),
  ),
  token(
    'network-session',
    ['coordinator/directory/sessions.ts', 'coordinator/http/whose.ts', 'protocol/trust/opened-tokens.ts'],
    () => ({ id: 'a'.repeat(32), account: ACCOUNT, ...inTime }),
    async (text) => {
      const directory = { byId: async () => undefined, byKeyHash: async () => undefined, find: async () => undefined };
      const facts = { method: 'GET', url: '/', headers: { cookie: text } };
      const found = await whose(
        { directory: { ...directory, isKeyRevoked: async () => false }, sessions: networkSessions },
        facts,
        text,
      );
      return found.account;
    },
  ),
  token(
    'session',
    ['node/accounts/auth/session.ts'],
    () => ({ account: ACCOUNT, id: 'a'.repeat(16), csrf: 'b'.repeat(32), ...inTime }),
    (text) => sessions.open(text),
    { signer: node },
  ),
  token(
    'new-password',
    ['node/accounts/auth/password-links.ts'],
    () => ({ account: ACCOUNT, replaces: sha256('replaces x').slice(0, 32), until: NOW + 1 }),
    (text) => links.choose(text, 'a new password'),
    { signer: node },
  ),
  {
    ...token(
      'reachability',
      ['coordinator/peers/reachability.ts'],
      () => ({ nonce: '' }),
      () => undefined,
    ),
    valid: () => Buffer.from(''),
    async decode(message) {
      const fetched = async (target: string | URL | Request) => {
        const nonce = new URL(String(target)).searchParams.get('nonce');
        const answer = message.length === 0 ? JSON.stringify(signToken(node, 'reachability', { nonce })) : message;
        return new Response(answer as Uint8Array<ArrayBuffer>);
      };
      const check = new ReachabilityCheck({ clock, random: seededRandom(), fetch: fetched }, { allowPlainHttp: false });
      const { verified } = await check.url('https://galaxy.example.org', node.peerId);
      return verified ? true : undefined;
    },
  },
];

/** What a frame of `/galaxy/blob/1` says, and what reads it. */
function frame(name: string, valid: (chance: Chance) => Uint8Array, read: (reader: FrameReader) => Promise<unknown>) {
  return {
    covers: [`protocol/blobs/frames.ts#${name}`],
    valid: (chance: Chance) => encodeFrame(valid(chance)),
    // The length fits, so that what is inside is looked at.
    changed: (chance: Chance) => encodeFrame(changedBytes(valid(chance), chance)),
    decode: (message: Uint8Array) => read(new FrameReader(streamOf(message))),
  } satisfies Decoder;
}

const refusal = { code: 'blobs/no-space', reason: 'full' };
const manifestOf = (chunks: number, chance: Chance) =>
  encodeManifest(Math.max(0, chunks * 2 ** 20 - 5), chance.bytes(chunks * 32));

const blobs: Decoder[] = [
  frame(
    'readRequest',
    (chance) =>
      encodeRequest(
        chance.pick([
          { kind: 'have', ids: [BLOB, BLOB] },
          { kind: 'get', id: BLOB, manifest: true, start: 0, count: 2 },
          { kind: 'offer', items: [{ id: BLOB, size: 0, manifest: manifestOf(0, chance) }] },
          { kind: 'offer', items: [{ id: BLOB, size: 7_000_000, manifest: undefined }] },
        ]),
      ),
    readRequest,
  ),
  frame(
    'readOfferReply',
    () =>
      encodeOfferReply('a'.repeat(32), [
        { kind: 'held' },
        { kind: 'refused', refusal },
        { kind: 'missing', missing: Bitmap.of(9, [1, 8]) },
      ]),
    (reader) => readOfferReply(reader, [5, 5, 9 * 2 ** 20]),
  ),
  frame('readPiece', () => BlobPiece.encode({ item: 1, chunk: 3, givenUp: refusal }), readPiece),
  frame('readConfirm', () => encodeConfirm([{ item: 1 }, { item: 2, failure: refusal }]), readConfirm),
  frame(
    'readGetReply',
    () => encodeGetReply({ size: 100, count: 1 }),
    (reader) => readGetReply(reader, 16),
  ),
  frame(
    'readHaveReply',
    () => encodeHaveReply('a'.repeat(32), Bitmap.of(20, [3])),
    (reader) => readHaveReply(reader, 20),
  ),
  {
    covers: ['protocol/blobs/manifest.ts#parseManifest', 'protocol/blobs/manifest.ts#verifyManifest'],
    valid: (chance) => manifestOf(chance.below(5), chance),
    decode(message) {
      const parsed = parseManifest(message);
      verifyManifest(manifestId(message), message);
      return parsed;
    },
  },
];

const leaseToken = signToken(coordinator, 'lease', lease);

/** A run of one entry, whose bytes come from a writer that may sign whatever it likes. */
async function takenRun(entry: Uint8Array): Promise<unknown> {
  const header = { key: segment, lease: leaseToken, base: {} };
  const head = segmentTrust.signHead({ ...segment, seq: 1, hash: toHex(chainHash(headerHash(header), entry)) });
  const offered = checkRun(segmentTrust, { ...header, from: 1, entries: [entry], head });
  const none = async () => ({ hash: new Uint8Array(), time: '' });
  const { refused, fresh } = await settleRun(offered, undefined, { isOwn: false, entry: none });
  if (refused !== undefined) throw refused;
  const records = new Map();
  for (const { entry: one } of fresh) foldInto(records, one);
  return [...records.values()].map(toPlain);
}

function entryBytes(type: string, payload: Uint8Array): Uint8Array {
  return encodeEntry({ seq: 1, time: '0199c82cc0000000', type, version: 1 }, payload);
}

function sampleEntry(chance: Chance): { type: EntryType; payload: Json } {
  const type = chance.pick(Object.keys(ENTRIES) as EntryType[]);
  return { type, payload: sampleOf(ENTRIES[type].schema, chance, known) };
}

const log: Decoder[] = [
  {
    covers: [
      'protocol/log/segment.ts#decodeEntry',
      'protocol/log/run-check.ts#checkRun',
      'protocol/log/hybrid-clock.ts#parseHybridTime',
    ],
    valid(chance) {
      const { type, payload } = sampleEntry(chance);
      return entryBytes(type, Buffer.from(jsonText(payload)));
    },
    changed(chance) {
      const { type, payload } = sampleEntry(chance);
      return entryBytes(type, Buffer.from(jsonText(changedJson(payload, chance))));
    },
    decode: takenRun,
  },
];

const digest = {
  ...{ peerId: node.peerId, boot: 2, sequence: 9, state: 'serving', publicUrl: null, location: null },
  ...{ slots: 4, queued: 0, running: 1, freeBytes: 10, replicationLag: { bytes: 0, ageMs: 0 }, version: '0.1.0' },
  ...{ hearsCoordinator: true, sentAt: NOW },
};

const changeOf = (chance: Chance): Change =>
  chance.pick<Change>([
    { announcement: signToken(node, 'announcement', announced) },
    { accusation: { peer: node.peerId, boot: 3, refutation: 0, cause: 'silent', isDead: false } },
  ]);

const others: Decoder[] = [
  {
    covers: ['protocol/membership/heartbeat.ts#decodeDigest', 'protocol/membership/heartbeat.ts#judgeDigest'],
    valid: () => Buffer.from(JSON.stringify(digest)),
    changed: (chance) => Buffer.from(jsonText(changedJson(digest, chance))),
    decode(message) {
      const found = judgeDigest(node.peerId, message, { admits: () => true, last: () => undefined, now: NOW });
      return found.verdict === 'accept' ? found.digest : undefined;
    },
  },
  {
    covers: ['protocol/membership/announcement.ts#decodeChange'],
    valid: (chance) => encodeChange(changeOf(chance)),
    changed: (chance) => Buffer.from(jsonText(changedJson(changeOf(chance) as Json, chance))),
    decode: decodeChange,
  },
  {
    covers: ['node/jobs/outputs/found.ts#readFound'],
    valid: () => Buffer.from('{"version":1,"datasets":[],"collections":{},"files":{"out":[]},"said":{}}'),
    changed: (chance) =>
      Buffer.from(
        jsonText(changedJson({ version: 1, datasets: [], collections: { a: [] }, files: {}, said: {} }, chance)),
      ),
    decode: (message) =>
      readFound(
        {
          read: async function* () {
            yield message;
          },
        },
        { found: { blob: BLOB, size: message.length } } as Pick<JobOutcome, 'found'>,
      ),
  },
  {
    covers: ['coordinator/http/request-kind.ts#cookiesForNode'],
    valid: () => Buffer.from('galaxy_network=x; galaxysession=y; a=b'),
    decode: (message) => cookiesForNode(textOf(message)),
  },
  {
    covers: ['protocol/trust/identity.ts#verifySignature'],
    valid: () => Buffer.from(node.peerId),
    decode: (message) => (verifySignature(textOf(message), message, node.sign(message)) ? true : undefined),
  },
];

export const DECODERS: readonly Decoder[] = [...tokens, ...blobs, ...log, ...others];

/** A stream that has these bytes and then ends. */
export function streamOf(bytes: Uint8Array) {
  return {
    ...{ remotePeer: stranger.peerId, protocol: '/galaxy/test/1', closed: false },
    async *source() {
      yield bytes;
    },
    write: async () => {},
    closeWrite: async () => {},
    abort: () => {},
  };
}

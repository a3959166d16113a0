/**
 * A bound for everything that a peer or a client can make grow, and the deadline of every wait. A protocol without an
 * entry here does not compile. Sizes in bytes, times in milliseconds.
 */

export const PROTOCOLS = {
  join: '/galaxy/join/1',
  members: '/galaxy/members/1',
  register: '/galaxy/register/1',
  directory: '/galaxy/directory/1',
  log: '/galaxy/log/1',
  blob: '/galaxy/blob/1',
  lane: '/galaxy/lane/1',
  http: '/galaxy/http/1',
  handover: '/galaxy/handover/1',
  account: '/galaxy/account/1',
  catalog: '/galaxy/catalog/1',
  sharing: '/galaxy/sharing/1',
  deletion: '/galaxy/deletion/1',
  placement: '/galaxy/placement/1',
  detour: '/galaxy/detour/1',
  bundles: '/galaxy/bundles/1',
  lending: '/galaxy/lending/1',
  standby: '/galaxy/standby/1',
} as const;

export type ProtocolName = keyof typeof PROTOCOLS;

export interface ProtocolLimits {
  /** One framed message. */
  messageBytesMax: number;
  inboundStreamsMax: number;
  outboundStreamsMax: number;
  /** One call, or one step of a conversation. */
  deadlineMs: number;
  /** Calls one peer may make in a minute; past it `wire/too-many`. */
  callsPerMinuteMax: number;
}

const KiB = 1024;
const MiB = 1024 * KiB;

export const LIMITS: Record<ProtocolName, ProtocolLimits> = {
  join: {
    messageBytesMax: 64 * KiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 4,
    deadlineMs: 15_000,
    callsPerMinuteMax: 30,
  },
  members: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 64,
    outboundStreamsMax: 64,
    deadlineMs: 10_000,
    callsPerMinuteMax: 120,
  },
  register: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 8,
    outboundStreamsMax: 2,
    deadlineMs: 10_000,
    callsPerMinuteMax: 60,
  },
  directory: {
    messageBytesMax: 256 * KiB,
    inboundStreamsMax: 256,
    outboundStreamsMax: 64,
    deadlineMs: 10_000,
    callsPerMinuteMax: 60_000,
  },
  log: {
    messageBytesMax: 4 * MiB,
    inboundStreamsMax: 64,
    outboundStreamsMax: 64,
    deadlineMs: 30_000,
    callsPerMinuteMax: 60_000,
  },
  blob: {
    messageBytesMax: 8 * MiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 32,
    deadlineMs: 60_000,
    callsPerMinuteMax: 60_000,
  },
  lane: {
    messageBytesMax: 32 * KiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 32,
    deadlineMs: 10_000,
    callsPerMinuteMax: 6_000,
  },
  http: {
    messageBytesMax: 64 * KiB,
    inboundStreamsMax: 512,
    outboundStreamsMax: 512,
    deadlineMs: 60_000,
    callsPerMinuteMax: 600_000,
  },
  handover: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 8,
    outboundStreamsMax: 8,
    deadlineMs: 60_000,
    callsPerMinuteMax: 6_000,
  },
  account: {
    messageBytesMax: 64 * KiB,
    inboundStreamsMax: 8,
    outboundStreamsMax: 8,
    deadlineMs: 15_000,
    callsPerMinuteMax: 600,
  },
  catalog: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 16,
    outboundStreamsMax: 8,
    deadlineMs: 10_000,
    callsPerMinuteMax: 6_000,
  },
  sharing: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 16,
    deadlineMs: 10_000,
    callsPerMinuteMax: 60_000,
  },
  deletion: {
    messageBytesMax: 512 * KiB,
    inboundStreamsMax: 8,
    outboundStreamsMax: 4,
    deadlineMs: 60_000,
    callsPerMinuteMax: 600,
  },
  placement: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 32,
    deadlineMs: 60_000,
    callsPerMinuteMax: 6000,
  },
  detour: {
    messageBytesMax: 64 * KiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 16,
    deadlineMs: 10_000,
    callsPerMinuteMax: 60_000,
  },
  bundles: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 8,
    outboundStreamsMax: 8,
    deadlineMs: 10_000,
    callsPerMinuteMax: 12_000,
  },
  standby: {
    messageBytesMax: 4 * MiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 16,
    deadlineMs: 30_000,
    callsPerMinuteMax: 120_000,
  },
  lending: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 8,
    outboundStreamsMax: 8,
    deadlineMs: 10_000,
    callsPerMinuteMax: 6_000,
  },
};

/** One chunk of a blob, for ever. */
export const CHUNK_BYTES = 1 * MiB;
/** Payload of a log entry, as JSON. */
export const ENTRY_PAYLOAD_BYTES_MAX = 64 * KiB;
/** Objects and lists within each other in a message: what a log entry may have, and what is around it. */
export const MESSAGE_DEPTH_MAX = 128;
/** Fields of one object in a message: more positions of segments than fit the largest. */
export const MESSAGE_FIELDS_MAX = 32_768;
/** A JSON request body of the HTTP API. */
export const API_BODY_BYTES_MAX = 16 * MiB;
/** Clocks further apart than this do not register. */
export const CLOCK_SKEW_MAX_MS = 60_000;

/** An idle stream that calls share is closed by the caller after this, and by the server after twice as long. */
export const CALL_STREAM_IDLE_MS = 30_000;
/** Calls that wait for a free stream to one peer and protocol; more are refused. */
export const CALLS_WAITING_MAX = 1000;
/** Messages of a channel that wait to be sent; a producer past it is told so. */
export const CHANNEL_SENDS_MAX = 256;
/** One gossiped message. */
export const GOSSIP_BYTES_MAX = 16 * KiB;
/** A heartbeat's digest. */
export const DIGEST_BYTES_MAX = 2 * KiB;
/** Peers whose digests or quotas are remembered. */
export const PEERS_MAX = 10_000;

/** Bundles of tools and reference data that one node holds. */
export const BUNDLES_MAX = 10_000;
export const BUNDLES_PER_MESSAGE = 100;
export const BUNDLE_MANIFEST_BYTES_MAX = 8 * MiB;

/** Blobs in one offer. */
export const BLOB_OFFER_ITEMS_MAX = 512;
/** Chunks of all blobs in one offer: those of 16 TiB, so that the bitmaps of the reply fit one frame. */
export const BLOB_OFFER_CHUNKS_MAX = 2 ** 24;
/** Bytes of all blobs in one offer, unless it is a single one: an offer reserves that much at the holder. */
export const BLOB_OFFER_BYTES_MAX = 8 * 1024 * MiB;
/** Manifests inside the frame of an offer; those beyond follow raw. */
export const BLOB_OFFER_MANIFEST_BYTES_MAX = 1 * MiB;
/** Chunks that one request for a blob may ask for. */
export const BLOB_GET_CHUNKS_MAX = 16;
/** Requests for chunks under way to one source. */
export const BLOB_GETS_AT_ONCE = 2;
/** Ids in one question whether blobs are held. */
export const BLOB_HAVE_IDS_MAX = 4096;
/** Received and not yet written, per stream: bytes, and chunks. */
export const BLOB_UNWRITTEN_BYTES_MAX = 8 * MiB;
export const BLOB_UNWRITTEN_MAX = 128;
/** Written and not yet fsynced and recorded, per stream: bytes of complete blobs, and blobs. Many share a sync. */
export const BLOB_UNSYNCED_BYTES_MAX = 64 * MiB;
export const BLOB_UNSYNCED_MAX = 512;
/** Read and not yet sent, per stream: bytes, and chunks. */
export const BLOB_READ_AHEAD_BYTES_MAX = 4 * MiB;
export const BLOB_READ_AHEAD_MAX = 32;
/** Sources that one fetch uses at the same time, those that it knows, and how long it waits for one before it asks the next. */
export const BLOB_SOURCES_AT_ONCE = 4;
export const BLOB_SOURCES_MAX = 64;
export const BLOB_HEDGE_MS = 1000;
/** Fetches under way at the same time; more wait, up to the second number. */
export const BLOB_FETCHES_AT_ONCE = 24;
export const BLOB_FETCHES_MAX = 10_000;
/** Fetches of small blobs share streams: the largest such blob, those under way besides the others, and the streams to one source. */
export const BLOB_BATCHED_BYTES_MAX = 256 * KiB;
export const BLOB_BATCHED_AT_ONCE = 512;
export const BLOB_BATCHED_STREAMS_MAX = 4;
/** How long the end of a conversation is waited for when everything was said. */
export const BLOB_CLOSE_MS = 2000;
/** With less than this to move, a fast lane costs more round trips than it saves. */
export const LANE_BYTES_MIN = 8 * MiB;
/** Connecting and the handshake of one side's try. */
export const LANE_DIAL_MS = 3000;
/** How long a try that failed is not repeated with that peer; and how long after a lane broke. */
export const LANE_REST_MS = 10 * 60_000;
export const LANE_BROKEN_MS = 60_000;

/**
 * Protocol ids, and the limits and timeouts on everything that a peer or client can consume. The compiler requires
 * limits for every protocol. Sizes are in bytes and times in milliseconds.
 */

export const LIBP2P_PROTOCOLS = {
  join: '/galaxy/join/1',
  release: '/galaxy/release/1',
  members: '/galaxy/members/1',
  register: '/galaxy/register/1',
  directory: '/galaxy/directory/1',
  log: '/galaxy/log/1',
  blob: '/galaxy/blob/1',
  lane: '/galaxy/lane/1',
  http: '/galaxy/http/1',
  httpLane: '/galaxy/http-lane/1',
  handover: '/galaxy/handover/1',
  account: '/galaxy/account/1',
  course: '/galaxy/course/1',
  catalog: '/galaxy/catalog/1',
  sharing: '/galaxy/sharing/1',
  deletion: '/galaxy/deletion/1',
  placement: '/galaxy/placement/1',
  detour: '/galaxy/detour/1',
  bundles: '/galaxy/bundles/1',
  lending: '/galaxy/lending/1',
  standby: '/galaxy/standby/1',
  volunteer: '/galaxy/volunteer/1',
  volunteerFiles: '/galaxy/volunteer-files/1',
} as const;

export type ProtocolName = keyof typeof LIBP2P_PROTOCOLS;

export interface Libp2pProtocolLimits {
  /** Maximum size of one framed message. */
  messageBytesMax: number;
  /** Maximum size of a request with a job's records or outcome, from a peer that `serveCalls` allows to send one. */
  longRequestBytesMax?: number;
  inboundStreamsMax: number;
  outboundStreamsMax: number;
  /** Timeout for one call, or for one step of a longer exchange. */
  deadlineMs: number;
  /** Maximum calls per peer per minute. Further calls fail with `wire/too-many`. */
  callsPerMinuteMax: number;
}

const KiB = 1024;
const MiB = 1024 * KiB;
/** Holds a long log entry or the records of a lent job, and the rest of its request. */
const LONG_REQUEST_BYTES_MAX = 33 * MiB;

export const LIBP2P_PROTOCOL_LIMITS: Record<ProtocolName, Libp2pProtocolLimits> = {
  join: {
    messageBytesMax: 64 * KiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 4,
    deadlineMs: 15_000,
    callsPerMinuteMax: 30,
  },
  release: {
    messageBytesMax: 16 * KiB,
    inboundStreamsMax: 8,
    outboundStreamsMax: 8,
    // The receiver of a gate's token copies its store before it responds.
    deadlineMs: 60_000,
    callsPerMinuteMax: 600,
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
    // Room for 512 requests and 2,048 waiting pages.
    inboundStreamsMax: 2560,
    outboundStreamsMax: 2560,
    deadlineMs: 60_000,
    callsPerMinuteMax: 600_000,
  },
  httpLane: {
    messageBytesMax: 32 * KiB,
    inboundStreamsMax: 64,
    outboundStreamsMax: 32,
    deadlineMs: 10_000,
    callsPerMinuteMax: 6_000,
  },
  handover: {
    messageBytesMax: 1 * MiB,
    longRequestBytesMax: LONG_REQUEST_BYTES_MAX,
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
  course: {
    messageBytesMax: 1 * MiB,
    inboundStreamsMax: 16,
    outboundStreamsMax: 8,
    deadlineMs: 15_000,
    callsPerMinuteMax: 6_000,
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
    longRequestBytesMax: LONG_REQUEST_BYTES_MAX,
    inboundStreamsMax: 8,
    outboundStreamsMax: 8,
    deadlineMs: 10_000,
    callsPerMinuteMax: 6_000,
  },
  volunteer: {
    messageBytesMax: 1 * MiB,
    longRequestBytesMax: LONG_REQUEST_BYTES_MAX,
    inboundStreamsMax: 16,
    outboundStreamsMax: 8,
    deadlineMs: 10_000,
    callsPerMinuteMax: 12_000,
  },
  volunteerFiles: {
    messageBytesMax: 1 * KiB,
    inboundStreamsMax: 32,
    outboundStreamsMax: 32,
    deadlineMs: 60_000,
    callsPerMinuteMax: 600_000,
  },
};

/** The size of a blob chunk. It must never change, because blob ids depend on it. */
export const BLOB_CHUNK_BYTES = 1 * MiB;
/** Maximum size of a log entry's JSON payload. */
export const ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX = 64 * KiB;
/** Maximum size of a payload that is stored in several entries (log/long-entries.ts). */
export const LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX = 32 * MiB;
/** Maximum nesting depth of a message: that of a log entry plus its envelope. */
export const PEER_MESSAGE_NESTING_DEPTH_MAX = 128;
/** Maximum number of fields per object in a message. It exceeds the largest version vector that fits in one. */
export const PEER_MESSAGE_OBJECT_FIELDS_MAX = 32_768;
/** The same for a request that exceeds `messageBytesMax`, whose objects have a field for each of a job's datasets. */
export const LONG_REQUEST_OBJECT_FIELDS_MAX = 500_000;
/** The transfer rate that the deadline of such a request allows for. */
export const LONG_REQUEST_BYTES_PER_MS_MIN = 256;
/** Maximum size of a JSON request body in the HTTP API. */
export const API_BODY_BYTES_MAX = 16 * MiB;
/** Maximum clock difference at which a node can still register with the coordinator. */
export const REGISTRATION_CLOCK_SKEW_MS_MAX = 60_000;

/** Idle time after which the client closes a pooled RPC stream. The server waits twice as long. */
export const RPC_STREAM_IDLE_TIMEOUT_MS = 30_000;
/** Maximum number of calls waiting for a free stream, per peer and protocol. */
export const QUEUED_RPC_CALLS_PER_PEER_MAX = 1000;
/** Maximum number of messages queued for sending on a channel. Further sends are rejected. */
export const PEER_MESSAGE_SEND_QUEUE_MAX = 256;
/** Maximum size of a gossip message. */
export const GOSSIP_MESSAGE_BYTES_MAX = 16 * KiB;
/** Maximum length of a member's announcement in a call, and of all announcements in one response. */
export const ANNOUNCEMENT_CHARS_MAX = 8 * KiB;
export const ANNOUNCEMENT_RESPONSE_CHARS_MAX = 512 * KiB;
/** Maximum number of heartbeats in one response. The caller verifies the signature of each. */
export const HEARTBEATS_PER_RESPONSE_MAX = 500;
/** Maximum number of peers whose heartbeats or rate limits are tracked. */
export const TRACKED_PEERS_MAX = 10_000;

/** Maximum number of tool and reference data bundles on one node. */
export const TOOL_AND_DATA_BUNDLES_PER_NODE_MAX = 10_000;
export const TOOL_AND_DATA_BUNDLES_PER_MESSAGE = 100;
export const TOOL_OR_DATA_MANIFEST_BYTES_MAX = 8 * MiB;

/** Maximum number of blobs in one push offer. */
export const BLOB_OFFER_ITEMS_MAX = 512;
/** Maximum total chunks in one offer (16 TiB), so that the reply's bitmaps fit in one frame. */
export const BLOB_OFFER_CHUNKS_MAX = 2 ** 24;
/** Maximum total size of an offer with several blobs. The holder reserves that much space. */
export const BLOB_OFFER_BYTES_MAX = 8 * 1024 * MiB;
/** Maximum total size of the manifests inside an offer frame. Further ones follow as raw bytes. */
export const BLOB_OFFER_MANIFEST_BYTES_MAX = 1 * MiB;
/** Maximum number of blob chunks in one `get` request. */
export const BLOB_GET_CHUNKS_MAX = 16;
/** Number of pipelined chunk requests per source. */
export const BLOB_CHUNK_REQUESTS_PER_SOURCE = 2;
/** Maximum number of blob ids in one `have` request, which asks a peer which blobs it holds. */
export const BLOB_HAVE_IDS_MAX = 4096;
/**
 * Maximum bytes per stream that are received but not yet written. `BLOB_RECEIVE_BUFFER_CHUNKS_MAX` limits the chunks.
 */
export const BLOB_RECEIVE_BUFFER_BYTES_MAX = 8 * MiB;
export const BLOB_RECEIVE_BUFFER_CHUNKS_MAX = 128;
/** Maximum bytes of complete blobs per stream that await their fsync. `BLOBS_AWAITING_FSYNC_MAX` limits the blobs. */
export const UNSYNCED_BYTES_PER_BLOB_STREAM_MAX = 64 * MiB;
export const BLOBS_AWAITING_FSYNC_MAX = 512;
/** Maximum bytes per stream that are read but not yet sent. `BLOB_READ_AHEAD_CHUNKS_MAX` limits the chunks. */
export const BLOB_READ_AHEAD_BYTES_MAX = 4 * MiB;
export const BLOB_READ_AHEAD_CHUNKS_MAX = 32;
/** Maximum number of sources that one fetch uses concurrently. */
export const CONCURRENT_SOURCES_PER_BLOB_FETCH = 4;
/** Maximum number of candidate sources per fetch. */
export const BLOB_FETCH_SOURCES_MAX = 64;
/** Time without progress after which a fetch also tries the next source. */
export const BLOB_FETCH_HEDGE_DELAY_MS = 1000;
/** Maximum number of concurrent fetches. More are queued, up to `ACTIVE_AND_QUEUED_BLOB_FETCHES_MAX` in total. */
export const BLOB_FETCH_CONCURRENCY = 24;
export const ACTIVE_AND_QUEUED_BLOB_FETCHES_MAX = 10_000;
/** Maximum size of a blob that is fetched over a shared, pipelined stream. */
export const PIPELINE_ELIGIBLE_BLOB_BYTES_MAX = 256 * KiB;
/** Maximum number of concurrent small blob fetches, in addition to ordinary fetches. */
export const SMALL_BLOB_FETCH_CONCURRENCY = 512;
/** Maximum number of shared streams for small blobs per source. */
export const SMALL_BLOB_STREAMS_PER_SOURCE_MAX = 4;
/** Time allowed for a peer to close a blob stream after the last exchange. */
export const BLOB_STREAM_CLOSE_TIMEOUT_MS = 2000;
/** Minimum transfer size for a fast channel. Below it, the setup costs more time than it saves. */
export const FAST_CHANNEL_TRANSFER_BYTES_MIN = 8 * MiB;
/** Timeout for one side's attempt to connect a fast channel, including the handshake. */
export const FAST_CHANNEL_DIAL_TIMEOUT_MS = 3000;
/** Back-off period after a fast channel to a peer failed to open. */
export const FAST_CHANNEL_OPEN_FAILED_BACKOFF_MS = 10 * 60_000;
/** Back-off period after an open fast channel to a peer broke. */
export const FAST_CHANNEL_BROKEN_BACKOFF_MS = 60_000;

/**
 * Streams large JSON responses in chunks (docs/design/decisions/051-slices.md). Each chunk is serialised when
 * the client has read the previous one, so the whole text is never in memory and work stops on disconnect. A response
 * that fits in one chunk is sent normally, with a Content-Length. Datasets' peeks are loaded just before they are sent.
 */
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { getRouteLabel } from '../../../protocol/ops/monitor/loop-hooks.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type DatasetPeeks, PEEK_BATCH_SIZE } from '../../data/datasets/peeks.js';
import { generateJsonChunks, needsChunks, type PendingJsonChunk, type PendingPeek } from './long-json.js';

/** Number of serialised characters that count as one more unit of work when deciding to yield. */
const CHARS_PER_STEP = 2048;
/** Units of work that computing a lazy value counts as, however short its text. */
const LAZY_VALUE_STEPS = 10;
/** Units of work after which a chunk no longer waits for more peeks to load together. */
const PEEK_BATCH_STEPS_MAX = 2 * PEEK_BATCH_SIZE;

type PeekLoader = (pending: readonly PendingPeek[]) => Promise<void>;

export function installJsonStreaming(
  app: FastifyInstance,
  log: Pick<Logger, 'error'>,
  findPeeks: () => Pick<DatasetPeeks, 'createLoader'> | undefined,
): void {
  const createPeekLoader = (): PeekLoader => {
    let load: ReturnType<DatasetPeeks['createLoader']> | undefined;
    return async (pending) => {
      load ??= findPeeks()?.createLoader('response');
      const texts = await load?.(pending.map(({ request }) => request));
      for (const [index, peek] of pending.entries()) peek.text = texts?.[index] ?? '';
    };
  };
  app.addHook('preSerialization', (_request, reply, payload, done) => {
    const pending: PendingPeek[] = [];
    const proceed = () => done(null, payload);
    if (typeof payload === 'object' && needsChunks(payload, pending)) {
      serializeInChunks(reply, payload as object, log, createPeekLoader()).then((body) => {
        reply.serializer(() => {
          // Restore the plain serialiser, so that a later failure can be sent as an error response.
          reply.serializer(JSON.stringify);
          // Fastify accepts a stream despite its types.
          return body as string;
        });
        proceed();
      }, done);
    } else if (pending.length > 0) createPeekLoader()(pending).then(proceed, done);
    else proceed();
  });
}

/** Serialises a response to a string, or to a stream if it is long. */
async function serializeInChunks(
  reply: FastifyReply,
  response: object,
  log: Pick<Logger, 'error'>,
  loadPeeks: PeekLoader,
): Promise<string | Readable> {
  const route = getRouteLabel(reply.request);
  const slices = new EventLoopYielder(route);
  const pieces = generateJsonChunks(response);
  const nextSlice = async () => {
    const parts: (string | PendingJsonChunk)[] = [];
    const pending: PendingPeek[] = [];
    let total = 0;
    let piece = pieces.next();
    for (; !piece.done; piece = pieces.next()) {
      const { value } = piece;
      if (value !== '') parts.push(value);
      if (typeof value !== 'string') pending.push(...value.peeks);
      const steps = value === '' ? LAZY_VALUE_STEPS : 1 + value.length / CHARS_PER_STEP;
      total += steps;
      // Pushing an empty text would not make the stream read again.
      if (!slices.isDue(steps) || parts.length === 0) continue;
      if (pending.length === 0 || total >= PEEK_BATCH_STEPS_MAX) break;
      await slices.pause();
    }
    if (pending.length === 0) return { text: parts.join(''), isLast: piece.done };
    await loadPeeks(pending);
    // The parts were gathered over several turns, and only now become text.
    const texts: string[] = [];
    await slices.each(parts, (part) => texts.push(String(part)));
    return { text: texts.join(''), isLast: piece.done };
  };
  const first = await nextSlice();
  if (first.isLast) return first.text;
  // The connection has been silent for its whole timeout, so the client has stopped reading.
  reply.raw.once('timeout', () => reply.raw.destroy());
  const stream = new Readable({
    read() {
      slices
        .pause()
        .then(async () => {
          if (stream.destroyed) return;
          const { text, isLast } = await nextSlice();
          stream.push(text);
          if (isLast) stream.push(null);
        })
        .catch((error: Error) => {
          // The status was already sent, so abort the connection to stop the client from accepting a partial response.
          log.error({ request: reply.request.id, route, err: error }, 'request failed');
          stream.destroy(error);
        });
    },
  });
  stream.push(first.text);
  return stream;
}

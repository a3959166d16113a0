/**
 * Streams large JSON responses in chunks (docs/design/decisions/051-slices.md). Each chunk is serialised when
 * the client has read the previous one, so the whole text is never in memory and work stops on disconnect. A response
 * that fits in one chunk is sent normally, with a Content-Length.
 */
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { getRouteLabel } from '../../../protocol/ops/monitor/loop-hooks.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { generateJsonChunks, needsChunks } from './long-json.js';

/** Number of serialised characters that count as one more unit of work when deciding to yield. */
const CHARS_PER_STEP = 2048;
/** Units of work that computing a lazy value counts as, however short its text. */
const LAZY_VALUE_STEPS = 10;

export function installJsonStreaming(app: FastifyInstance, log: Pick<Logger, 'error'>): void {
  app.addHook('preSerialization', (_request, reply, payload, done) => {
    if (typeof payload === 'object' && needsChunks(payload))
      reply.serializer(() => serializeInChunks(reply, payload as object, log) as string);
    done(null, payload);
  });
}

/** Serialises a response to a string, or to a stream if it is long. Fastify accepts a stream despite its types. */
function serializeInChunks(reply: FastifyReply, response: object, log: Pick<Logger, 'error'>): string | Readable {
  // Restore the plain serialiser, so that a failure in the first chunk can be sent as an error response.
  reply.serializer(JSON.stringify);
  const route = getRouteLabel(reply.request);
  const slices = new EventLoopYielder(route);
  const pieces = generateJsonChunks(response);
  const nextSlice = () => {
    let text = '';
    for (let piece = pieces.next(); !piece.done; piece = pieces.next()) {
      text += piece.value;
      const steps = piece.value === '' ? LAZY_VALUE_STEPS : 1 + piece.value.length / CHARS_PER_STEP;
      // Pushing an empty text would not make the stream read again.
      if (slices.isDue(steps) && text !== '') return { text, isLast: false };
    }
    return { text, isLast: true };
  };
  const first = nextSlice();
  if (first.isLast) return first.text;
  // The connection has been silent for its whole timeout, so the client has stopped reading.
  reply.raw.once('timeout', () => reply.raw.destroy());
  const stream = new Readable({
    read() {
      slices
        .pause()
        .then(() => {
          if (stream.destroyed) return;
          const { text, isLast } = nextSlice();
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

/**
 * Sends an answer with a long list in slices (docs/decisions/051-slices.md). A slice is made when the client has taken the one
 * before, so the text is never in memory whole, and the work ends when the client goes. An answer of one slice is sent as any
 * other, with its length.
 */
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { requestName } from '../../../protocol/ops/monitor/loop-hooks.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { isLong, piecesOf } from './long-json.js';

/** So much text costs as much as one more item. */
const CHARS_PER_STEP = 2048;

export function installLongAnswers(app: FastifyInstance, log: Pick<Logger, 'error'>): void {
  app.addHook('preSerialization', (_request, reply, payload, done) => {
    if (isLong(payload, 1)) reply.serializer(() => begin(reply, payload as object, log) as string);
    done(null, payload);
  });
}

/** Fastify sends a stream that a serializer returns as it sends any other, although its types speak of texts alone. */
function begin(reply: FastifyReply, answer: object, log: Pick<Logger, 'error'>): string | Readable {
  // Should the first slice fail, the error is the answer.
  reply.serializer(JSON.stringify);
  const route = requestName(reply.request);
  const slices = new Slices(route);
  const pieces = piecesOf(answer);
  const nextSlice = () => {
    let text = '';
    for (let piece = pieces.next(); !piece.done; piece = pieces.next()) {
      text += piece.value;
      if (slices.isDue(1 + piece.value.length / CHARS_PER_STEP)) return { text, isLast: false };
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
          // The status has been sent. The connection is cut, so that no client takes a part for the whole.
          log.error({ request: reply.request.id, route, err: error }, 'request failed');
          stream.destroy(error);
        });
    },
  });
  stream.push(first.text);
  return stream;
}

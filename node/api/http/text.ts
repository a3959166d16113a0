/** Sends a string as JSON. Fastify would send it unquoted, but Galaxy's clients parse every response as JSON. */
import type { FastifyReply } from 'fastify';

export function sendTextAsQuotedJson(reply: FastifyReply, text: string): FastifyReply {
  return reply.type('application/json').send(JSON.stringify(text));
}

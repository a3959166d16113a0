/** Preloaded into a program with `--import`: prints a line for each route of each Fastify server, bundled or not. */
import { subscribe } from 'node:diagnostics_channel';
import type { FastifyInstance } from 'fastify';

subscribe('fastify.initialization', (message) => {
  (message as { fastify: FastifyInstance }).fastify.addHook('onRoute', ({ url, method }) => {
    process.stdout.write(`route ${url} ${[method].flat().join(' ')}\n`);
  });
});

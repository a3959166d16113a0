/** Keeps this node's jobs from passing as the trusted proxy, even if they have its address and its secret. */
import { Socket } from 'node:net';
import type { FastifyInstance } from 'fastify';
import { isAddressInRanges, parseCidr } from '../../../protocol/runtime/addresses.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { JobConnectionCheck } from '../../jobs/isolation/job-connections.js';
import type { ApiDeps } from './context.js';

/** Time limit for finding a connection's owner. After it, the request counts under the address of its socket. */
const CHECK_WAIT_MS = 2000;

/** Removes `X-Forwarded-For` from requests that a job may have sent. Install it before the hooks that read addresses. */
export function installJobRequestCheck(app: FastifyInstance, deps: Pick<ApiDeps, 'options' | 'clock' | 'log'>): void {
  const connections = new JobConnectionCheck();
  let hasWarned = false;
  app.addHook('onRequest', ({ raw: { headers, socket } }, _reply, done) => {
    const isForwarded = headers['x-forwarded-for'] !== undefined && socket instanceof Socket;
    if (!isForwarded || connections.isCleared(socket)) return done();
    const address = socket.remoteAddress ?? '';
    if (!isAddressInRanges(address, deps.options.trustedProxies.map(parseCidr))) return done();
    const proceed = () => {
      if (connections.isCleared(socket)) return done();
      delete headers['x-forwarded-for'];
      if (!hasWarned && !socket.destroyed) {
        hasWarned = true;
        const remedy = 'If this was the proxy, run it as another system user than the node.';
        deps.log.warn({ address, remedy }, 'ignored X-Forwarded-For from a connection that may belong to a job');
      }
      done();
    };
    waitAtMost(deps.clock, CHECK_WAIT_MS, connections.check(socket)).then(proceed, proceed);
  });
}

/** GET /api/version, the first request that the client and BioBlend make. */
import type { FastifyInstance } from 'fastify';
import { GALAXY_VERSION } from '../../version.js';
import { reads } from '../http/route-rules.js';

export function versionRoutes(app: FastifyInstance): void {
  app.get('/api/version', reads({ administration: true }), async () => ({
    version_major: GALAXY_VERSION.major,
    version_minor: GALAXY_VERSION.minor,
    extra: {},
  }));
}

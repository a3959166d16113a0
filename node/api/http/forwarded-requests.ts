/** Shows each request to the node's reachability, before a route acts on it. */
import { hasProxyHeader, type Reachability } from '../../remote/reachability.js';
import type { ApiRouteModuleInstaller } from './route-file.js';

export function noteForwardedRequests(reachability: Pick<Reachability, 'noteRequest'>): ApiRouteModuleInstaller {
  return (app) => {
    app.addHook('onRequest', ({ headers }, _reply, done) => {
      if (hasProxyHeader(headers)) reachability.noteRequest(headers).then(() => done(), done);
      else done();
    });
  };
}

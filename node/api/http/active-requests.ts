/** Reports when requests start and finish, so that the node does not move an account while its user is active. */
import { isChangeWait } from '../../../protocol/runtime/http/change-waits.js';
import type { ApiRouteModuleInstaller } from './route-file.js';
import { addCallerHook } from './run-as.js';

const OPEN_PAGE_NOTE_MS = 45_000;

export interface ActiveRequestInfo {
  account: string | undefined;
  /** Whether the request comes from a browser session rather than a script. */
  isPage: boolean;
  /** Whether the request counts as user activity. A browser's GET does not, because open pages poll automatically. */
  isWork: boolean;
}

/** Called when a request starts. The returned function is called once, when the request finishes or is aborted. */
export type RequestStartListener = (info: ActiveRequestInfo) => () => void;

export function trackActiveRequests(onRequest: RequestStartListener): ApiRouteModuleInstaller {
  return (app, { clock }) => {
    addCallerHook(app, ({ caller, method, url }, { raw }, done) => {
      // If the client disconnected during authentication, no `close` event will follow.
      if (caller === undefined || raw.destroyed) return done();
      const isPage = caller.via === 'session';
      const { account } = caller;
      if (isChangeWait({ method, url })) {
        // A waiting page must not keep its account from moving, but shows that its user is still there.
        const note = () => onRequest({ account, isPage, isWork: false })();
        note();
        raw.once('close', clock.every(OPEN_PAGE_NOTE_MS, note));
      } else raw.once('close', onRequest({ account, isPage, isWork: !isPage || method !== 'GET' }));
      done();
    });
  };
}

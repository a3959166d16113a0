/** Tells the node when requests begin and end, so that it moves nobody in the middle of her work. */
import type { RouteFile } from './route-file.js';

export interface Asking {
  account: string | undefined;
  /** From an open page, and not from a program. */
  isPage: boolean;
  /** Anything but a page's GET, which an open page sends by itself. */
  isWork: boolean;
}

/** What it returns is called once, when the request is answered or broken off. */
export type OnRequest = (asking: Asking) => () => void;

export function requestsUnderWay(onRequest: OnRequest): RouteFile {
  return (app) => {
    app.addHook('onRequest', ({ caller, method }, { raw }, done) => {
      // Its sender may have gone while it was found out who calls; then no `close` follows.
      if (caller === undefined || raw.destroyed) return done();
      const isPage = caller.via === 'session';
      raw.once('close', onRequest({ account: caller.account, isPage, isWork: !isPage || method !== 'GET' }));
      done();
    });
  };
}

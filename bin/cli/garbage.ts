import { setFlagsFromString } from 'node:v8';

/**
 * Disables V8's allocation-site pretenuring. A server allocates long-lived and per-request objects at the same sites,
 * so under load V8 would put request garbage in the old generation until a major collection (decision 055). Call this
 * after the program's code is loaded, because V8 rejects code caches once a flag has changed.
 */
export function disableV8Pretenuring(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}

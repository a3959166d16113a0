import { setFlagsFromString } from 'node:v8';

/**
 * V8 allocates in the old generation wherever most objects have once lived long. A server makes what it keeps and what a request
 * needs at the same places, so after many users have come, each request would stay until a major collection (decision 055).
 * Call it when the programs' code is loaded, because V8 refuses its caches once a flag has changed.
 */
export function keepGarbageYoung(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}

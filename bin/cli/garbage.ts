import { setFlagsFromString } from 'node:v8';

/**
 * Disables V8's allocation-site pretenuring. A server allocates long-lived and per-request objects at the same sites,
 * so under load V8 would put request garbage in the old generation until a major collection (decision 055). Call this
 * after the program's code is loaded, because V8 rejects code caches once a flag has changed.
 */
export function disableV8Pretenuring(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}

/**
 * Lets the heap grow by a fixed factor between major collections. V8 otherwise picks a factor between 1.1 and 4, and
 * a low one after a quiet period. Short-lived buffers count against that allowance, so a large transfer would then cause
 * a major collection for every 40 MB or so (decision 055).
 */
export function setV8HeapGrowth(): void {
  setFlagsFromString('--heap-growing-percent=150');
}

/**
 * Keeps the heap close to its live size during a long batch. V8 would let it grow to four times that, and nobody waits
 * for a response during the further collections. Call this after the code is loaded, like `disableV8Pretenuring`.
 */
export function limitV8HeapGrowth(): void {
  disableV8Pretenuring();
  setFlagsFromString('--heap-growing-percent=30');
}

/** Where programs import these from. */
export { backoffMs } from '../../../protocol/runtime/waiting/backoff.js';
export { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';

/**
 * Node.js abandons the connection attempt to each of a host's addresses, except the last, after 250 ms. A distant host
 * then cannot be reached if its last address is unreachable, as an IPv6 address is from many sites.
 */
import { getDefaultAutoSelectFamilyAttemptTimeout, setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net';

/** Long enough for a satellite link that loses the first packet. An address that drops packets costs this much. */
export const CONNECTION_ATTEMPT_MS = 2000;

/** Changes the default of this thread, which is the only setting that `fetch` and the libraries' clients all obey. */
export function extendConnectionAttempts(): void {
  setDefaultAutoSelectFamilyAttemptTimeout(Math.max(CONNECTION_ATTEMPT_MS, getDefaultAutoSelectFamilyAttemptTimeout()));
}

/** Decides which advice on setting the node up a reader of the home page gets. Pure. */
import type { IncomingHttpHeaders } from 'node:http';
import { isLoopbackHost } from '../../protocol/runtime/addresses.js';
import { type AddressOptions, explainReachability, hasProxyHeader } from '../remote/reachability.js';
import { INSTALL_TUTORIAL_TOOLS_COMMAND } from '../toolbox/shed/missing-tools.js';

const CREATE_ADMIN_COMMAND = 'galaxy-node user create --admin --email YOU@EXAMPLE.ORG';

export interface SetupState {
  hasAdmin: boolean;
  /** A sentence on the tools that the introductory tutorials lack. */
  missingTools: string | undefined;
}

export interface AdviceReader {
  isAdmin: boolean;
  isSignedIn: boolean;
  isAtMachine: boolean;
}

/** Returns paragraphs. Their commands will name paths of the server, so only its operators get any. */
export function listSetupAdvice({ hasAdmin, missingTools }: SetupState, reader: AdviceReader): string[] {
  if (reader.isAdmin)
    return missingTools ? [`${missingTools} To install them, run \`${INSTALL_TUTORIAL_TOOLS_COMMAND}\`.`] : [];
  if (hasAdmin) return [];
  const state = 'This node has no administrator yet.';
  if (reader.isAtMachine)
    return [`${state} To become one, run this in a terminal, with your e-mail address:`, `\`${CREATE_ADMIN_COMMAND}\``];
  return reader.isSignedIn
    ? [`${state} Whoever runs it can create one, with the command that the node prints when it starts.`]
    : [];
}

/** Whether a request comes from the node's own machine, and no sign suggests that a proxy has passed it on. */
export function isRequestFromMachine(
  { headers, isRelayed }: { headers: IncomingHttpHeaders; isRelayed: boolean },
  options: AddressOptions,
): boolean {
  const state = { isMember: false, wasForwardedTo: hasProxyHeader(headers) };
  // Another site's page can reach a loopback address under a name of its own.
  const address = `http://${headers.host}`;
  const isOwnName = URL.canParse(address) && isLoopbackHost(new URL(address).hostname);
  return explainReachability(options, state) === undefined && isOwnName && !isRelayed;
}

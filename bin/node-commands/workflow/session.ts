/** Lets a command use the running node's API as one of its users. */
import type { CliUserSession } from '../../../node/commands/workflows.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { GalaxyApiClient, GalaxyApiRequestError } from '../api-client.js';
import { workflowCommandErrors } from './errors.js';

export interface UserConnection {
  client: GalaxyApiClient;
  /** The URL at which browsers reach the node. */
  siteUrl: string;
}

/**
 * Runs `work` in a session that ends with it. On abort, rejects with the signal's reason.
 * @throws `workflow-command/refused`, and control socket errors
 */
export async function withUserSession<T>(
  folder: string,
  user: string | undefined,
  signal: AbortSignal,
  work: (connection: UserConnection) => Promise<T>,
): Promise<T> {
  const session = (await sendControlCommand(folder, 'session', { login: user ?? null })) as CliUserSession;
  const client = new GalaxyApiClient(session.url);
  client.useSession(session.token);
  try {
    return await work({ client, siteUrl: session.siteUrl });
  } catch (error) {
    throw signal.aborted ? signal.reason : toCommandError(error);
  } finally {
    await client.fetch(`/user/logout?session_csrf_token=${session.csrf}`).catch(() => {});
  }
}

/** Converts a failed API request into a one-line command error. Other errors are returned unchanged. */
function toCommandError(error: unknown): unknown {
  if (!(error instanceof GalaxyApiRequestError)) return error;
  return workflowCommandErrors('refused', { reason: describeRequestError(error) }, { cause: error });
}

export function describeRequestError(error: GalaxyApiRequestError): string {
  try {
    return error.answer.json<{ err_msg?: string }>().err_msg ?? error.message;
  } catch {
    // The body is not JSON, so the generic message is used.
    return error.message;
  }
}

/** Reads S3 credentials from the environment or an AWS credentials file, so that they never appear in options. */
import { readFile } from 'node:fs/promises';
import type { S3Credentials } from '../../protocol/runtime/outgoing/s3-signature.js';
import { coordinatorErrors } from '../errors.js';

type Variables = Record<string, string | undefined>;

/**
 * Returns a function that supplies the current credentials. It rereads the file, because temporary keys are renewed
 * there, and uses the previous credentials while the file is missing or incomplete.
 * @throws `coordinator/no-credentials`
 */
export async function openS3Credentials(
  { file, profile }: { file: string | null; profile: string | null },
  environment: Variables,
): Promise<() => Promise<S3Credentials>> {
  if (file === null) {
    if (profile) throw missingError('repository.s3.profile is set, but repository.s3.credentialsFile is not');
    const fixed = toCredentials(environment, 'the environment');
    return async () => fixed;
  }
  const read = async () => {
    const profiles = parseProfiles(
      await readFile(file, 'utf8').catch((cause: Error) => Promise.reject(missingError(cause.message, cause))),
    );
    const [first = ''] = profiles.keys();
    const name = profile ?? (first && (environment.AWS_PROFILE || (profiles.has('default') ? 'default' : first)));
    return toCredentials(profiles.get(name) ?? {}, name === '' ? file : `the profile [${name}] of ${file}`);
  };
  let current = await read();
  return async () => {
    current = await read().catch(() => current);
    return current;
  };
}

/** Returns each profile's credentials under their variable names. Lines before any heading have the profile ''. */
function parseProfiles(text: string): Map<string, Variables> {
  const profiles = new Map<string, Variables>();
  let name = '';
  for (const line of text.split('\n')) {
    name = /^\s*\[(?:profile )?([^\]]+)\]/.exec(line)?.[1]?.trim() ?? name;
    const [, key, value] = /^\s*(aws_\w+)\s*=\s*(\S+)/i.exec(line) ?? [];
    if (key !== undefined) profiles.set(name, { ...profiles.get(name), [key.toUpperCase()]: value });
  }
  return profiles;
}

function toCredentials(variables: Variables, source: string): S3Credentials {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = variables;
  const sessionToken = variables.AWS_SESSION_TOKEN?.trim() ?? '';
  if (!accessKeyId || !secretAccessKey) throw missingError(`they are not set in ${source}`);
  // The error for an invalid HTTP header would quote the token.
  if (/[^!-~]/.test(sessionToken)) throw missingError(`the session token in ${source} has invalid characters`);
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

function missingError(reason: string, cause?: unknown): Error {
  return coordinatorErrors('no-credentials', { reason }, { cause });
}

/** Finds the cause of a failure in rclone's messages, and removes secrets from them. No I/O. */
import { redactUrlCredentials } from '../../../../protocol/runtime/outgoing/child-environment.js';

export interface RcloneFailure {
  name:
    | 'host-key-changed'
    | 'credentials-rejected'
    | 'access-denied'
    | 'full'
    | 'not-there'
    | 'slow'
    | 'down'
    | 'needs-rclone'
    | 'failed';
  reason: string;
}

export const BROKEN_UPLOAD =
  'it broke off the upload, so the connection may be faulty, or its disk or quota may be full';
export const SIZE_REJECTED = 'its server accepts no file of this size';
const REASON_CHARS_MAX = 250;
/** rclone's exit codes for a missing folder and a missing file. */
const NOT_FOUND_CODES = [3, 4];

/** The first match applies. Without a reason of its own, a rule reports the matching text. */
const RULES: [pattern: RegExp, name: RcloneFailure['name'], reason?: string][] = [
  [/knownhosts: key|no common algorithm for host key/, 'host-key-changed'],
  [/unknown flag: \S+/, 'needs-rclone', 'its rclone is too old'],
  [/\b401 Unauthorized|\bNotAuthenticated/, 'credentials-rejected', 'it answered 401 Unauthorized'],
  [
    /unable to authenticate|too many authentication/i,
    'credentials-rejected',
    'the user name, password or key is wrong',
  ],
  // ProFTPD uses the code of a wrong password for its limits.
  [/(^|: )530 .*(maximum number|too many (conn|users|clients))/im, 'down', 'it has too many connections'],
  [/(^|: )530 /m, 'credentials-rejected', 'the user name or password is wrong'],
  [/(parse|read) private key|pem key not formatted/, 'credentials-rejected', 'the key or its passphrase is invalid'],
  [/ssh-agent/, 'credentials-rejected', 'the file source has neither a password nor a key'],
  [
    /invalid_grant|(expired|invalid)_access_token|token expired/,
    'credentials-rejected',
    'the token is no longer valid',
  ],
  [/\b507 Insufficient|insufficient_space|quota ?(exceeded|limit)/i, 'full', 'the disk or quota on its server is full'],
  [/no space left|(^|: )[45]52 /im, 'full', 'the disk or quota on its server is full'],
  // A response to a listing or a new folder shows this as `full`.
  [/\b413 (Request Entity|Payload|Content) Too Large|file too large/i, 'full', SIZE_REJECTED],
  // SFTP has no status for a full disk, and vsftpd and WebDAV servers written in Go give these for any failure to write.
  [
    /Update .*SSH_FX_FAILURE|: 451 Failure writing/,
    'full',
    'its server stopped accepting data, so its disk or quota is probably full',
  ],
  [/update failed.*\b405 Method/, 'full', 'its server rejected the data with status 405, so it is full or read-only'],
  [
    /update failed.*\b404 Not Found/,
    'access-denied',
    'its server did not create the file, so it is probably read-only',
  ],
  [/\b403 Forbidden|\b405 Method Not Allowed/, 'access-denied'],
  [/permission denied|not enough privileges|read.only file system/i, 'access-denied', 'its server does not permit it'],
  // rclone does not recognise this reply to the listing of a missing folder (RFC 3659, 7.2.1).
  [/: 501 (No such|Not a) directory/i, 'not-there'],
  [/open: 550 No such file/, 'not-there'],
  [/x509: [^\n]*/, 'failed'],
  [/i\/o timeout|timeout awaiting|deadline exceeded|handshake timeout/, 'slow', 'its server did not respond'],
  [/connection refused/, 'down', 'it refused the connection'],
  [/no such host|server misbehaving/, 'down', 'its name could not be looked up'],
  [/no route to host|network is unreachable/, 'down'],
  [/(update stor|\bPut ").*(connection reset|broken pipe|: 426 )/, 'down', BROKEN_UPLOAD],
  [/connection (reset|lost)|broken pipe|\bEOF\b|closed network connection/, 'down', 'it closed the connection'],
  [/\b(423 Locked|429 Too Many Requests|502 Bad Gateway|503 Service Unavailable|504 Gateway Time-?out)/, 'down'],
  [/\b500 Internal Server Error|(^|: )42[156] [^\n]*/m, 'down'],
];

export function classifyRcloneFailure(
  { code, messages }: { code: number | null; messages: readonly string[] },
  { path, secrets }: { path: string; secrets: readonly string[] },
): RcloneFailure {
  const scrub = (text: string) => scrubRcloneText(text, secrets);
  // A file's name must not be taken for the cause.
  const misleading = path.split('/').filter((name) => RULES.some(([pattern]) => pattern.test(name)));
  // The FTP library lists the reply of the server and the error of the data connection on lines of their own.
  const lines = messages.map((message) => message.replaceAll('\n\t* ', ': '));
  const text = misleading.reduce((rest, name) => rest.replaceAll(name, ''), lines.join('\n'));
  for (const [pattern, name, reason] of RULES) {
    const match = pattern.exec(text);
    if (match) return { name, reason: reason ?? scrub(match[0].replace(/^: /, '')) };
  }
  if (NOT_FOUND_CODES.includes(code ?? 0)) return { name: 'not-there', reason: 'it was not found' };
  if (code === null) return { name: 'down', reason: 'rclone was stopped on this node' };
  return { name: 'failed', reason: scrub(messages.at(-1) ?? `rclone ended with status ${code}`) };
}

/** Keeps the end of a long message, because rclone names the innermost cause last. */
function scrubRcloneText(text: string, secrets: readonly string[]): string {
  const clean = redactUrlCredentials(secrets.reduce((rest, secret) => rest.replaceAll(secret, '***'), text))
    .replace(/(https?:\/\/[^\s?"]*)\?[^\s"]*/g, '$1')
    .replace(/^\d{4}\/\d\d\/\d\d \S+ |^.*last error was: /, '')
    .replace(/\s+/g, ' ')
    .trim();
  return clean.length > REASON_CHARS_MAX ? `…${clean.slice(-REASON_CHARS_MAX)}` : clean;
}

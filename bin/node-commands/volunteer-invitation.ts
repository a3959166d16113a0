/** Reads a volunteer's invitation, which may span several lines, from a file, a pipe or a terminal. */
import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { type Readable, Writable } from 'node:stream';
import { volunteerMachineErrors } from '../../node/volunteer/errors.js';
import { type Clock, systemClock } from '../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../protocol/runtime/errors.js';
import {
  findVolunteerInvitation,
  INVITATION_TEXT_CHARS_MAX,
  parseVolunteerInvitation,
  type VolunteerInvitation,
} from '../../protocol/trust/volunteer-invitation.js';

/** The lines of one paste arrive within this time of each other. */
const PASTE_GAP_MS = 300;
/** A script may keep standard input open, so a silence of this length after a line ends the text. */
const PIPE_GAP_MS = 5000;

/** @throws `volunteer-machine/invitation-unreadable`, `volunteer-invitation/malformed` */
export async function readVolunteerInvitation(file: string | undefined): Promise<VolunteerInvitation> {
  if (file === undefined && process.stdin.isTTY) {
    const pasted = readPaste(process.stdin, systemClock);
    process.stderr.write('Paste the invitation (it is not shown): ');
    return parseVolunteerInvitation(await pasted.finally(() => process.stderr.write('\n')));
  }
  const input = file === undefined ? process.stdin : createReadStream(file);
  const text = await readUntilInvitation(input, systemClock).catch((cause: unknown) => {
    const source = file ?? 'standard input';
    throw volunteerMachineErrors('invitation-unreadable', { source, reason: getErrorMessage(cause) }, { cause });
  });
  return parseVolunteerInvitation(text);
}

export function readUntilInvitation(input: Readable, clock: Clock): Promise<string> {
  let text = '';
  let cancel = () => {};
  return new Promise<string>((resolve, reject) => {
    const end = () => resolve(text);
    input.on('error', reject).on('end', end);
    input.on('data', (chunk) => {
      text += String(chunk);
      cancel();
      if (text.length > INVITATION_TEXT_CHARS_MAX || findVolunteerInvitation(text)) end();
      else if (text.trimStart().includes('\n')) cancel = clock.after(PIPE_GAP_MS, end);
    });
  }).finally(() => {
    cancel();
    input.destroy();
  });
}

/** Reads a whole paste without showing it. Lines left unread would answer the next prompt, or reach the shell. */
export function readPaste(input: Readable, clock: Clock): Promise<string> {
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const reader = createInterface({ input, output: nowhere, terminal: true });
  let text = '';
  let cancel = () => {};
  reader.on('line', (line) => {
    if (text.length <= INVITATION_TEXT_CHARS_MAX) text += `${line}\n`;
    cancel();
    cancel = clock.after(PASTE_GAP_MS, () => (reader.line === '' ? reader.close() : undefined));
  });
  reader.once('SIGINT', () => {
    text = '';
    reader.close();
  });
  return new Promise<string>((resolve) => reader.once('close', () => resolve(text))).finally(() => cancel());
}

/** Reads address verification links from the test mail server. */
import type { SmtpServer } from './smtp-server.js';
import { eventually } from './stand-alone.js';

/** Waits for the first link that is mailed to an address. */
export function waitForActivationLink(smtp: SmtpServer, email: string): Promise<string> {
  return eventually(`a link is mailed to ${email}`, () => {
    const quotedPrintable = smtp.letters.find(({ to }) => to.includes(email))?.text ?? '';
    return /http\S+\/user\/activate\S+/.exec(quotedPrintable.replaceAll('=\n', '').replaceAll('=3D', '='))?.[0];
  });
}

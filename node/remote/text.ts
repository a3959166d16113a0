/** Downloads a URL as text, with the same size and host restrictions as any other download. */
import { download, type RemoteFileRequest, type UrlDownloadDeps, type UrlDownloadOptions } from './download.js';

/**
 * Downloads a URL and decodes it as UTF-8.
 * @throws A plain `Error` worded for the user who supplied the URL
 */
export async function fetchText(
  deps: UrlDownloadDeps,
  remote: RemoteFileRequest,
  options: UrlDownloadOptions,
): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of download(deps, remote, options)) chunks.push(chunk);
  return Buffer.concat(chunks).toString('utf8');
}

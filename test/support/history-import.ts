/** History archives, a server that sends them slowly, and the wait for their import. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PROCESS_HANG_MS } from './deadlines.js';
import { eventually } from './stand-alone.js';
import { buildTarArchive } from './tar.js';

export interface ImportJobDetails {
  state: string;
  history_id: string;
  stderr: string;
  job_stderr: string;
}

/** Builds the archive of a history with one dataset for each text. */
export function buildHistoryArchive(name: string, texts: readonly string[]): Buffer {
  const datasets = texts.map((_, index) => ({
    encoded_id: `d${index}`,
    hid: index + 1,
    name: `item ${index + 1}`,
    extension: 'txt',
    file_name: `datasets/${index}.txt`,
  }));
  return buildTarArchive([
    { path: 'history_attrs.txt', text: JSON.stringify({ name }) },
    { path: 'datasets_attrs.txt', text: JSON.stringify(datasets) },
    ...texts.map((text, index) => ({ path: `datasets/${index}.txt`, text })),
  ]);
}

/** A node gives up on a silent server, which a test on a busy machine would otherwise outlast. */
const HELD_BYTE_INTERVAL_MS = 20_000;

/** Serves `archive` at every path but `/missing`. While `isHolding` is set, each response only trickles after half of it. */
export async function startArchiveServer(archive: Buffer, host = '127.0.0.1') {
  /** The bytes that each held response has yet to send. */
  const held = new Map<ServerResponse, Buffer>();
  const send = (response: ServerResponse, rest: Buffer, count: number) => {
    response.write(rest.subarray(0, count));
    held.set(response, rest.subarray(count));
  };
  const trickle = setInterval(() => {
    for (const [response, rest] of held) if (!response.destroyed && rest.length > 1) send(response, rest, 1);
  }, HELD_BYTE_INTERVAL_MS).unref();
  const server = createServer((request, response) => {
    state.requests.push(request.url ?? '');
    if (request.url?.startsWith('/missing')) return void response.writeHead(404).end();
    response.writeHead(200, { 'content-length': state.archive.length });
    if (!state.isHolding) return void response.end(state.archive);
    send(response, state.archive, Math.floor(state.archive.length / 2));
  });
  await once(server.listen(0, host), 'listening');
  const state = {
    url: `http://${host}:${(server.address() as AddressInfo).port}`,
    archive,
    isHolding: false,
    requests: [] as string[],
    countConnected: () => [...held.keys()].filter((response) => !response.destroyed).length,
    release() {
      state.isHolding = false;
      for (const [response, rest] of held) response.end(rest);
      held.clear();
    },
    close() {
      clearInterval(trickle);
      server.closeAllConnections();
      server.close();
    },
  };
  return state;
}

/** Waits until an import's job has ended, and returns it. */
export function waitForImport(user: { api<T>(path: string): Promise<T> }, job: string): Promise<ImportJobDetails> {
  const findEnded = async () => {
    const details = await user.api<ImportJobDetails>(`/api/jobs/${job}?full=true`);
    return ['ok', 'error', 'deleted'].includes(details.state) && details;
  };
  return eventually('the import has ended', findEnded, PROCESS_HANG_MS);
}

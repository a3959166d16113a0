/** Serves the tests of tools and their files to external test runners, such as Ephemeris and Planemo. */
import { createReadStream } from 'node:fs';
import { opendir, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, normalize, relative } from 'node:path';
import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { ToolTestDataLocator } from '../../commands/tool-test/test-data.js';
import { streamZipArchive, type ZipEntryToWrite } from '../../formats/archives/zip-writer.js';
import { getVersionlessToolId } from '../../toolbox/shed-tools.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { formatContentDisposition } from '../datasets/display.js';
import { apiErrors } from '../http/errors.js';
import { parseRequestInput } from '../http/validation.js';
import { serializeToolTest } from '../serializers/tool-tests.js';

const fileQuery = z.object({ filename: z.string().max(4096).default('') });

export function listToolTests(toolbox: Toolbox, of: Tool, { allVersions = false } = {}): JsonObject[] {
  const tools = allVersions
    ? toolbox.tools().filter((one) => getVersionlessToolId(one) === getVersionlessToolId(of))
    : [of];
  return tools.flatMap((tool) => (toolbox.tests?.(tool) ?? []).map((test) => serializeToolTest(tool, test)));
}

/** Counts the tests of each tool, by id and version. */
export function summarizeToolTests(tools: readonly Tool[]): JsonObject {
  const summary = new Map<string, JsonObject>();
  for (const { id, version, name, testCount: count } of tools) {
    if (count) summary.set(id, { ...summary.get(id), [version]: { tool_name: name, count } });
  }
  return Object.fromEntries(summary);
}

/**
 * Returns the path of the requested test file or folder. A `test-data` folder above the wrapper may hold unrelated
 * files, so only those of its entries are served that the tool's tests mention.
 * @throws `api/no-such`
 */
export async function findToolTestFile(toolbox: Toolbox, tool: Tool, request: FastifyRequest): Promise<string> {
  const { filename } = parseRequestInput(fileQuery, request.query);
  const entry = firstSegment(filename);
  // A confined tool was added through the API, and has no folder.
  if (!tool.confine && entry !== '.' && mentions(listToolTests(toolbox, tool), entry)) {
    const locator = new ToolTestDataLocator(tool.file, tool.file);
    const path = locator.find(filename);
    for (const folder of locator.places) {
      // A symbolic link must not lead to other files of this machine.
      if (path !== undefined && !isOutsideFolder(join(await realpath(dirname(folder)), basename(folder)), path))
        return path;
    }
  }
  throw apiErrors('no-such', { what: `test file of the tool ${tool.id} named`, id: filename });
}

/** Sends a test file, or a folder as a zip archive. */
export async function sendToolTestFile(reply: FastifyReply, path: string): Promise<FastifyReply> {
  const found = await stat(path);
  reply.header('content-disposition', formatContentDisposition(basename(path) + (found.isFile() ? '' : '.zip')));
  if (found.isFile()) {
    return reply.type('application/octet-stream').header('content-length', found.size).send(createReadStream(path));
  }
  return reply
    .type('application/zip')
    .send(Readable.from(streamZipArchive(listZipEntries(path)), { objectMode: false }));
}

/** Lists a folder's files and subfolders under the folder's own name, without symbolic links. */
async function* listZipEntries(folder: string, root = dirname(folder)): AsyncGenerator<ZipEntryToWrite> {
  for await (const entry of await opendir(folder)) {
    const file = join(folder, entry.name);
    const path = relative(root, file);
    if (entry.isFile()) yield { path, size: (await stat(file)).size, open: () => createReadStream(file) };
    if (!entry.isDirectory()) continue;
    yield { path: `${path}/`, size: 0, open: () => Readable.from([]) };
    yield* listZipEntries(file, root);
  }
}

/** Whether serialised tests name a path under `entry`. File names stand in lists, or in a field called `value`. */
function mentions(part: unknown, entry: string): boolean {
  if (typeof part !== 'object' || part === null) return false;
  return Object.entries(part).some(([key, one]) =>
    typeof one === 'string'
      ? (Array.isArray(part) || key === 'value') && firstSegment(one) === entry
      : mentions(one, entry),
  );
}

function firstSegment(path: string): string {
  return normalize(path).split('/')[0] ?? '';
}

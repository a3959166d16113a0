/**
 * An upload becomes a dataset file: unpacked where Galaxy does so, in UTF-8 with Unix line ends, its type found. Streams
 * throughout: nothing here holds more of a file than its beginning.
 *
 * The source is never changed (a handler may die and the upload is taken up again); what needs no change becomes an
 * output by a second name, without copying.
 */
import { constants, createReadStream } from 'node:fs';
import { copyFile, link, mkdir, open, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { checkWhole, endsAsBgzf, isBgzf } from '../../formats/archives/unpack.js';
import type { Datatypes, InspectLimits } from '../../formats/datatypes/datatypes.js';
import { unpackedType } from '../../formats/datatypes/inspect.js';
import { type Prefix, readPackedPrefix, readPrefix } from '../../formats/datatypes/prefix.js';
import { endRemarks, formatRemark, remarksOn } from '../../formats/datatypes/remarks.js';
import { asUtf8, decodeText, END_OF_TEXT, type TextForm, textForm } from '../../formats/datatypes/text-encoding.js';
import { explain, failedOutput, filesFolder, inspectOutput, isUndecided } from '../outputs/collect.js';
import { staysInside } from '../outputs/work-files.js';
import { isNoRoom, writeInRoom } from '../room.js';
import type { RunFetch, RunOutputResult } from '../run-spec.js';
import { lastLines, scanText, TextEnd, TextLines, type TextScan } from './text-lines.js';
import { type FetchOptions, removeUnpacked, unpackUpload } from './unpack-upload.js';
import { checkClaim, isTextType, nulNotes } from './upload-claims.js';

/** What is looked at to say whether a file is text, and in which encoding. */
const PROBE_BYTES = 64 * 1024;

/** A packed file is read to its end, but no further than data does that is none made to hold a process up. */
const READ_BYTES = 1024 ** 3;
const READ_RATIO = 50;

/** Never throws for what is wrong with one file: its output says so, the others go on. A full disk is wrong with none. */
export async function fetchItem(
  deps: { datatypes: Datatypes },
  item: RunFetch,
  options: FetchOptions,
): Promise<RunOutputResult> {
  try {
    const made = await convert(deps, item, options);
    const extra = await takeExtra(item);
    // A report whose page is empty is still its files.
    return extra.length > 0 ? { ...made, extra, state: made.state === 'empty' ? 'ok' : made.state } : made;
  } catch (error) {
    options.signal.throwIfAborted();
    await rm(item.output.file, { force: true });
    if (isNoRoom(error)) throw error;
    const isGone = (error as NodeJS.ErrnoException).code === 'ENOENT';
    return failedOutput(
      item.output,
      words(item, isGone ? ['The uploaded file is no longer there.'] : [explain(error)]),
    );
  } finally {
    await removeUnpacked(item.output.file);
  }
}

async function convert(
  deps: { datatypes: Datatypes },
  item: RunFetch,
  options: FetchOptions,
): Promise<RunOutputResult> {
  const { output } = item;
  if ((await stat(item.source)).size === 0) {
    await take(item.source, output.file);
    return inspectOutput(deps, output, words(item, ['The uploaded file is empty.']));
  }
  if (item.isPage) {
    await take(item.source, output.file);
    return inspectOutput(deps, output, words(item, []));
  }
  const { file, packing, notes } = await unpackUpload(deps, item, options);
  const head = packing ? await readPackedPrefix(file, packing, PROBE_BYTES) : await readPrefix(file, PROBE_BYTES);
  if (head !== undefined) notes.push(...checkClaim(deps, item, head));
  if (packing === undefined) notes.push(...(await takeText(deps, item, file, options)));
  else await take(file, output.file);
  const bytesMax = Math.min(options.bytesMax, READ_BYTES + READ_RATIO * (await stat(output.file)).size);
  const end = new TextEnd(PROBE_BYTES);
  const limits: InspectLimits = { countedBytesMax: options.bytesMax, decompressedBytesMax: bytesMax };
  if (packing !== undefined) limits.onText = (part) => end.add(part);
  const { fault, ...seen } = await inspectOutput(deps, output, '', limits);
  if (fault !== undefined) throw new Error(fault);
  // Lines were counted to the end of the file; where there are none its end was not seen.
  if (packing !== undefined && seen.metadata.data_lines === undefined) {
    await checkWhole(output.file, packing, bytesMax);
  }
  if (packing !== undefined) notes.push(...(await packedNotes(deps, item, seen, head, end)));
  return { ...seen, info: words(item, [seen.info, ...notes]) };
}

async function takeExtra({ output, extra = [] }: RunFetch): Promise<NonNullable<RunOutputResult['extra']>> {
  const taken: { path: string; file: string }[] = [];
  for (const { path, file: source } of extra) {
    if (!staysInside(path)) throw new Error(`The extra file ${path} is named outside its dataset.`);
    const file = join(filesFolder(output.file), path);
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    await take(source, file);
    taken.push({ path, file });
  }
  return taken;
}

/** What its user says of it, and what is to be said to her. */
function words({ info }: Pick<RunFetch, 'info'>, notes: readonly string[]): string {
  return [info ?? '', ...notes].filter((line) => line !== '').join('\n');
}

/** Puts a file that is not packed in its place, and says what is to be known of it. */
async function takeText(
  deps: { datatypes: Datatypes },
  item: RunFetch,
  file: string,
  options: FetchOptions,
): Promise<string[]> {
  const { output, toPosixLines, spaceToTab } = item;
  const isAuto = isUndecided(output.extension);
  const probe = await readPrefix(file, PROBE_BYTES);
  const form = textForm(probe.bytes);
  const notes: string[] = [];
  if (form === undefined) {
    await take(file, output.file);
    return isAuto || isTextType(deps, output.extension) ? nulNotes(probe) : [];
  }
  const isWide = form.encoding !== 'utf-8';
  // Before it is UTF-8 nobody can say of what type it is.
  const isText = isAuto
    ? isWide || isTextType(deps, await deps.datatypes.sniff(file))
    : isTextType(deps, output.extension);
  if (!isText) {
    await take(file, output.file);
    return notes;
  }
  const { size } = await stat(file);
  const end = !isWide && (await lastByte(file)) === END_OF_TEXT ? size - 1 : size;
  const scan: TextScan = isWide ? { hasOtherLineEnds: true, isOpen: false } : await scanText(file, form.markBytes, end);
  const isOther = scan.hasOtherLineEnds || form.markBytes > 0 || end < size;
  if (spaceToTab || (toPosixLines && isOther)) {
    const bytes = createReadStream(file, { end: Math.max(0, end - 1), highWaterMark: 256 * 1024 });
    await pipeline(
      toPosixLines ? asUtf8(bytes, form) : bytes,
      new TextLines({ posix: toPosixLines, tabs: spaceToTab }),
      (lines) => writeInRoom(lines, output.file, options),
      { signal: options.signal },
    );
  } else await take(file, output.file);
  notes.push(...encodingNotes(form, toPosixLines, scan));
  const written = await readPrefix(output.file);
  const sniffed = await deps.datatypes.sniff(output.file);
  const extension = isAuto ? sniffed : output.extension;
  const lines = lastLines(await endBytes(output.file, PROBE_BYTES), PROBE_BYTES);
  notes.push(...textNotes(deps, item, { head: written, extension, end: lines, isOpen: scan.isOpen }));
  return notes;
}

const FORMATS = [
  ['fastq', 'reads'],
  ['fasta', 'sequences'],
  ['interval', 'intervals'],
  ['tabular', 'table'],
  ['csv', 'table'],
] as const;

interface SeenText {
  /** How it begins. */
  head: Prefix;
  extension: string;
  /** Its last lines, where they were seen. */
  end: string | undefined;
  /** The last one had no end when it came. */
  isOpen: boolean;
}

/** What is in a text, packed or not, that its user will not expect. */
function textNotes(deps: { datatypes: Datatypes }, { name }: RunFetch, { head, end, isOpen, ...seen }: SeenText) {
  const text = decodeText(head.bytes);
  const extension = unpackedType(seen.extension);
  const kinds = [extension, ...(deps.datatypes.get(extension)?.parents ?? [])];
  const format = FORMATS.find(([kind]) => kinds.includes(kind))?.[1];
  const misfit = format && formatRemark(text, format);
  if (misfit !== undefined) return [misfit];
  const notes = remarksOn({ text, truncated: head.truncated, extension, name });
  const kind = format === 'reads' ? format : kinds.includes('tabular') ? 'table' : undefined;
  if (kind !== undefined && end !== undefined) notes.push(...endRemarks(end, kind, isOpen));
  return notes;
}

/** What is said of a file that stays packed: nothing in it is changed, so there is more to say. */
async function packedNotes(
  deps: { datatypes: Datatypes },
  item: RunFetch,
  { extension, metadata }: Pick<RunOutputResult, 'extension' | 'metadata'>,
  head: Prefix | undefined,
  end: TextEnd,
): Promise<string[]> {
  const { file } = item.output;
  const notes: string[] = [];
  if ((/(?:^|\.)bam$/.test(extension) || (await isBgzf(file))) && !(await endsAsBgzf(file))) {
    notes.push(
      'The file does not end with the empty block that ends BAM and other BGZF files: it may have been cut off. Compare its size with that of the original.',
    );
  }
  const form = head && textForm(head.bytes);
  if (!head || !form || !isTextType(deps, unpackedType(extension))) return notes;
  const odd = [
    ...(form.encoding === 'utf-8' ? [] : [`is in ${encodingName(form.encoding)}`]),
    ...(form.encoding === 'utf-8' && form.markBytes > 0 ? ['begins with a byte-order mark'] : []),
    ...(end.hasReturns ? ['has Windows line ends (CRLF)'] : []),
  ];
  if (odd.length > 0) {
    notes.push(
      `The text in it ${odd.join(' and ')}, which many tools do not read. It stays so because the file stays packed: unpack it and upload it again to have it changed.`,
    );
  }
  const isSeen = metadata.data_lines !== undefined;
  notes.push(...textNotes(deps, item, { head, extension, end: isSeen ? end.lines() : undefined, isOpen: end.isOpen }));
  return notes;
}

/** `UTF-16` of `utf-16le`. */
function encodingName(encoding: TextForm['encoding']): string {
  return encoding.slice(0, 'utf-16'.length).toUpperCase();
}

function encodingNotes({ encoding }: TextForm, isChanged: boolean, scan: { notUtf8InLine?: number }): string[] {
  if (encoding !== 'utf-8') {
    const name = encodingName(encoding);
    return isChanged
      ? [`The text was converted from ${name} to UTF-8.`]
      : [`The text is in ${name}, which most tools do not read. Upload it with Unix line ends to have it converted.`];
  }
  if (scan.notUtf8InLine === undefined) return [];
  return [
    `The text is not in UTF-8 (see line ${scan.notUtf8InLine}) but in a code page of Windows or an older system. It was kept as it is; save it as UTF-8 and upload it again if letters look wrong.`,
  ];
}

async function lastByte(file: string): Promise<number | undefined> {
  return (await endBytes(file, 1)).at(-1);
}

async function endBytes(file: string, bytesMax: number): Promise<Buffer> {
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    const bytes = Buffer.alloc(Math.min(bytesMax, size));
    await handle.read(bytes, 0, bytes.length, size - bytes.length);
    return bytes;
  } finally {
    await handle.close();
  }
}

/** A second name for the same bytes; a copy where the file system has no second names. */
async function take(file: string, target: string): Promise<void> {
  await rm(target, { force: true });
  try {
    await link(file, target);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') throw error;
    await copyFile(file, target, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
  }
}

/**
 * Reads the parts of an .xlsx file, which are XML documents in a zip archive. The file is untrusted, so the total
 * decompressed size is limited and parts are streamed instead of buffered.
 */

import { posix } from 'node:path';
import type { Entry, ZipFile } from 'yauzl';
import { EventLoopYielder, ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../protocol/runtime/event-loop-yielder.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { spreadsheetWorkbookErrors } from './errors.js';

/** Bytes of XML parsed per event-loop turn, which takes a few milliseconds. */
const BYTES_PER_TURN = 16 * 1024;
const PARTS_MAX = 2000;

export interface XmlParserCallbacks {
  /** Called for each opening tag. Element and attribute names have no namespace prefix. */
  open?(name: string, attributes: Readonly<Record<string, string>>): void;
  text?(text: string): void;
  close?(name: string): void;
  /** Returns true to stop reading the XML part early. */
  isDone?(): boolean;
}

export interface XlsxRelationship {
  /** Last segment of the relationship's type URI: `worksheet`, `styles`, `sharedStrings`. */
  type: string;
  path: string;
}

export class XlsxZipPartReader {
  private readonly budget = new UntrustedInputLimitTracker('workbook', 'The decompressed workbook');

  private constructor(
    private readonly zip: ZipFile,
    private readonly entries: ReadonlyMap<string, Entry>,
  ) {}

  static async open(bytes: Buffer): Promise<XlsxZipPartReader> {
    const { fromBufferPromise } = await import('yauzl');
    const zip = await fromBufferPromise(bytes, { autoClose: false });
    if (zip.entryCount > PARTS_MAX)
      throw spreadsheetWorkbookErrors('unreadable', { reason: `it has over ${PARTS_MAX} parts` });
    const entries = new Map<string, Entry>();
    for await (const entry of zip.eachEntry()) entries.set(entry.fileName, entry);
    return new XlsxZipPartReader(zip, entries);
  }

  /** Streams an XML part to the event handlers. Does nothing if the part does not exist. */
  async read(path: string, events: XmlParserCallbacks): Promise<void> {
    const entry = this.entries.get(path);
    if (entry === undefined) return;
    if (!entry.canDecodeFileData())
      throw spreadsheetWorkbookErrors('unreadable', { reason: 'it is protected by a password' });
    // yauzl fails a part that turns out to be larger than it declares.
    this.budget.spend('bytes', entry.uncompressedSize);
    const { parser } = await import('sax');
    const xml = parser(true);
    xml.onerror = (error) => {
      throw error;
    };
    let depth = 0;
    let attributeCount = 0;
    xml.onattribute = () => this.budget.check('attributes', ++attributeCount);
    xml.onopentag = ({ name, attributes }) => {
      this.budget.check('depth', ++depth);
      attributeCount = 0;
      const plain = Object.entries(attributes).map(([key, value]) => [localName(key), String(value)]);
      events.open?.(localName(name), Object.fromEntries(plain));
    };
    xml.ontext = (text) => events.text?.(text);
    xml.oncdata = (text) => events.text?.(text);
    xml.onclosetag = (name) => {
      depth -= 1;
      events.close?.(localName(name));
    };
    const slices = new EventLoopYielder('reading a workbook');
    const decoder = new TextDecoder();
    for await (const chunk of await this.zip.openReadStreamPromise(entry)) {
      if (slices.isDue(((chunk as Buffer).length / BYTES_PER_TURN) * ITERATIONS_PER_EVENT_LOOP_YIELD))
        await slices.pause();
      xml.write(decoder.decode(chunk as Buffer, { stream: true }));
      if (events.isDone?.()) return;
    }
    xml.close();
  }

  /** Returns a part's relationships by id. An empty `path` returns those of the whole package. */
  async relations(path: string): Promise<Map<string, XlsxRelationship>> {
    const folder = posix.dirname(path);
    const found = new Map<string, XlsxRelationship>();
    await this.read(posix.join(folder, '_rels', `${posix.basename(path)}.rels`), {
      open(name, { Id: id, Type: type = '', Target: target }) {
        if (name !== 'Relationship' || !id || !target) return;
        const whole = target.startsWith('/') ? target.slice(1) : posix.join(folder, target);
        found.set(id, { type: posix.basename(type), path: whole });
      },
    });
    return found;
  }
}

function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1);
}

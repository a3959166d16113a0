/**
 * The parts of an .xlsx file: XML in a zip archive. Anybody may have made it, so all that is unpacked is counted, and
 * nothing is held but what the reader keeps.
 */
import { posix } from 'node:path';
import type { Entry, ZipFile } from 'yauzl';
import { workbookErrors } from './errors.js';

/** A sheet of 10,000 lines and 20 columns takes ten. */
const UNPACKED_BYTES_MAX = 32 * 1024 * 1024;
const PARTS_MAX = 2000;

export interface XmlEvents {
  /** Names are without the prefix of their namespace. */
  open?(name: string, attributes: Readonly<Record<string, string>>): void;
  text?(text: string): void;
  close?(name: string): void;
  /** True: nothing more is wanted of this part. */
  isDone?(): boolean;
}

export interface Relation {
  /** The last word of its type: `worksheet`, `styles`, `sharedStrings`. */
  type: string;
  path: string;
}

export class XlsxParts {
  private unpacked = 0;

  private constructor(
    private readonly zip: ZipFile,
    private readonly entries: ReadonlyMap<string, Entry>,
  ) {}

  static async open(bytes: Buffer): Promise<XlsxParts> {
    const { fromBufferPromise } = await import('yauzl');
    const zip = await fromBufferPromise(bytes, { autoClose: false });
    if (zip.entryCount > PARTS_MAX) throw workbookErrors('unreadable', { reason: `it has over ${PARTS_MAX} parts` });
    const entries = new Map<string, Entry>();
    for await (const entry of zip.eachEntry()) entries.set(entry.fileName, entry);
    return new XlsxParts(zip, entries);
  }

  /** Reads nothing where there is no such part. */
  async read(path: string, events: XmlEvents): Promise<void> {
    const entry = this.entries.get(path);
    if (entry === undefined) return;
    if (!entry.canDecodeFileData()) throw workbookErrors('unreadable', { reason: 'it is protected by a password' });
    const { parser } = (await import('sax')).default;
    const xml = parser(true);
    xml.onerror = (error) => {
      throw error;
    };
    xml.onopentag = ({ name, attributes }) => {
      const plain = Object.entries(attributes).map(([key, value]) => [localName(key), String(value)]);
      events.open?.(localName(name), Object.fromEntries(plain));
    };
    xml.ontext = (text) => events.text?.(text);
    xml.oncdata = (text) => events.text?.(text);
    xml.onclosetag = (name) => events.close?.(localName(name));
    const decoder = new TextDecoder();
    for await (const chunk of await this.zip.openReadStreamPromise(entry)) {
      this.unpacked += (chunk as Buffer).length;
      if (this.unpacked > UNPACKED_BYTES_MAX) {
        throw workbookErrors('unreadable', {
          reason: `it is larger than ${UNPACKED_BYTES_MAX / 2 ** 20} MiB, unpacked`,
        });
      }
      xml.write(decoder.decode(chunk as Buffer, { stream: true }));
      if (events.isDone?.()) return;
    }
    xml.close();
  }

  /** What a part refers to, by the id that it says. `path` empty: the file as a whole. */
  async relations(path: string): Promise<Map<string, Relation>> {
    const folder = posix.dirname(path);
    const found = new Map<string, Relation>();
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

/**
 * The compact form in which a node advertises its tools and reference data: a sorted list of 8-byte fingerprints. A
 * catalog only guides routing. The node that runs a job checks the job's requirements itself, so a fingerprint
 * collision can misroute work but never causes a wrong result.
 */
import { hash } from 'node:crypto';
import { getDigestWithoutNode, getRequirementOriginNodeHash, type ToolOrDataRequirement } from './needs.js';

/**
 * A hash of a required tool or reference data, as two or four words of 8 hex digits. The first identifies the tool or
 * data table key, the second its version or content. A tool with pinned code has two more, for the code and the node
 * that accepted the work; a catalog must match one of those two.
 */
export type ToolOrReferenceFingerprint = string;

export const ADVERTISED_TOOL_HASH_BYTES = 8;
const ANY_VARIANT = '00000000';
const NODE_NAME = '00000000';

/** Computes a requirement's fingerprint. An empty tool version or a missing digest acts as a wildcard. */
export function fingerprintToolOrReference(need: ToolOrDataRequirement): ToolOrReferenceFingerprint {
  const name = need.kind === 'tool' ? [need.kind, need.id] : [need.kind, need.table, need.key];
  const variant = need.kind === 'tool' ? need.version : need.digest;
  const word = (...parts: string[]) => hash('sha256', JSON.stringify(parts)).slice(0, 8);
  const plain = word(...name) + (variant ? word(...name, variant) : ANY_VARIANT);
  const code = need.kind === 'tool' && getDigestWithoutNode(need);
  return code
    ? plain + word(...name, need.version, code) + word('node', getRequirementOriginNodeHash(need) ?? '')
    : plain;
}

/**
 * Removes the part of a tool's fingerprint that pins its wrapper and scripts, so that any installation of the same tool
 * version matches.
 */
export function withoutToolCodeFingerprint(need: ToolOrReferenceFingerprint): ToolOrReferenceFingerprint {
  return need.slice(0, 2 * ADVERTISED_TOOL_HASH_BYTES);
}

/**
 * Splits the fingerprint of a required tool or reference data into the entries to look up in a node's catalog: the
 * version or content, then the tool's code and the node at which the work was submitted.
 */
function toCatalogEntries(need: ToolOrReferenceFingerprint): string[] {
  const [name = '', variant, code, node] = need.match(/.{8}/g) ?? [];
  return code ? [name + variant, name + code, NODE_NAME + node] : [need];
}

export class AdvertisedToolsAndReferenceData {
  private readonly entries: DataView;
  readonly size: number;

  constructor(readonly bytes: Buffer) {
    this.entries = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.size = Math.floor(bytes.length / ADVERTISED_TOOL_HASH_BYTES);
  }

  static of(needs: readonly ToolOrDataRequirement[]): AdvertisedToolsAndReferenceData {
    return new AdvertisedToolsAndReferenceData(
      Buffer.from([...new Set(needs.map(fingerprintToolOrReference).flatMap(toCatalogEntries))].sort().join(''), 'hex'),
    );
  }

  /** Returns a function that lists which of `needs` a catalog lacks. It parses them once for any number of catalogs. */
  static lacking(
    needs: readonly ToolOrReferenceFingerprint[],
  ): (catalog: AdvertisedToolsAndReferenceData | undefined) => ToolOrReferenceFingerprint[] {
    const parsed = needs.map((need) => {
      const [required, ...alternatives] = toCatalogEntries(need).map((entry) => ({
        name: Number.parseInt(entry.slice(0, 8), 16),
        variant: Number.parseInt(entry.slice(8), 16),
      }));
      const isIn = (catalog: AdvertisedToolsAndReferenceData | undefined) =>
        required &&
        catalog?.contains(required) &&
        (alternatives.length === 0 || alternatives.some((entry) => catalog.contains(entry)));
      return { need, isIn };
    });
    return (catalog) => parsed.filter(({ isIn }) => !isIn(catalog)).map(({ need }) => need);
  }

  has(need: ToolOrReferenceFingerprint): boolean {
    return AdvertisedToolsAndReferenceData.lacking([need])(this).length === 0;
  }

  private contains({ name, variant }: { name: number; variant: number }): boolean {
    let low = 0;
    let high = this.size;
    while (low < high) {
      const middle = (low + high) >> 1;
      const offset = middle * ADVERTISED_TOOL_HASH_BYTES;
      let order = this.entries.getUint32(offset) - name;
      if (order === 0 && variant !== 0) order = this.entries.getUint32(offset + 4) - variant;
      if (order === 0) return true;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return false;
  }
}

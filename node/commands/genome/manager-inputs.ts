/**
 * Builds the inputs of a data manager's job. Parameters are found by name in the loaded wrapper, because their groups
 * differ between revisions. A missing one is an error, so that no setting is lost.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { BWA_LINEAR_BASES_MAX } from '../../toolbox/data-tables/genome-managers.js';
import type { LoadedTool, LoadedToolParameter } from '../../toolbox/loaded.js';
import { genomeErrors } from './errors.js';
import type { FastaSummary } from './fasta.js';

type Wrapper = Pick<LoadedTool, 'id' | 'version' | 'inputs'>;

const STAR_DEFAULTS = { genomeSAindexNbases: 14, genomeChrBinNbits: 18 };
/** STAR wastes up to one bin per sequence, which only matters for assemblies with more sequences than this. */
const STAR_FEW_SEQUENCES = 5000;
/** `bwa index -a is` counts both strands in a signed 32-bit number, and writes an invalid index when that overflows. */
const BWA_OVERFLOW_BASES = 2 ** 30;

/** Returns the values for the manager that fetches a sequence: from a dataset, or else from UCSC by FTP. */
export function getSequenceValues(key: string, name: string, dataset: string | undefined): JsonObject {
  return {
    dbkey_source_selector: 'new',
    dbkey: key,
    dbkey_name: name,
    sequence_id: key,
    sequence_name: name,
    ...(dataset === undefined
      ? { reference_source_selector: 'ucsc', requested_dbkey: key }
      : { reference_source_selector: 'history', input_fasta: { src: 'hda', id: dataset } }),
  };
}

/** @throws `genome/unknown-manager` */
export function getIndexValues(tool: Wrapper, key: string): JsonObject {
  const all = flatten(tool.inputs);
  const genome = all.find(({ dynamic }) => dynamic?.source.kind === 'table' && dynamic.source.table === 'all_fasta');
  if (genome === undefined) throw unknownManagerError(tool, 'it has no parameter that selects from all_fasta');
  return { [genome.name]: key, ...keepAccepted(tool, { sequence_id: key }) };
}

/**
 * Returns the settings that STAR's manual prescribes. Its defaults crash on small or fragmented genomes, and the newer
 * managers' own formula gives a human genome bins of 8 bases, which costs every mapping job gigabytes.
 */
export function getStarValues(
  tool: Wrapper,
  { bases, sequences }: Pick<FastaSummary, 'bases' | 'sequences'>,
): JsonObject {
  const indexBases = Math.max(1, Math.floor(Math.log2(bases) / 2 - 1));
  const binBits = Math.floor(Math.log2(Math.max(bases / sequences, 100)));
  return {
    ...keepAccepted(tool, { ...STAR_DEFAULTS, auto_sa_index_nbases: false, auto_chr_bin_nbits: false }),
    ...(indexBases < STAR_DEFAULTS.genomeSAindexNbases && { genomeSAindexNbases: indexBases }),
    ...(sequences > STAR_FEW_SEQUENCES && binBits < STAR_DEFAULTS.genomeChrBinNbits && { genomeChrBinNbits: binBits }),
  };
}

/** Returns BWA's algorithm. Left to themselves, older managers take `is` for up to twice the size that it can index. */
export function getBwaValues(tool: Wrapper, bases: number): JsonObject {
  const values = { index_algorithm: bases > BWA_LINEAR_BASES_MAX ? 'bwtsw' : 'is' };
  return bases < BWA_OVERFLOW_BASES ? keepAccepted(tool, values) : values;
}

/** Omits the values that the wrapper has no parameter for. Only for settings without which the index is still valid. */
function keepAccepted(tool: Wrapper, values: JsonObject): JsonObject {
  const names = new Set(flatten(tool.inputs).map(({ name }) => name));
  return Object.fromEntries(Object.entries(values).filter(([name]) => names.has(name)));
}

/**
 * Nests the values as the wrapper does. A conditional without a value for its selector takes the first case that has
 * one of the parameters.
 * @throws `genome/unknown-manager`
 */
export function buildManagerInputs(tool: Wrapper, values: JsonObject): JsonObject {
  const unused = new Set(Object.keys(values));
  const fill = (parameters: readonly LoadedToolParameter[]): JsonObject => {
    const state: JsonObject = {};
    for (const { name, type, test, cases = [], inputs = [] } of parameters) {
      if (type === 'section') state[name] = fill(inputs);
      else if (test) {
        const chosen = cases.find((one) =>
          test.name in values
            ? one.value === values[test.name]
            : flatten(one.inputs).some(({ name }) => unused.has(name)),
        );
        if (chosen === undefined) continue;
        unused.delete(test.name);
        state[name] = { [test.name]: chosen.value, ...fill(chosen.inputs) };
      } else if (unused.delete(name)) state[name] = values[name] ?? null;
    }
    return state;
  };
  const state = fill(tool.inputs);
  if (unused.size > 0) throw unknownManagerError(tool, `it does not accept the settings ${[...unused].join(', ')}`);
  return state;
}

export function unknownManagerError({ id, version }: Pick<Wrapper, 'id' | 'version'>, reason: string): Error {
  return genomeErrors('unknown-manager', { tool: id, version, reason });
}

function flatten(parameters: readonly LoadedToolParameter[]): LoadedToolParameter[] {
  return parameters.flatMap((parameter) => [
    parameter,
    ...flatten([...(parameter.inputs ?? []), ...(parameter.cases ?? []).flatMap(({ inputs }) => inputs)]),
  ]);
}

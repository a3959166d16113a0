/**
 * Names the machines that this version refuses, for `upgrade --check` and `doctor`. Both are used before an upgrade, so
 * the data folder and the program that runs on it may be of any release.
 */
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { compareVersions, OLDEST_SUPPORTED_PEER_VERSION, UPGRADE_PATHS } from '../../protocol/wire/versions.js';

export interface KnownMachine {
  kind: 'coordinator' | 'member' | 'volunteer';
  name: string;
  /** The version that it last ran, or null if the folder does not say. */
  version: string | null;
}

/** Returns the machines that are too old, or may be. */
export function selectOutdatedMachines(machines: readonly KnownMachine[]): KnownMachine[] {
  return machines.filter(
    ({ version }) => version === null || compareVersions(version, OLDEST_SUPPORTED_PEER_VERSION) < 0,
  );
}

/** Describes the result of `selectOutdatedMachines`, as problems with their remedies. */
export function describeOutdatedMachines(machines: readonly KnownMachine[]): { problem: string; remedy: string }[] {
  const oldest = OLDEST_SUPPORTED_PEER_VERSION;
  const list = (some: readonly KnownMachine[]) =>
    some.map(({ name, version }) => sanitiseForDisplay(version === null ? name : `${name} (${version})`)).join(', ');
  const unknown = machines.filter(({ version }) => version === null);
  const volunteers = machines.filter(({ kind, version }) => kind === 'volunteer' && version !== null);
  const peers = machines.filter(({ kind, version }) => kind !== 'volunteer' && version !== null);
  const findings = [
    { of: peers, problem: `This version works only with ${oldest} or later, and refuses:`, remedy: UPGRADE_PATHS },
    {
      of: volunteers,
      problem: `This version refuses these volunteers, which are older than ${oldest}:`,
      remedy: 'Ask their owners to upgrade them. They keep their enrolment.',
    },
    {
      of: unknown,
      problem: `These machines are refused if they are older than ${oldest}, and their versions are not recorded here:`,
      remedy: 'Check each of them with `galaxy-node --version`.',
    },
  ];
  return findings.flatMap(({ of, problem, remedy }) =>
    of.length > 0 ? { problem: `${problem} ${list(of)}.`, remedy } : [],
  );
}

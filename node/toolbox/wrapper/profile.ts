/**
 * Tool profiles: a wrapper's `profile` is the Galaxy version whose behaviour it expects. The list of changes comes from
 * Galaxy's tool schema ("Tool profile"), and only this file compares profile versions. Where old and new syntax are
 * distinguishable (both forms of galaxy.json, full or short parameter paths, format="input"), every profile accepts
 * both.
 * The default is the oldest profile. As in Galaxy, a profile newer than any known one is rejected.
 */
import { invalidWrapperError, toolErrors, type WrapperSourcePosition } from '../errors.js';

export interface ToolProfileBehaviourChange {
  since: string;
  name: keyof ToolProfileBehaviour | 'data-sources' | 'credentials' | 'template-files' | 'extra-files';
  what: string;
}

/** The behaviour switches that follow from a wrapper's profile. */
export interface ToolProfileBehaviour {
  /** The declared profile version, or the oldest if none is declared. */
  profile: string;
  /** Whether, by default, output on standard error means failure rather than a non-zero exit code. */
  stderrIsFailure: boolean;
  /** Whether the `interpreter` attribute of `<command>` is honoured. */
  interpreter: boolean;
  /** Whether files named `primary_…` become datasets without `<discover_datasets>`. */
  findsPrimaryFiles: boolean;
  /** Whether the tool may omit its version, which then defaults to 1.0.0. */
  versionOptional: boolean;
  /** Whether each job gets its own HOME folder. */
  jobHome: boolean;
  /** The Python major version that the templates are written for. */
  python: 2 | 3;
  /** Whether JSON config files use null for an empty selection and a list for multiple values. */
  typedJson: boolean;
  /** Whether the command runs with `set -e`. */
  strictShell: boolean;
  /** Whether tests check the order of an output collection's elements. */
  elementOrder: boolean;
  /** Whether whitespace around `from_work_dir` is trimmed. */
  trimFromWorkDir: boolean;
  /** Whether templates see an empty optional text parameter as None. */
  emptyTextIsNone: boolean;
  /** Whether a `data_column` parameter must have a `data_ref`. */
  dataRefRequired: boolean;
  /** Whether a test that sets an unknown parameter is invalid. Older wrappers often have such tests. */
  testNamesStrict: boolean;
}

export const OLDEST_TOOL_PROFILE = '16.01';
/** The newest supported profile. Releases after the last entry of `TOOL_PROFILE_BEHAVIOUR_CHANGES` changed nothing. */
export const NEWEST_TOOL_PROFILE = '26.1';

/** The behaviour changes of each profile, oldest first. The linter shows `what` to tool authors. */
export const TOOL_PROFILE_BEHAVIOUR_CHANGES: readonly ToolProfileBehaviourChange[] = [
  { since: '16.04', name: 'extra-files', what: 'extra outputs are found by <discover_datasets> only' },
  { since: '16.04', name: 'interpreter', what: 'interpreter= is replaced by $__tool_directory__' },
  { since: '16.04', name: 'template-files', what: '$param_file is replaced by <configfile>' },
  { since: '16.04', name: 'versionOptional', what: 'a tool must declare its version' },
  { since: '16.04', name: 'stderrIsFailure', what: 'an exit code other than 0 is a failure, output on stderr is not' },
  { since: '18.01', name: 'jobHome', what: 'each job has its own home folder' },
  { since: '19.05', name: 'python', what: 'templates are Python 3' },
  { since: '20.05', name: 'typedJson', what: 'JSON config files use null and lists' },
  { since: '20.09', name: 'strictShell', what: 'the command stops at the first step that fails (set -e)' },
  { since: '20.09', name: 'elementOrder', what: 'tests check the order of collection elements' },
  { since: '21.09', name: 'trimFromWorkDir', what: 'whitespace around from_work_dir is no longer trimmed' },
  { since: '21.09', name: 'data-sources', what: 'data source tools must provide their own Python' },
  { since: '23.0', name: 'emptyTextIsNone', what: 'an empty optional text parameter is None in templates' },
  { since: '24.0', name: 'data-sources', what: 'data source tools get declared request parameters only' },
  { since: '24.2', name: 'dataRefRequired', what: 'a data_column requires a data_ref' },
  { since: '24.2', name: 'testNamesStrict', what: 'tests may only set parameters that exist' },
  { since: '25.1', name: 'credentials', what: 'credentials are declared in <requirements>' },
];

/** Compares profile versions; negative if `a` is older. `16.4` equals `16.04`. */
export function compareToolProfileVersions(a: string, b: string): number {
  const [year = 0, month = 0] = a.split('.').map(Number);
  const [otherYear = 0, otherMonth = 0] = b.split('.').map(Number);
  return year - otherYear || month - otherMonth;
}

/**
 * Returns the behaviour switches for a wrapper's profile.
 * @throws `toolbox/profile` if the profile is too new, `toolbox/wrapper` if it is invalid
 */
export function resolveToolProfileBehaviour(
  written: string | undefined,
  pythonVersion: string | undefined,
  spot: WrapperSourcePosition,
): ToolProfileBehaviour {
  const profile = written?.trim() || OLDEST_TOOL_PROFILE;
  if (!/^\d{1,2}(?:\.\d{1,2}){0,3}$/.test(profile))
    throw invalidWrapperError(`profile="${profile}" is not a valid Galaxy version`, spot);
  if (compareToolProfileVersions(profile, NEWEST_TOOL_PROFILE) > 0) {
    throw toolErrors('profile', { file: spot.file, line: spot.line, profile, newest: NEWEST_TOOL_PROFILE });
  }
  const has = (name: ToolProfileBehaviourChange['name']) =>
    TOOL_PROFILE_BEHAVIOUR_CHANGES.some(
      (change) => change.name === name && compareToolProfileVersions(profile, change.since) >= 0,
    );
  return {
    profile,
    stderrIsFailure: !has('stderrIsFailure'),
    interpreter: !has('interpreter'),
    findsPrimaryFiles: !has('extra-files'),
    versionOptional: !has('versionOptional'),
    jobHome: has('jobHome'),
    python: pythonOf(pythonVersion, has('python') ? 3 : 2, spot),
    typedJson: has('typedJson'),
    strictShell: has('strictShell'),
    elementOrder: has('elementOrder'),
    trimFromWorkDir: !has('trimFromWorkDir'),
    emptyTextIsNone: has('emptyTextIsNone'),
    dataRefRequired: has('dataRefRequired'),
    testNamesStrict: has('testNamesStrict'),
  };
}

function pythonOf(written: string | undefined, otherwise: 2 | 3, spot: WrapperSourcePosition): 2 | 3 {
  if (written === undefined) return otherwise;
  const major = /^\s*v?(\d+)(?:\.\d+)*\s*$/.exec(written)?.[1];
  if (major === undefined)
    throw invalidWrapperError(`python_template_version="${written}" is not a valid Python version`, spot);
  return Number(major) < 3 ? 2 : 3;
}

/** Types for a wrapper's `<test>` cases: inputs and expected outputs. Parsed by test-xml.ts. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import type { WrapperSourcePosition } from '../errors.js';
import type { CredentialValues } from '../requirements/credentials.js';

export interface ToolTest {
  /** The test's position in the wrapper, starting at 1. */
  number: number;
  spot: WrapperSourcePosition;
  /** Parse errors that prevent the test from running. The other fields hold whatever could be parsed. */
  problems: ToolTestParseError[];
  inputs: ToolTestInput[];
  /** The values that the test supplies for the tool's services. */
  credentials?: (CredentialValues & { name: string })[];
  outputs: ExpectedToolTestOutput[];
  collections: ExpectedToolTestCollection[];
  expectFailure: boolean;
  /** Whether the test itself is expected to fail. Used to test the test runner. */
  expectTestFailure: boolean;
  expectExitCode: number | undefined;
  expectNumOutputs: number | undefined;
  maxSeconds: number | undefined;
  command: ToolTestAssertion[] | undefined;
  commandVersion: ToolTestAssertion[] | undefined;
  stdout: ToolTestAssertion[] | undefined;
  stderr: ToolTestAssertion[] | undefined;
}

export interface ToolTestParseError extends WrapperSourcePosition {
  message: string;
}

/** The value that a test gives a parameter. For data parameters, `value` names files. */
export interface ToolTestInput {
  spot: WrapperSourcePosition;
  /** The parameter path, such as `a|b_0|c`. A bare name may also refer to a nested parameter. */
  path: string;
  /** The raw `value` attribute. Undefined if the value is given in another form. */
  value: string | undefined;
  /** The list from `values="a,b"`. */
  values: string[] | undefined;
  json: JsonValue | undefined;
  ftype: string | undefined;
  dbkey: string | undefined;
  /** A URL to download the input file from. */
  location: string | undefined;
  /** The remaining XML attributes, such as the class (`File` or `Directory`) and tags. */
  attributes: Record<string, string>;
  metadata: Record<string, string>;
  /** Files of a composite dataset, in order. */
  compositeData: string[];
  /** Changes to the uploaded dataset's attributes, from `<edit_attributes type="name" value="x"/>`. */
  edits: { type: string; value: string }[];
  collection: ToolTestInputCollection | undefined;
}

export interface ToolTestInputCollection {
  type: string;
  name: string;
  elements: { identifier: string; input?: ToolTestInput; collection?: ToolTestInputCollection }[];
}

/** The checks that a test applies to an output dataset. */
export interface ToolTestDatasetChecks {
  spot: WrapperSourcePosition;
  file: string | undefined;
  location: string | undefined;
  json: JsonValue | undefined;
  ftype: string | undefined;
  compare: ToolTestComparisonMode;
  linesDiff: number;
  delta: number;
  deltaFrac: number | undefined;
  sort: boolean;
  decompress: boolean;
  md5: string | undefined;
  /** The expected checksum with its algorithm, such as `sha256$…`. */
  checksum: string | undefined;
  /** The distance metric for image comparisons. */
  metric: string;
  eps: number;
  pinLabels: string | undefined;
  /** The expected number of datasets or elements. */
  count: number | undefined;
  metadata: Record<string, string>;
  assertions: ToolTestAssertion[] | undefined;
  extraFiles: ExpectedToolTestExtraFile[];
}

export const TOOL_TEST_COMPARISON_MODES = [
  'diff',
  're_match',
  're_match_multiline',
  'contains',
  'sim_size',
  'image_diff',
] as const;
export type ToolTestComparisonMode = (typeof TOOL_TEST_COMPARISON_MODES)[number];

export interface ExpectedToolTestOutput extends ToolTestDatasetChecks {
  name: string;
  discovered: (ToolTestDatasetChecks & { designation: string })[];
}

export interface ExpectedToolTestExtraFile extends ToolTestDatasetChecks {
  kind: 'file' | 'directory';
  name: string | undefined;
}

export interface ExpectedToolTestCollectionElement extends ToolTestDatasetChecks {
  identifier: string;
  elements: ExpectedToolTestCollectionElement[];
}

export interface ExpectedToolTestCollection {
  spot: WrapperSourcePosition;
  name: string;
  type: string | undefined;
  count: number | undefined;
  attributes: Record<string, string>;
  elements: ExpectedToolTestCollectionElement[];
}

/** A test assertion such as `<has_text text="x"/>`. Some, like `<has_archive_member>`, contain nested assertions. */
export interface ToolTestAssertion {
  spot: WrapperSourcePosition;
  name: string;
  attributes: Record<string, string>;
  children: ToolTestAssertion[];
}

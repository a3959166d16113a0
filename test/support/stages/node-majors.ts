/** The supported major versions of Node (see `engines` in package.json, and the README). */
export const SUPPORTED_NODE_MAJORS = [20, 22, 24, 26];

/** The version of npm with which each of them is tested. Together they cover the supported versions of npm. */
export const NPM_MAJOR_BY_NODE: Record<number, number> = { 20: 10, 22: 10, 24: 12, 26: 11 };

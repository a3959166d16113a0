/** The supported major versions of Node (see `engines` in package.json, and the README). */
export const SUPPORTED_NODE_MAJORS = [20, 22, 24];

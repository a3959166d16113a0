/** The Galaxy version that this node reports, which matches its web client. API clients use it to detect features. */
export const GALAXY_VERSION = { major: '26.1', minor: '2' } as const;

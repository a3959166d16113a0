/** The Galaxy version that this node reports, which matches its web client. API clients use it to detect features. */
export const GALAXY_VERSION = { major: '26.1', minor: '2' } as const;

/** Returns the Galaxy version under which a job was submitted. Releases that recorded none reported 25.1. */
export function getGalaxyVersionOfJob({ galaxyVersion }: { galaxyVersion?: string | undefined }): string {
  return galaxyVersion ?? '25.1';
}

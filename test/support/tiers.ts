/** The test tiers. Each is a folder of test/ and a project of vitest, so the folder of a test file decides its tier. */
export const TEST_TIERS = ['unit', 'smoke', 'integration', 'e2e', 'package'] as const;
export type TestTier = (typeof TEST_TIERS)[number];

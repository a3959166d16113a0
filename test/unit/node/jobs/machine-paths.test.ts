import { expect, it } from 'vitest';
import { listSystemPathsHiddenFromJobs } from '../../../../node/jobs/isolation/machine-paths.js';

it("hides the default data folders of the user's own services", () => {
  expect(listSystemPathsHiddenFromJobs({ HOME: '/home/ada', XDG_DATA_HOME: '/data/ada' })).toEqual(
    expect.arrayContaining(['/home/ada/.local/share/galaxy-coordinator', '/data/ada/galaxy-node']),
  );
});

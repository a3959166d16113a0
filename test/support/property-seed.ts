/** Seeds the property tests, so that a run is repeatable. `GALAXY_TEST_SEED` selects other inputs. */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env.GALAXY_TEST_SEED ?? 1) });

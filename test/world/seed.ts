const chosen = process.env["WORLD_SEED"] ?? "1";
if (!/^[1-9]\d*$/.test(chosen))
  throw new Error(`WORLD_SEED takes a positive integer, not "${chosen}"`);

/** A test that runs the seeds 1 to 30 gets 30 other seeds with each value of WORLD_SEED. */
const stride = 1000;

/** Returns the seed for the random numbers of a simulation: its own, shifted by the environment variable WORLD_SEED. */
export const shiftedSeed = (seed = 1): number => seed + stride * (Number(chosen) - 1);

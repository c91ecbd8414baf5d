/**
 * Returns a function that turns a random number between 0 and 1 into a key from 0 to below `count`, with a Zipf
 * distribution: the nth key is chosen 1/n as often as the first.
 */
export function zipfKeys(count: number): (drawn: number) => number {
  const sums = new Float64Array(count);
  for (let n = 0, sum = 0; n < count; n++) sums[n] = sum += 1 / (n + 1);
  return (drawn) => {
    const weight = drawn * sums.at(-1)!;
    let [low, high] = [0, count - 1];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (sums[middle]! < weight) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}

export const zipfKey = zipfKeys(1000);

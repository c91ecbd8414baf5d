/** The oldest supported version of Node, as `engines` in package.json states it. */
const oldestMajor = 26;

/**
 * To be called before anything else, since an older Node.js fails with obscure errors.
 *
 * @param version that of Node.js, such as `26.1.0`.
 * @throws Error if it is too old.
 */
export function checkNodeVersion(version = process.versions.node): void {
  if (Number.parseInt(version, 10) >= oldestMajor) return;
  throw new Error(
    `quorumkv needs Node.js ${oldestMajor} or later, and this is ${version}: install it from https://nodejs.org. ` +
      "If your package.json lists the package node, also run `npm uninstall node`",
  );
}

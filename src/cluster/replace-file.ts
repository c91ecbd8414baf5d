/** Replaces a file by renaming a complete new one, which keeps the owner and mode of the old one, and the links to it. */
import * as fs from "node:fs";
import { basename, dirname, isAbsolute, join } from "node:path";

/** The path of an open file descriptor, to which links such as /dev/stdout lead. */
export const descriptorPattern = /^\/(?:dev|proc\/\d+)\/fd\/\d+$/;

/** Returns the path at the end of a chain of symbolic links. Unlike with `realpath`, the file need not exist. */
export function followLinks(path: string): string {
  // The kernel refuses a loop of links, and another user's link in a shared folder such as /tmp.
  fs.statSync(path, { throwIfNoEntry: false });
  const folder = fs.existsSync(dirname(path))
    ? fs.realpathSync.native(dirname(path))
    : dirname(path);
  const real = join(folder, basename(path));
  if (descriptorPattern.test(real)) return real;
  if (!fs.lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()) return path;
  const link = fs.readlinkSync(path);
  // `join` would drop a `..` that follows a link to a folder.
  return followLinks(isAbsolute(link) ? link : `${folder}/${link}`);
}

/**
 * Gives a new file the owner and mode of an old one, without which the service that reads it could be locked out.
 * Returns false if that is not permitted: only root can give a file to another user.
 */
export function copyAccess(path: string, { uid, gid, mode }: fs.Stats): boolean {
  const created = fs.statSync(path);
  try {
    if (created.uid !== uid || created.gid !== gid) fs.chownSync(path, uid, gid);
  } catch {
    return false;
  }
  try {
    fs.chmodSync(path, mode);
  } catch {
    // Some file systems have no modes.
  }
  return true;
}

/**
 * A crash or a full disk leaves either the old text or the new one, except in a file of another user, which is overwritten.
 *
 * @param mode for a file that does not exist yet.
 */
export function replaceFile(path: string, text: string, mode = 0o666): void {
  const target = followLinks(path);
  const existing = fs.statSync(target, { throwIfNoEntry: false });
  const part = `${target}.new`;
  // A crash can have left one with another mode.
  fs.rmSync(part, { force: true });
  fs.writeFileSync(part, text, { mode });
  if (existing === undefined || copyAccess(part, existing)) return fs.renameSync(part, target);
  fs.rmSync(part);
  fs.writeFileSync(target, text);
}

/**
 * The commands and options in a script that completes them in fish, each in a line such as
 * `ns create --replicas VALUE`. Options that all commands have follow no command.
 */
export function commandsIn(fishScript: string): readonly string[] {
  const line = /^complete .*__quorumkv_at "(.*?)"' (?:-f -a (\S+)|-l (\S+)( -r)?)/gm;
  const all = Array.from(
    fishScript.matchAll(line),
    ([, path = "", command, option, value]) =>
      [path, command ?? `--${option}${value === undefined ? "" : " VALUE"}`] as const,
  );
  const shared = new Set(all.flatMap(([path, name]) => (path === "" ? [name] : [])));
  return all
    .filter(([path, name]) => path === "" || !name.startsWith("--") || !shared.has(name))
    .map(([path, name]) => `${path} ${name}`.trim());
}

/** The flags in the help of `npm start`, such as `--port VALUE`. */
export const flagsIn = (help: string): readonly string[] =>
  Array.from(help.matchAll(/^ +(--[\w-]+)( \S+)?  /gm), ([, flag, value]) =>
    value === undefined ? flag! : `${flag} VALUE`,
  );

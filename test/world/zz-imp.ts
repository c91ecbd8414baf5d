import { GeographySimulation } from "./world.ts";
const out=[];
for (let seed=1; seed<=16; seed++) { const world = new GeographySimulation({ regions: ["enam","wnam","weur"], seed });
  await world.run(async () => {
    for (const from of ["enam", "weur", "weur"] as const) await world.succeed(from, "PUT", "/keys/a", { body: "1" });
    for (let n = 0; n < 20; n++) await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then: Array.from({ length: 128 }, (_, i) => ({ op: "put", key: `k${n}/${i}`, value: "v" })) }) });
    const body = (await world.succeed("enam", "GET", "/export")).text;
    world.degrade({ from: "weur", to: "enam", callers: "edges", kind: "loss", degree: 0.3 });
    out.push(Math.round((await world.ask("weur", "POST", "/import", { body })).ms));
  }); }
console.log(out.join(" "));

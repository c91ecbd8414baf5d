import process from "node:process";
import node from "@astrojs/node";
import { defineConfig } from "astro/config";

export default defineConfig({
  output: "server",
  adapter: node({ mode: "middleware" }),
  session: {
    driver: {
      entrypoint: "quorumkv/unstorage",
      config: { url: process.env.QUORUMKV_URL, namespace: "astro", base: "sessions", ttl: "1d" },
    },
  },
});

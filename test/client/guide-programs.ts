/** Programs that follow the advice of a guide which has no code for it. Each has the form of an example of the manual. */
const asExample = (code: string): string => `\`\`\`ts${code}\`\`\`\n`;

/** A collection with a unique and a non-unique index, as docs/guides/model-data.md recommends for a query by value. */
export const productsExample = asExample(`
import { hasCode } from "quorumkv";
import { collection } from "quorumkv/collection";
import { z } from "zod";

const Product = z.object({ slug: z.string(), category: z.string() });
const products = collection("products", Product, {
  unique: { slug: (product) => product.slug },
  index: { category: (product) => product.category },
});

async function saveProduct(id: string, product: z.input<typeof Product>): Promise<"saved" | "slug taken"> {
  try {
    await products(kv).put(id, product);
    return "saved";
  } catch (error) {
    if (hasCode(error, "not_unique")) return "slug taken";
    throw error;
  }
}

await saveProduct("p1", { slug: "red-mug", category: "kitchen" }); // "saved"
await saveProduct("p2", { slug: "red-mug", category: "office" }); // "slug taken"
await saveProduct("p1", { slug: "red-mug", category: "office" }); // "saved"

(await products(kv).find("slug", "red-mug"))?.id; // "p1"
(await products(kv).list({ index: "category", where: "office" })).items.map(({ id }) => id); // ["p1"]
(await products(kv).list({ index: "category", where: "kitchen" })).items; // []
`);

/** The API keys of docs/guides/read-on-every-request.md#api-keys-with-revocation. */
export const apiKeysExample = asExample(`
/** The store holds only hashes, so an export or a backup contains no usable API key. */
async function nameOf(apiKey: string): Promise<string> {
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(apiKey)));
  return \`api-keys/\${Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("")}\`;
}

async function issueKey(user: string): Promise<string> {
  const apiKey = crypto.randomUUID();
  await kv.put(await nameOf(apiKey), user);
  return apiKey;
}

async function revokeKey(apiKey: string): Promise<void> {
  await kv.delete(await nameOf(apiKey));
}

/** Returns the user of an API key, or the HTTP status with which to reject the request. */
async function authenticate(apiKey: string): Promise<{ user: string } | { status: 401 | 503 }> {
  try {
    const user = await kv.cached("5s").get(await nameOf(apiKey));
    return user === null ? { status: 401 } : { user };
  } catch {
    // Fail closed: the key may have been revoked.
    return { status: 503 };
  }
}

const apiKey = await issueKey("ann");
await authenticate(apiKey); // { user: "ann" }
await revokeKey(apiKey);
await authenticate("guessed"); // { status: 401 }
`);

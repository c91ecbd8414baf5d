import { render } from "preact";
import { ignore } from "../client/time.ts";
import { App } from "./app.tsx";
import { removeTemporaryFiles } from "./parts/files.ts";

// The page is at `/ui` of the store, which can be below another path.
const url = new URL(".", document.baseURI).href.replace(/\/$/, "");

render(<App url={url} />, document.body);

// A page without HTTPS has no such files.
removeTemporaryFiles().catch(ignore);

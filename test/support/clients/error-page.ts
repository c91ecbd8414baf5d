const boilerplate = "<!--[if lt IE 7]> <html class=old> <![endif]-->\n".repeat(6);

/** Imitates the shape of Cloudflare's error pages, which a client with Node's `Accept` header gets as HTML. */
export const errorPage = (status: number, title: string, heading = title): Response =>
  new Response(
    `<!DOCTYPE html>\n${boilerplate}<head><title>${title}</title></head><body><h1>${heading}</h1></body>`,
    { status, headers: { "Content-Type": "text/html" } },
  );

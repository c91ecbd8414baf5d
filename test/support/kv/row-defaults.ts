/** The other fields of a value that was put with only a content type. */
export const bare = { metadata: null, expiresMs: null, lease: null, large: null } as const;

/** Requests to the Worker's routes for tenants. */

export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export const urlOf = (tenant: string, path: string): string =>
  `/api/${encodeURIComponent(tenant)}/${path}`;

/** @throws ApiError with the Worker's message, unless the status is 2xx. */
export async function send(tenant: string, path: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(urlOf(tenant, path), init);
  if (response.ok) return response;
  const body = (await response.json().catch(() => ({}))) as { error?: string };
  throw new ApiError(response.status, body.error ?? `status ${response.status}`);
}

// Keeps an unread clone of each response, as libraries for mocking and tracing do.
const { fetch } = globalThis;
const clones = [];

globalThis.fetch = async (url, init) => {
  const response = await fetch(url, init);
  clones.push(response.clone());
  return response;
};

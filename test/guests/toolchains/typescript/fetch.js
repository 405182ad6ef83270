/** A guest (ABI v2) that fetches the first URL in its request, and answers with what came of it. */
export async function run(request) {
  const [url] = /https?:\/\/[!-~]+/u.exec(new TextDecoder().decode(request));
  const message = (await told(url)).slice(0, 120);
  const text = new TextEncoder().encode(message);
  // RunFunctionResponse.results[0] = {severity: NORMAL, message}
  return Uint8Array.of(
    ...[0x1a, text.length + 4, 0x08, 3, 0x12, text.length],
    ...text,
  );
}

async function told(url) {
  try {
    const answer = await fetch(url, {
      method: "POST",
      headers: { "x-guest": "typescript" },
      body: "from fetch",
    });
    return `${answer.status} ${await answer.text()}`;
  } catch (error) {
    return String(error);
  }
}

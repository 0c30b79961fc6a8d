// Runs the operations of the reference page against the router that served it.

const token = document.querySelector("#token");

function buildRequest(form) {
  let path = `.${form.dataset.path}`;
  const query = new URLSearchParams();
  const headers = new Headers();
  for (const { dataset, value } of form.querySelectorAll("input")) {
    if (!value) continue;
    if (dataset.in === "path") path = path.replace(`{${dataset.name}}`, encodeURIComponent(value));
    else (dataset.in === "query" ? query : headers).set(dataset.name, value);
  }
  const bearer = token.value.trim().replace(/^bearer\s+/i, "");
  if (bearer) headers.set("Authorization", `Bearer ${bearer}`);
  const body = form.querySelector("textarea");
  if (body) headers.set("Content-Type", body.dataset.type);
  // A browser drops the token when it follows a redirect to another edge.
  const options = { method: form.dataset.method, headers, body: body?.value, redirect: "manual" };
  return new Request(query.size ? `${path}?${query}` : path, options);
}

function indentJson(text) {
  try {
    return JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text;
  }
}

async function runOperation(form) {
  const began = performance.now();
  const response = await fetch(buildRequest(form));
  if (response.type === "opaqueredirect") {
    return { status: "307: the user's home edge takes this request. Open this page there." };
  }
  const text = indentJson(await response.text());
  const status = `${response.status} ${response.statusText} · ${Math.round(performance.now() - began)} ms`;
  return { status, text, ok: response.ok };
}

document.addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  const { method, path } = form.dataset;
  if (method === "DELETE" && !confirm(`DELETE ${path} removes data for good. Run it?`)) return;
  const [output, answer] = form.querySelectorAll("output, pre");
  output.value = "Running…";
  output.className = "";
  const result = await runOperation(form).catch((error) => ({ status: `No answer: ${error.message}` }));
  output.value = result.status;
  output.className = result.ok ? "success" : "failure";
  answer.textContent = result.text;
  answer.hidden = !result.text;
});

document.querySelector("#demo-token")?.addEventListener("click", async ({ target }) => {
  const response = await fetch(target.dataset.path, { method: "POST" }).catch(() => null);
  if (response?.ok) token.value = await response.text();
  else document.querySelector("#token-note").textContent = "No token came. Make one with bailiwick dev token.";
});

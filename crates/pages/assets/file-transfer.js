// Serves files to an import that runs in the router. `router/src/console/upload/` has the other side.

const BINARY = { "content-type": "application/octet-stream" };

function readBlock(file, offset, length) {
  return file.slice(offset, offset + length).arrayBuffer().catch((cause) => {
    throw new Error("The browser can't read the file: it has changed, or memory is short. Choose it again.", { cause });
  });
}

/**
 * Runs one import, and returns its report as HTML. `files` maps names to blobs. The router reads blocks of them, and
 * appends to new ones what a command would keep on disk.
 */
export async function runImport(fetchRouter, request, { files, signal, showProgress }) {
  signal.throwIfAborted();
  const started = await fetchRouter("/console/uploads", { method: "POST", body: JSON.stringify(request) });
  const path = `/console/uploads/${await started.json()}`;
  // If this request is lost, the router ends the import after a minute of silence.
  const endImport = () => fetchRouter(path, { method: "DELETE", keepalive: true }).catch(() => {});
  addEventListener("pagehide", endImport);
  try {
    let body = null;
    for (let step = 0; ; step++) {
      const response = await fetchRouter(`${path}/${step}`, { method: "POST", headers: BINARY, body, signal });
      const { task, progress } = JSON.parse(response.headers.get("x-upload-step"));
      if (task.action === "show") return await response.text();
      const bytes = await response.arrayBuffer();
      if (task.action === "append") files.set(task.file, new Blob([files.get(task.file) ?? "", bytes]));
      body = task.action === "read" ? await readBlock(files.get(task.file), task.offset, task.length) : null;
      if (task.file === "upload") showProgress("Reading the file", task.offset, request.size_bytes);
      else if (progress.sent_rows > 0) showProgress("Storing the rows", progress.sent_rows, progress.total_rows);
    }
  } finally {
    removeEventListener("pagehide", endImport);
    await endImport();
  }
}

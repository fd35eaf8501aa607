import { clearTimeout, setTimeout } from "./clock.js";

// Starts `assentd dev` for the fixture.
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import type { Socket } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";

const START_MS = 120_000;
const MAX_LOG_LENGTH = 4000;

export interface DevelopmentNode extends AsyncDisposable {
  endpoints: string;
}

function findProgram(): string {
  if (process.env.ASSENTD) return process.env.ASSENTD;
  for (const base of [join(process.cwd(), "package.json"), import.meta.url]) {
    const require = createRequire(base);
    try {
      require.resolve("assent-server");
    } catch {
      continue;
    }
    return (require("assent-server") as { assentd: string }).assentd;
  }
  return "assentd";
}

/** The node does not keep this process alive, and ends with it. */
export async function startNode(): Promise<DevelopmentNode> {
  const program = findProgram();
  const child = spawn(program, ["dev", "--port", "0", "--json", "--until-stdin-closes"]);
  let log = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (log = (log + text).slice(-MAX_LOG_LENGTH)));
  child.on("error", ({ message }) => (log = `${message}; install assent-server, or set ASSENTD to the program's path`));
  const ended = new Promise((resolve) => child.on("close", resolve));
  const handles = [child, child.stdout as Socket, child.stderr as Socket];
  const stop = async (): Promise<void> => {
    for (const handle of handles) handle.ref();
    child.stdin.destroy();
    await ended;
  };
  const timer = setTimeout(() => child.kill("SIGKILL"), START_MS);
  const line = await Promise.race([
    new Promise<string>((resolve) => createInterface(child.stdout).once("line", resolve)),
    ended.then(() => ""),
  ]);
  clearTimeout(timer);
  for (const handle of handles) handle.unref();
  try {
    return { endpoints: (JSON.parse(line) as DevelopmentNode).endpoints, [Symbol.asyncDispose]: stop };
  } catch {
    child.kill("SIGKILL");
    await stop();
    throw new Error(`${program} dev has not started: ${log.trim() || line || "it has printed nothing"}`);
  }
}

// Gives a test's database to its node.
import { createHash } from "node:crypto";
import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";

import type { Fields } from "./client.js";
import { performance, sleep } from "./clock.js";
import type { Core } from "./core.js";
import { formatAddress, type Login, readText } from "./database.js";
import { Local } from "./local.js";

const LOCK_PAUSE_MS = 50;
const MAX_LOCK_WAIT_MS = 600_000;
const SQLITE_BUSY = 5;

/**
 * Waits until no other test file of this user has `name`. Runners start their files in parallel, but only one node can
 * read an outbox table. SQLite has the only file lock of Node.js, which also ends with its process.
 */
export async function lockAmongFiles(name: string, cleanup: AsyncDisposableStack): Promise<void> {
  const hash = createHash("sha256").update(`${process.getuid?.()} ${name}`).digest("hex").slice(0, 16);
  const file = cleanup.use(new DatabaseSync(join(tmpdir(), `assent-test-${hash}.lock`)));
  const deadline = performance.now() + MAX_LOCK_WAIT_MS;
  while (performance.now() < deadline) {
    try {
      return file.exec("begin immediate");
    } catch (error) {
      if ((error as { errcode?: number }).errcode !== SQLITE_BUSY) throw error;
    }
    await sleep(LOCK_PAUSE_MS);
  }
  throw new Error(`another test process has been using ${name} for 10 minutes: give each worker one of its own`);
}

function parseLogin(text: string, isPostgresql: boolean): Login {
  const url = URL.parse(text);
  if (!url?.hostname) throw new TypeError("the URL of a database needs the form SCHEME://USER:PASSWORD@HOST:PORT/NAME");
  return {
    address: formatAddress(decodeURIComponent(url.hostname), Number(url.port) || (isPostgresql ? 5432 : 3306)),
    database: decodeURIComponent(url.pathname.slice(1)),
    user: decodeURIComponent(url.username),
    password: decodeURIComponent(url.password),
  };
}

async function readKind(core: Core<unknown>): Promise<string> {
  if (core.database.dialect === "postgresql") return "postgresql";
  const row = await Local.run(core, (local) => local.readRow("select version() as version"));
  return /mariadb/i.test(readText(row?.version)) ? "mariadb" : "mysql";
}

/** Returns the fields that register the service's database. */
export async function describeResource(
  core: Core<unknown>,
  given: string | Fields | undefined,
  cleanup: AsyncDisposableStack,
): Promise<Fields> {
  if (typeof given === "object") return given;
  const { database } = core;
  const login = given ? parseLogin(given, database.dialect === "postgresql") : await database.readLogin?.();
  if (!login) {
    const option = `{ databases: { ${JSON.stringify(core.client.settings.resource)}: URL } }`;
    throw new TypeError(`this adapter cannot tell the address of its database: give useAssent() the option ${option}`);
  }
  const { password, ...fields } = login;
  let passwordFile: string | undefined;
  if (password) {
    passwordFile = join(cleanup.use(await mkdtempDisposable(join(tmpdir(), "assent-test-"))).path, "password");
    await writeFile(passwordFile, password, { mode: 0o600 });
  }
  return { kind: await readKind(core), ...fields, passwordFile, tls: "prefer" };
}

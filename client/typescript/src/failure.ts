// The texts of errors that the cluster stores, and shows to operators.
import { describe, listCauses } from "./errors.js";

const MAX_FAILURE_BYTES = 500;
/** Where the messages of MariaDB and MySQL, and those of PostgreSQL, quote a value of the statement. */
const MYSQL_VALUE = /(?<=\b(?:entry|value:?|near) )(?:'.*'(?= for (?:key|column|function) | at line )|'.*')/s;
const POSTGRESQL_VALUE = /(?<=: |\bvalue )".*"(?=`?$| is out of range)/s;

/** The members by which the errors of Drizzle and Prisma, and those of the drivers, are known. */
interface StatementError {
  params?: unknown;
  clientVersion?: unknown;
  severity?: unknown;
  sqlState?: unknown;
}

function describeWithoutValues(error: unknown): string {
  const { params, clientVersion, severity, sqlState } = Object(error) as StatementError;
  const message = describe(error);
  if (params && message.startsWith("Failed query")) return "a statement has failed"; // Drizzle lists all parameters
  if (!clientVersion && !severity && !sqlState) return message;
  const text = clientVersion ? message.trim().split("\n").at(-1)! : message; // Prisma first prints the invocation
  return text.replace(MYSQL_VALUE, "'?'").replace(POSTGRESQL_VALUE, '"?"');
}

/** Cuts a text to the length and the characters that the cluster takes. */
export function shortenFailure(message: string, maxBytes = MAX_FAILURE_BYTES): string {
  const text = message.toWellFormed().replace(/\p{Cc}+/gu, " ");
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(maxBytes)).read);
}

/** Returns the error's message, followed by that of its innermost cause, without the parameters of a statement. */
export function describeFailure(error: unknown): string {
  const causes = listCauses(error);
  let text = describe(error);
  for (const cause of causes) text = text.replaceAll(describe(cause), () => describeWithoutValues(cause));
  const innermost = shortenFailure(describeWithoutValues(causes.at(-1)), MAX_FAILURE_BYTES / 2);
  if (shortenFailure(text).includes(innermost)) return shortenFailure(text) || "an error without a message";
  return `${shortenFailure(text, MAX_FAILURE_BYTES / 2 - 2)}: ${innermost}`;
}

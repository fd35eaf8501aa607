import { createRequire } from "node:module";

/**
 * @param {string} name
 * @returns {string}
 */
function findProgram(name) {
  const holder = `assent-server-${process.platform}-${process.arch}`;
  try {
    return createRequire(import.meta.url).resolve(`${holder}/bin/${name}`);
  } catch (cause) {
    const remedy = process.platform === "linux" ? `install ${holder} beside it` : "use assent's container image";
    throw new Error(`assent-server has no ${name} for this system: ${remedy}`, { cause });
  }
}

export const assentd = findProgram("assentd");
export const assentctl = findProgram("assentctl");

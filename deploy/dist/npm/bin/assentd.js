#!/usr/bin/env node
import { assentd } from "../index.js";

process.execve(assentd, ["assentd", ...process.argv.slice(2)], process.env);

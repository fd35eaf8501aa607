#!/usr/bin/env node
import { assentctl } from "../index.js";

process.execve(assentctl, ["assentctl", ...process.argv.slice(2)], process.env);

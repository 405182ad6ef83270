/** Runs before each test file, and records the output of its child processes. */
import { relative } from "node:path";

import { expect } from "vitest";

import "./record-programs.js";
import { beginTestFile } from "./suite-output.js";

beginTestFile(relative(process.cwd(), expect.getState().testPath ?? ""));

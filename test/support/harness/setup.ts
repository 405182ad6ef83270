/** Runs before each test file. Its hook is registered first, so it runs last. */
import { afterAll } from "vitest";

import { removeTempDirs } from "./workspace.js";

afterAll(removeTempDirs);

// For `npm run coverage`. Node passes this variable to every child, even one with its own `env`.
const coverageDir = process.env["PROGRAM_COVERAGE"];
if (coverageDir !== undefined) process.env["NODE_V8_COVERAGE"] = coverageDir;

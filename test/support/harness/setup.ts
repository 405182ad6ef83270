/** Runs before each test file. Its hook is registered first, so it runs last. */
import { afterAll } from "vitest";

import { removeTempDirs } from "./workspace.js";

afterAll(removeTempDirs);

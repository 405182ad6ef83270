/** The report function for each `--output` format. */
import { jsonReport } from "./json.js";
import { markdownReport } from "./markdown.js";
import { textReport } from "./text.js";

export const REPORTS = {
  text: textReport,
  json: jsonReport,
  markdown: markdownReport,
};

import { relative, resolve } from "node:path";

import { escaped } from "../../common/errors.js";
import type { Mistake } from "./finding.js";
import { placeOfFinding } from "./place.js";
import { nameOf, refusalText, type Report, textReport } from "./report.js";
import type { Warning } from "./warning.js";

/**
 * For GitHub Actions, which shows a pull request's mistakes and warnings beside its lines: a workflow command
 * for each, as `src/Runner.Common/ActionCommand.cs` of actions/runner parses them.
 * @param workspace the repository's directory; undefined = the current one
 */
export function githubReport(workspace: string | undefined): Report {
  const pathOf = (file: string): string => {
    const path = workspace ? relative(workspace, resolve(file)) : file;
    return escaped(path.startsWith("..") ? file : path, 4096);
  };
  return {
    verdict({ subject, mistakes, warnings }, lines) {
      const annotate = (
        level: "error" | "warning",
        finding: Mistake | Warning,
        message: string,
      ) =>
        command(level, message, {
          file: pathOf(subject.file),
          line: placeOfFinding(finding, subject, lines).line,
          title: nameOf(subject),
        });
      return [
        ...mistakes.map((each) => annotate("error", each, refusalText(each))),
        ...warnings.map((each) => annotate("warning", each, each.message)),
      ].join("");
    },
    // Nothing in it comes from a file.
    summary: (count) => textReport.summary(count),
    failure(text, file) {
      const message = `validate: ${text}`;
      if (file === null) return command("error", message, {});
      // Behind its name, which may say the same.
      const rest = text.replace(escaped(file, 4096), "");
      const line = /^, line (?<line>\d+): /u.exec(rest)?.groups?.["line"];
      return command("error", message, { file: pathOf(file), line });
    },
    // The runner takes what is behind this for a command, wherever it is in a line.
    remark: (text) => textReport.remark(text.replaceAll("##[", "##\\u005b")),
  };
}

type Properties = Readonly<Record<string, string | number | null | undefined>>;

function command(
  name: "error" | "warning",
  message: string,
  properties: Properties,
): string {
  const list = Object.entries(properties).flatMap(([key, value]) =>
    (value ?? null) === null ? [] : [`${key}=${escapeProperty(String(value))}`],
  );
  const head = [name, list.join(",")].join(" ").trimEnd();
  return `::${head}::${escapeData(message)}\n`;
}

function escapeData(text: string): string {
  return text
    .replaceAll("%", "%25")
    .replaceAll("\r", "%0D")
    .replaceAll("\n", "%0A");
}

function escapeProperty(text: string): string {
  return escapeData(text).replaceAll(":", "%3A").replaceAll(",", "%2C");
}

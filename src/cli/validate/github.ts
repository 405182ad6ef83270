import { relative, resolve } from "node:path";

import { escaped } from "../../common/errors.js";
import type { ValidationError } from "./finding.js";
import { locateFinding } from "./finding-location.js";
import { nameOf, refusalText, type Report, textReport } from "./report.js";
import type { Warning } from "./warning.js";

/**
 * Reports errors and warnings as GitHub Actions annotations. Each is a workflow command, escaped
 * for the parser in `src/Runner.Common/ActionCommand.cs` of actions/runner.
 * @param workspace the repository's directory; defaults to the working directory
 */
export function githubReport(workspace: string | undefined): Report {
  const pathOf = (file: string): string => {
    const path = workspace ? relative(workspace, resolve(file)) : file;
    return escaped(path.startsWith("..") ? file : path, 4096);
  };
  return {
    verdict({ target, errors, warnings }, lines) {
      const annotate = (
        level: "error" | "warning",
        finding: ValidationError | Warning,
        message: string,
      ) =>
        command(level, message, {
          file: pathOf(target.file),
          line: locateFinding(finding, target, lines).line,
          title: nameOf(target),
        });
      return [
        ...errors.map((each) => annotate("error", each, refusalText(each))),
        ...warnings.map((each) => annotate("warning", each, each.message)),
      ].join("");
    },
    // The summary needs no escaping, because it contains no text from a file.
    summary: (count) => textReport.summary(count),
    failure(text, file) {
      const message = `validate: ${text}`;
      if (file === null) return command("error", message, {});
      // Remove the file name first, because it may itself contain ", line N: ".
      const rest = text.replace(escaped(file, 4096), "");
      const line = /^, line (?<line>\d+): /u.exec(rest)?.groups?.["line"];
      return command("error", message, { file: pathOf(file), line });
    },
    // The runner treats `##[` anywhere in a line as the start of a command.
    notice: (text) => textReport.notice(text.replaceAll("##[", "##\\u005b")),
    warning: (text) => command("warning", `validate: ${text}`, {}),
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

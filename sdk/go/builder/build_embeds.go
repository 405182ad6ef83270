//go:build ignore

// The build refuses to embed a developer's local settings, because a module is published. Rust's local-files.sh has the
// same rules.

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	// These files are never embedded, unless they are samples.
	localSettings = regexp.MustCompile(`(?i)(^|/)\.(env([._-][^/]*)?|envrc|netrc|git-credentials|aws|kube|ssh)(/|$)`)
	sampleFile    = regexp.MustCompile(`[._-](dist|example|sample|template|tmpl|tpl)$`)
	// These files are not embedded if Git ignores them.
	possibleSettings = regexp.MustCompile(`(^|/)\.|\.env$|\.local(\.\w+)?$`)
	// Nor are these, unless they are generated.
	possibleSecret = regexp.MustCompile(`(?i)(^|[/._-])(secrets?|credentials?|creds|passwords?|token|(api)?key|kubeconfig|` +
		`id_(rsa|ecdsa|ed25519)|p12|pfx|tfvars|tfstate)([/._-]|$)|(^|/)(local|private)[/._-]|(^|/)(config|settings)\.[^/]*$`)
	generatedFolder = regexp.MustCompile(`(^|/)_*(gen|generated|schemas|dist|build|charts|crds?)_*/`)
	dataExtension   = regexp.MustCompile(`\.(json|ya?ml)$`)
	// A rule for such a name is about a tool's output. So is a rule for an extension, except these.
	generatedFile   = regexp.MustCompile(`[/._-](gen|generated|pb)\.[^/]*$|charts/.+/templates/`)
	secretExtension = regexp.MustCompile(`\.(env|key|pem|p12|pfx|tfvars|tfstate|local|private|secrets?|dev|prod|override)(\.|$)`)
)

func (b *builder) checkLocalFiles(packages []goPackage) error {
	for _, pkg := range packages {
		if !pkg.Module.isLocal() || pkg.isAdapter() {
			continue
		}
		files := slices.Concat(pkg.EmbedFiles, settingsSources(pkg))
		if len(files) == 0 {
			continue
		}
		ignored, isKnown := b.ignoredFiles(pkg.Dir, files)
		for _, name := range files {
			file := filepath.Join(pkg.Dir, name)
			switch {
			case isLocalFile(name, ignored), (ignored[name] || !isKnown) && b.isLocalCopy(pkg.Dir, name):
				return fmt.Errorf("the build would publish the local file %s in the module: move it, narrow the go:embed pattern, "+
					"or add it to Git if it is ignored and not secret; settings belong in the step's env, and secrets in a credential", file)
			case ignored[name]:
				fmt.Fprintf(os.Stderr, "note: the module embeds %s, which Git ignores\n", file)
			case !isKnown && path.Ext(name) != ".go" && hasSettingsName(name):
				fmt.Fprintf(os.Stderr, "note: the module embeds %s, and Git cannot tell whether it is a local file\n", file)
			}
		}
	}
	return nil
}

func hasSettingsName(name string) bool {
	return possibleSettings.MatchString(name) || possibleSecret.MatchString(name)
}

// settingsSources returns the source files with a name such as secrets.go, unless they are generated.
func settingsSources(pkg goPackage) []string {
	return slices.DeleteFunc(slices.Clone(pkg.GoFiles), func(name string) bool {
		return !hasSettingsName(name) || fileContains(filepath.Join(pkg.Dir, name), "DO NOT EDIT")
	})
}

func isLocalFile(name string, ignored map[string]bool) bool {
	if sampleFile.MatchString(name) {
		return false
	}
	isGenerated := generatedFolder.MatchString(name) && ignored[sibling(name)]
	isSettings := possibleSettings.MatchString(name) || possibleSecret.MatchString(name) && !isGenerated
	return localSettings.MatchString(name) || ignored[name] && isSettings
}

// isLocalCopy finds the local files in an ignored folder, whose rule hides the rules for the names in it.
func (b *builder) isLocalCopy(dir, name string) bool {
	file := filepath.Join(dir, name)
	if !hasSettingsName(name) || sampleFile.MatchString(name) || generatedFile.MatchString("/"+name) {
		return false
	}
	original := generatedFolder.ReplaceAllString(name, "$1")
	if original != name && hasSameContent(file, filepath.Join(dir, original)) {
		ignored, _ := b.ignoredFiles(dir, []string{original})
		return isLocalFile(original, ignored)
	}
	// Neither *.json nor *secret* is about this one name.
	moved := "index/" + path.Base(name)
	stem, _, _ := strings.Cut(moved, ".")
	similar := stem + "x" + secretExtension.ReplaceAllString(moved[len(stem):], ".x$2")
	return slices.ContainsFunc([]string{dir, "."}, func(folder string) bool {
		ignored, _ := b.ignoredFiles(folder, []string{moved, similar})
		return ignored[moved] && !ignored[similar] && !hasTrackedContent(file)
	})
}

func hasSameContent(file, other string) bool {
	content, _ := os.ReadFile(file)
	otherContent, err := os.ReadFile(other)
	return err == nil && bytes.Equal(content, otherContent)
}

func hasTrackedContent(file string) bool {
	hash, err := exec.Command("git", "hash-object", file).Output()
	index, _ := exec.Command("git", "ls-files", "--stage", ":/").Output()
	return err == nil && bytes.Contains(index, bytes.TrimSpace(hash))
}

// sibling returns a neutral name in the same folder. If Git ignores that too, the rule is not about the file's name.
func sibling(name string) string {
	return path.Join(path.Dir(name), "index"+dataExtension.FindString(name))
}

// ignoredFiles checks the files and their siblings. The result is unknown without Git, or if it ignores the whole package.
func (b *builder) ignoredFiles(dir string, files []string) (ignored map[string]bool, isKnown bool) {
	const anySource = "index.go"
	names := append(slices.Clone(files), anySource)
	for _, name := range files {
		names = append(names, sibling(name))
	}
	ignored, isKnown = checkIgnore(dir, names)
	// An empty repository makes Git read the .gitignore files of a directory that it does not manage.
	if empty := filepath.Join(b.work, "git"); !isKnown && exec.Command("git", "--git-dir="+empty, "init").Run() == nil {
		ignored, isKnown = checkIgnore(dir, names, "--git-dir="+empty, "--work-tree=/")
	}
	if ignored[anySource] {
		return nil, false
	}
	return ignored, isKnown
}

func checkIgnore(dir string, names []string, options ...string) (ignored map[string]bool, ok bool) {
	command := exec.Command("git", append(options, "-C", dir, "check-ignore", "--stdin", "-z")...)
	command.Stdin = strings.NewReader(strings.Join(names, "\x00"))
	output, err := command.Output()
	ignored = map[string]bool{}
	for _, name := range strings.Split(string(output), "\x00") {
		ignored[name] = true
	}
	// Git exits with 1 if it ignores no file.
	return ignored, err == nil || command.ProcessState.ExitCode() == 1
}

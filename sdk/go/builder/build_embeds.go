//go:build ignore

// The build refuses to embed a developer's local settings, because a module is published. Rust's local-files.sh has the
// same rules.

package main

import (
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
		ignored, isKnown := b.ignoredFiles(pkg, files)
		for _, name := range files {
			file := filepath.Join(pkg.Dir, name)
			switch {
			case isLocalFile(name, ignored):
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

// sibling returns a neutral name in the same folder. If Git ignores that too, the rule is not about the file's name.
func sibling(name string) string {
	return path.Join(path.Dir(name), "index"+dataExtension.FindString(name))
}

// ignoredFiles checks the files and their siblings. The result is unknown without Git, or if it ignores the whole package.
func (b *builder) ignoredFiles(pkg goPackage, files []string) (ignored map[string]bool, isKnown bool) {
	const anySource = "index.go"
	names := append(slices.Clone(files), anySource)
	for _, name := range files {
		names = append(names, sibling(name))
	}
	ignored, isKnown = checkIgnore(pkg.Dir, names)
	// An empty repository makes Git read the .gitignore files of a directory that it does not manage.
	if empty := filepath.Join(b.work, "git"); !isKnown && exec.Command("git", "--git-dir="+empty, "init").Run() == nil {
		ignored, isKnown = checkIgnore(pkg.Dir, names, "--git-dir="+empty, "--work-tree=/")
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
